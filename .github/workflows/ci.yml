# This file only prepares a machine. The checks, and the installation of what they need, are in `.ci/run`.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    name: ${{ matrix.part }}
    runs-on: ubuntu-latest
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        part: [core, workers, features, processes]
    container:
      # `.ci/run` installs programs with apt, as root. It needs Debian 12, which has PostgreSQL 15.
      image: buildpack-deps:bookworm
      # The tests kill processes, whose orphans an init process must reap. Chromium and PostgreSQL need the shared memory.
      options: --init --shm-size=1g
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # The tests of compatibility take the code of the previous release from the history.
          persist-credentials: false
      - name: Let root use the checkout, which belongs to the runner's user
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - run: .ci/run ${{ matrix.part }}
