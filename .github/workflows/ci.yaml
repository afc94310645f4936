name: ci

on:
  pull_request:
  push:
    branches: [main]
  workflow_call: # for a release whose commit has not passed yet

permissions: {}

defaults:
  run:
    shell: bash # with pipefail, which is not the default

concurrency:
  # Not github.workflow: in a called workflow, that is the caller's name, and the caller is already in that group.
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  unit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
          cache: npm
      - run: npm ci
      - run: npm run test:unit -- --check

  test:
    strategy:
      fail-fast: false
      matrix:
        # A tier, or TIER-PART from test/runner/ci-jobs.ts.
        job:
          - core
          - etcd
          - etcd-restore
          - stores
          - random
          - matrix
          - chart
          - e2e
          - e2e-k3s
          - e2e-kubeadm
          - e2e-kubeadm-burst
          - e2e-kubeadm-flood
          - e2e-kubeadm-outages
          - e2e-kubeadm-stores
          - e2e-operations
          - e2e-restore
          - image
    env:
      JOB: ${{ matrix.job }}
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
          cache: false # the built tools are cached below; their sources take gigabytes
      # etcd, Kubernetes, Helm and the linters are built once, which takes up to half an hour.
      - id: tools
        uses: actions/cache/restore@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: .cache/tools
          key: tools-${{ matrix.job }}-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('Dockerfile', 'test/support/tools/tool-list.ts', 'test/support/tools/build-tool.ts', 'test/support/bolt/maker/*', 'test/support/stores/fuse-folder/*') }}
          restore-keys: tools-${{ matrix.job }}-${{ runner.os }}-${{ runner.arch }}-
      - run: npm ci
      - run: .github/prepare-runner.sh
      # The tests need root to install packages, build images without a daemon, and run a Kubernetes node.
      - if: steps.tools.outputs.cache-hit != 'true'
        run: |
          sudo env "PATH=$PATH" npm run tools -- "${JOB%%-*}"
          sudo chown -R "$USER" .cache/tools
      # Saved before the tests, so that the next run has the tools even if a test fails.
      - if: steps.tools.outputs.cache-hit != 'true'
        uses: actions/cache/save@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: .cache/tools
          key: ${{ steps.tools.outputs.cache-primary-key }}
      - run: sudo env "PATH=$PATH" npm run test:file -- "${JOB%%-*}" --job "$JOB"
