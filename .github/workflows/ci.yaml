name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      full:
        description: Runs the second tier too, as `.ci/run full` does.
        type: boolean
permissions:
  contents: read
jobs:
  ci:
    strategy:
      fail-fast: false
      matrix:
        # Together, these are what .ci/run runs.
        part: ${{ fromJSON(inputs.full && '["check", "default", "first", "second"]' || '["check", "default", "first"]') }}
    # It has conda, Go, npm, Chromium and its driver.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    # The servers, and the dependencies that .ci/run has compiled.
    - uses: actions/cache@v5
      with:
        path: |
          ~/.cargo/registry
          ~/.cache/belay/components
          ~/.cache/belay/target
        key: ci-${{ strategy.job-index }}-${{ hashFiles('.ci/*', 'rust-toolchain.toml', 'Cargo.*', 'tests/components/**') }}
    # The group `pod` and Chromium's sandbox need user namespaces.
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    # Building KEDA needs 12 GiB, so make room, and build it before the tests are compiled.
    - if: matrix.part == 'first' || matrix.part == 'second'
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet && cargo xtask components --group keda
    - run: .ci/run "$PART"
      env:
        PART: ${{ matrix.part }}
  macos:
    # A release builds and tries its own archives for macOS.
    if: github.ref_type != 'tag'
    runs-on: macos-15
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    # Builds both command-line tools as docs/build.md does, and runs them on example files.
    - run: cargo xtask dist --install --smoke-test
