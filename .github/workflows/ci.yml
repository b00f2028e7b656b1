name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  debian:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: lints
            stages: format scripts licences lints
          - name: rust
            stages: build tests threads doctests upgrade chaos
          - name: simulation
            stages: simulation
          - name: clients
            stages: python typescript go java clients redis
          - name: deployments
            stages: openapi helm manifests services archives static
    steps:
      - uses: actions/checkout@v7
        with:
          # The tests of upgrades need the released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # A saved cache cannot be updated, so each run saves its own and restores the latest.
      - uses: actions/cache/restore@v6
        with:
          path: |
            target/dependencies
            target/released/holdfast-*
            target/cargo-registry
          key: ${{ matrix.name }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: ${{ matrix.name }}-
      - run: scripts/ci/in-debian env DEPENDENCY_CACHE=target/dependencies .ci/run ${{ matrix.stages }}
      - if: always()
        run: sudo chown --recursive "$USER" target
      - if: always()
        uses: actions/cache/save@v6
        with:
          path: |
            target/dependencies
            target/released/holdfast-*
            target/cargo-registry
          key: ${{ matrix.name }}-${{ github.run_id }}-${{ github.run_attempt }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ matrix.name }}
          path: target/stages/*.log

  # On the runner's own engine. Under cgroup v2, an engine inside a container cannot limit its containers' memory.
  docker:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      CARGO_INCREMENTAL: "0"
      CARGO_PROFILE_DEV_DEBUG: "false"
      DEPENDENCY_CACHE: target/dependencies
      STAGES: bases image package compose kubernetes
    steps:
      - uses: actions/checkout@v7
        with:
          # The tests of upgrades need the released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: rustup default 1.100
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring mmdebstrap
      - uses: actions/cache/restore@v6
        with:
          path: |
            target/dependencies
            target/released/holdfast-*
            ~/.cargo/registry
          key: docker-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: docker-
      - run: scripts/ci/dependency-cache restore
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" scripts/test --require-docker ${{ env.STAGES }}
      - if: always()
        run: sudo chown --recursive "$USER" target ~/.cargo && scripts/ci/dependency-cache save
      - if: always()
        uses: actions/cache/save@v6
        with:
          path: |
            target/dependencies
            target/released/holdfast-*
            ~/.cargo/registry
          key: docker-${{ github.run_id }}-${{ github.run_attempt }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-docker
          path: target/stages/*.log
