name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
env:
  CARGO_INCREMENTAL: "0"
  URL: ${{ github.server_url }}/${{ github.repository }}
defaults: {run: {shell: bash}}
jobs:
  ci:
    uses: ./.github/workflows/ci.yaml
    with:
      full: true
  archives:
    strategy:
      matrix:
        include:
        - {platform: linux-arm64, runner: ubuntu-24.04-arm}
        - {platform: darwin-arm64, runner: macos-15}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: cargo xtask dist --tag "$GITHUB_REF_NAME" --url "$URL" --smoke-test
    - uses: actions/upload-artifact@v6
      with:
        name: ${{ matrix.platform }}
        path: target/dist/*-${{ matrix.platform }}.*
        if-no-files-found: error
  release:
    needs: [ci, archives]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write
      packages: write
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    # Builds and tests the programs for Linux on amd64, which are packed below.
    - run: cargo xtask test --group packages
    - uses: actions/download-artifact@v7
      with:
        merge-multiple: true
        path: target/dist
    - run: cargo xtask dist --tag "$GITHUB_REF_NAME" --url "$URL" --smoke-test --push "$IMAGE" --for-release
      env:
        IMAGE: ghcr.io/${{ github.repository }}/belay-operator
        BELAY_REGISTRY_USERNAME: ${{ github.actor }}
        BELAY_REGISTRY_PASSWORD: ${{ github.token }}
    # GitHub's own program publishes the files, so that no third party's action gets the token.
    - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes.md ./*gz ./*.tar release.yaml SHA256SUMS
      working-directory: target/dist
      env:
        GH_TOKEN: ${{ github.token }}
