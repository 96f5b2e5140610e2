# The README's test command on every supported PostgreSQL major and on ARM, and the linters.
name: check

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: check-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # As root, on the bare distribution that ships each major.
  distribution:
    name: PostgreSQL ${{ matrix.major }}, ${{ matrix.image }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {major: 15, image: 'debian:12'}
          - {major: 17, image: 'debian:13'}
          - {major: 18, image: 'ubuntu:26.04'}
    runs-on: ubuntu-24.04
    container:
      image: ${{ matrix.image }}
      options: --init --shm-size 1g
    timeout-minutes: 45
    env:
      PAXOSKV_PG_MAJOR: ${{ matrix.major }}
    steps:
      # Without git, the checkout has no history.  The workspace belongs to the runner's user, which git distrusts by default.
      - name: Install git and make
        run: |
          apt-get -q update
          DEBIAN_FRONTEND=noninteractive apt-get -q -y install --no-install-recommends ca-certificates git make
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The upgrade tests build released versions from the history.
          persist-credentials: false
      - name: Build without warnings
        run: make pgtree WERROR=1
      - run: make check
      - run: make check-tap TAP_SET=large
      - uses: actions/upload-artifact@v5
        if: failure()
        with:
          name: logs-${{ matrix.major }}
          path: |
            build/*.log
            build/check/**/*.log
            build/check/**/regress_log_*
            build/check/**/regression.diffs

  # As an ordinary user with sudo.
  runner:
    name: PostgreSQL 16, ${{ matrix.runner }}
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/prepare-runner
      - name: Build without warnings
        run: make pgtree WERROR=1
      - run: make check
      - uses: actions/upload-artifact@v5
        if: failure()
        with:
          name: logs-${{ matrix.runner }}
          path: |
            build/*.log
            build/check/**/*.log
            build/check/**/regress_log_*
            build/check/**/regression.diffs

  # Formatting and the stored instruction counts depend on the versions of Debian 12's tools.
  lint:
    runs-on: ubuntu-24.04
    container: debian:12
    timeout-minutes: 30
    steps:
      - name: Install git and make
        run: |
          apt-get -q update
          DEBIAN_FRONTEND=noninteractive apt-get -q -y install --no-install-recommends ca-certificates git make
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: make deps
      - run: make lint
      - run: tools/lint bugs
      - run: make check-large PARTS='parts cost'
