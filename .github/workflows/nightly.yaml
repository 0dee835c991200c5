name: Nightly
on:
  schedule:
  - cron: 17 2 * * *
  workflow_dispatch:
permissions:
  contents: read
env:
  BELAY_MODEL_SEQUENCES: "300"
  CARGO_PROFILE_DEV_DEBUG_ASSERTIONS: "true"
jobs:
  ci:
    uses: ./.github/workflows/ci.yaml
    with:
      full: true
  tests:
    strategy:
      fail-fast: false
      matrix:
        kubernetes: ["1.31", "1.37"]
        # Each long group has a job of its own, and the first job runs all others. The group `node`
        # needs root and cgroups v1, which these runners lack.
        selection:
        - --all --except node,exhaustive,packages,upgrade,demo,argo,cross
        - --group packages
        - --group upgrade
        - --group demo
        - --group argo
        include:
        # These include helmGuard=keep, which needs Kubernetes 1.34.
        - {kubernetes: "1.37", selection: --group exhaustive}
        - {kubernetes: "1.37", selection: --group soak}
        - {kubernetes: "1.37", selection: --group cross}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
        # The group `upgrade` builds an earlier commit.
        fetch-depth: 0
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    # The runner of a private repository has too little room for Go's builds and the tests together.
    - run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
    # The group `alerts` downloads a package from apt's lists.
    - run: sudo apt-get update
    - run: cargo xtask test ${{ matrix.selection }} --kubernetes ${{ matrix.kubernetes }}
  # Releases have no archives for these platforms, but people can build their own.
  other-platforms:
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15-intel, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: cargo xtask dist --smoke-test
      shell: bash
  dockerfile:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: docker build --file operator/Dockerfile --tag belay-operator .
    - run: docker run --rm --read-only belay-operator --version
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: cargo xtask advisories
  searches:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: cargo xtask model --new-seeds
    - run: cargo install --locked cargo-fuzz
    - run: cargo xtask fuzz all
