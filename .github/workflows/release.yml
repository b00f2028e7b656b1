name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  release-check:
    uses: ./.github/workflows/weekly.yml

  release:
    needs: [test, release-check]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: write
      packages: write
    env:
      IMAGE: ghcr.io/${{ github.repository }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: "25"
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v7
        with:
          node-version: "26"
          package-manager-cache: false
      - run: rustup default 1.100
      - run: sudo env "PATH=$PATH" "HOME=$HOME" scripts/install-deps --cross
      - run: scripts/check-platforms --profile dist arm
      - run: scripts/release "$GITHUB_REF_NAME" programs clients chart sums images
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: scripts/release "$GITHUB_REF_NAME" publish
        env:
          GH_TOKEN: ${{ github.token }}
