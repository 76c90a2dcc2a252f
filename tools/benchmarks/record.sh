#!/bin/bash
# Run every benchmark five times beside all peers.
#     PYTHON=python3.13 tools/benchmarks/record.sh FOLDER [arguments of run.py all: --calm 10, --resume, --only jobs ...]
# FOLDER gets the virtual environments and record.json, which is written after each benchmark.
set -eu
folder=$(realpath -m "${1:?usage: record.sh FOLDER [arguments of run.py all]}")
shift
cd "$(dirname "$0")/../.."
tools/benchmarks/setup_venvs.sh "$folder" pgbus sql pgqueuer procrastinate oban djtasksdb celery dbos everyday
export BENCH_PEERS=$folder
exec "$folder/pgbus/bin/python" tools/benchmarks/run.py all --peers pgqueuer,procrastinate,oban,django-tasks-db,celery \
    --json "$folder/record.json" "$@"
