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
      - uses: actions/checkout@v7
        with:
          # The tests of upgrades need the released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: scripts/ci/in-debian .ci/run --release --no-compose
        env:
          # A release keeps the fixed seed. Every other run gets new cases for the property tests.
          PROPTEST_RNG_SEED: ${{ github.ref_type == 'tag' && '1' || github.run_id }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-release-check
          path: target/stages/*.log

  # CI only runs fixed seeds. These start at a seed from the clock, and a failure prints the command that reproduces it.
  fresh-seeds:
    name: fresh seeds (${{ matrix.profile }})
    # The result of a release must not depend on which seeds it draws.
    if: github.ref_type != 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        profile: [mixed, storage, network, operator, recovery, keys, upstream, partitions]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: scripts/ci/in-debian env SIMULATE_BUILD=campaign scripts/simulate --profile ${{ matrix.profile }} --minutes 20
