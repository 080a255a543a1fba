# This workflow has never run: `.ci/run` was run directly, on Linux x64. Windows was only emulated, and macOS was never run.
# Once its jobs have passed, update the platforms in README.md and docs/lan/OPERATIONS.md.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  # These two run everything, with new seeds.
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick:
    name: npm test (${{ matrix.os }})
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
          cache: npm
      - run: npm ci
      - run: npm test

  full:
    name: .ci/run
    runs-on: ubuntu-latest
    timeout-minutes: 300
    # .ci/install-tools needs root and Debian's package names. The LAN tests create network namespaces.
    container:
      image: node:26-bookworm
      options: --init --privileged --shm-size 1g
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
      - name: Let Git read the checkout, which another user owns
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # .ci/install-tools gets the other versions of Node, Deno and Bun with it. .ci/run also tests on Node 20.19.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && '--all' || '' }}
