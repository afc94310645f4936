name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions: {}

defaults:
  run:
    shell: bash # with pipefail, which is not the default

env:
  # New every night, and the same when a run is repeated.
  TEST_SEED: ${{ github.run_id }}

jobs:
  random:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: seeded-tests
            command: npm run tools -- fuzz && npm run test:file -- $(grep -rl --include='*.test.ts' runner/seed.ts test)
          - name: random-faults
            command: npm run test:random -- --runs 100
          - name: loss-simulation-fixed-seeds
            command: npm run test:simulation
          - name: loss-simulation-new-seeds
            command: npm run test:simulation -- --histories 1000
          - name: fuzzer
            command: npm run fuzz -- --count 200000
          - name: guide-with-newest-tools
            command: versions=$(node test/runner/newest-tools.ts) && TEST_TOOL_VERSIONS=$versions npm run test:file -- test/e2e/guide.long.test.ts
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # some tests run earlier releases
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
          cache: npm
      - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
        with:
          go-version: "1.27"
          cache: false
      - run: npm ci
      - run: .github/prepare-runner.sh
      - env:
          COMMAND: ${{ matrix.command }}
        run: sudo env "PATH=$PATH" "TEST_SEED=$TEST_SEED" bash -c "$COMMAND"
