name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
env:
  URL: ${{ github.server_url }}/${{ github.repository }}
jobs:
  arm64:
    runs-on: ubuntu-22.04-arm
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: cargo xtask dist --tag "$GITHUB_REF_NAME" --url "$URL"
    - uses: actions/upload-artifact@v4
      with:
        name: arm64
        path: target/dist/*-linux-arm64.*
        if-no-files-found: error
  release:
    needs: arm64
    runs-on: ubuntu-22.04
    timeout-minutes: 90
    permissions:
      contents: write
      packages: write
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    # Builds and tests the programs that are packed below.
    - run: cargo xtask test --group packages
    - uses: actions/download-artifact@v5
      with:
        name: arm64
        path: target/dist
    - run: cargo xtask dist --tag "$GITHUB_REF_NAME" --url "$URL" --push "ghcr.io/$GITHUB_REPOSITORY/belay-operator"
      env:
        BELAY_REGISTRY_USERNAME: ${{ github.actor }}
        BELAY_REGISTRY_PASSWORD: ${{ github.token }}
    - uses: softprops/action-gh-release@v2
      with:
        fail_on_unmatched_files: true
        files: |
          target/dist/*gz
          target/dist/release.yaml
          target/dist/SHA256SUMS
