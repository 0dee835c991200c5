name: Nightly
on:
  schedule:
  - cron: 17 2 * * *
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read
env:
  CARGO_INCREMENTAL: "0"
  BELAY_MODEL_SEQUENCES: "300"
jobs:
  all:
    strategy:
      fail-fast: false
      matrix:
        # The real node needs root and cgroups v1, which these runners lack. The long tables include
        # helmGuard=keep, which needs Kubernetes 1.34.
        include:
        - {kubernetes: "1.31", except: "node,exhaustive"}
        - {kubernetes: "1.37", except: node}
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
        # The group `upgrade` builds an earlier commit.
        fetch-depth: 0
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    - run: cargo xtask test --all --except ${{ matrix.except }} --kubernetes ${{ matrix.kubernetes }}
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: cargo xtask advisories
  model:
    # Its seeds differ in every run, so it must not decide whether a tag is released.
    if: github.ref_type != 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: cargo xtask model --new-seeds
