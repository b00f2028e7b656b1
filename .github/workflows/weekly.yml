# The release workflow calls this one too. The stages that need a Docker engine run in ci.yml.
name: Release check

on:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  check:
    name: scripts/test --release
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades need the released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: scripts/ci/in-debian .ci/run --release --no-compose
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-release-check
          path: target/stages/*.log
