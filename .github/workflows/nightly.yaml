name: Nightly
on:
  schedule:
  - cron: 17 2 * * *
  workflow_dispatch:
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
        kubernetes: ["1.31", "1.37"]
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    # The real node needs root and cgroups v1, which these runners lack.
    - run: cargo xtask test --all --except node --kubernetes ${{ matrix.kubernetes }}
  model:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: cargo xtask model --new-seeds
