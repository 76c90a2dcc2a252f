#!/bin/bash
# Virtual environments below the folder given, which BENCH_PEERS then names; outside the repository.
#     PYTHON=python3.13 tools/benchmarks/setup_venvs.sh /tmp/peers [NAME ...]
# `everyday` has the peers, and `chart` has matplotlib. Use the benchmark's own Python, because another moves the ratios.
# django-tasks-db needs 3.12 or newer. Celery's Redis is the system's: `redis-server` must be on the PATH.
set -u
folder=$(realpath -m "${1:?usage: setup_venvs.sh FOLDER [NAME ...]}")
shift
wanted=${*:-everyday chart}
python=${PYTHON:-python3}
mkdir -p "$folder/logs"
failed=0

make() {
    name=$1
    shift
    case " $wanted " in *" $name "*) ;; *) return ;; esac
    [ -d "$folder/$name" ] || "$python" -m venv "$folder/$name"
    if "$folder/$name/bin/pip" install --quiet --disable-pip-version-check "$@" >"$folder/logs/$name.log" 2>&1; then
        echo "$name ok"
    else
        echo "$name failed:"
        tail -3 "$folder/logs/$name.log"
        failed=1
    fi
}

make everyday 'django>=6.1' 'psycopg[binary,pool]' django-ox dj-queue django-tasks-db procrastinate 'celery[redis]' cronsim \
    'pgqueuer[asyncpg]' uvloop
make chart matplotlib # for publish.py
exit $failed
