# Every part in test/parts, each in a job of its own, with a new seed every night.
name: nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          parts=$(tools/check-large --list | cut -d' ' -f1 | jq -Rnc '[inputs]')
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  part:
    name: ${{ matrix.part }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The upgrade tests build released versions from the history.
          persist-credentials: false
      - uses: ./.github/actions/prepare-runner
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      # Some parts need root, to create namespaces and to mount.  PATH keeps Go, Node.js and conda within reach.
      - name: tools/check-large ${{ matrix.part }}
        env:
          PART: ${{ matrix.part }}
        run: |
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
          sudo env "PATH=$PATH" tools/check-large --seed "$((SRANDOM % 2000000000 + 1))" "$PART"
      # Root owns the logs, and build/ also holds whole system trees, so the upload gets an archive.
      - name: Collect the logs
        if: failure()
        run: |
          sudo find build \( -path 'build/majors' -o -path 'build/deb-system' \) -prune -o -type f \
            \( -name '*.log' -o -name '*.out' -o -name '*.diffs' -o -name 'regress_log_*' -o -name '*-found-*' -o -name history.html \) \
            -print0 | sudo tar --null -T - -czf logs.tar.gz
      - uses: actions/upload-artifact@v5
        if: failure()
        with:
          name: logs-${{ matrix.part }}
          path: logs.tar.gz
