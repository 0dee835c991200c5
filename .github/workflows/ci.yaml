name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  ci:
    # It has conda, Go, npm, Chromium and its driver.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    # The group `pod` and Chromium's sandbox need user namespaces.
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    # Building KEDA needs 12 GiB, which are free only before the tests are compiled.
    - run: cargo xtask components --group keda
    - run: cargo xtask ci
