# A job for GitHub Actions that lets Belay roll out each commit's image. The chart is deployed separately.
# It needs kubectl, and the rights in rights.yaml. docs/guide/ci.md explains it.
# Give the workloads belay.dev/mode: manual, and belay.dev/fail-fast: "true". A crashing commit then fails after about
# half a minute instead of ten minutes, but so does a good one whose Secret or database arrives late.
name: Deploy the image
on:
  push:
    branches: [main]
permissions:
  contents: read
  packages: write
# The commits are deployed one after the other.
concurrency: ${{ github.workflow_ref }}
jobs:
  deploy:
    runs-on: ubuntu-24.04
    env:
      # The name of the Deployment. In a group, any member will do.
      TARGET: web
      NAMESPACE: shop
      # The folder that serves the files of `cargo xtask dist`.
      BELAY_DOWNLOADS: https://downloads.example/belay
      BELAY_VERSION: 0.8.0
      # The archive's line in SHA256SUMS. Kept here, it also reveals a download that was replaced.
      PLUGIN_ARCHIVE_SHA256: copy-it-from-SHA256SUMS
    steps:
    - uses: actions/checkout@v5
    # These four steps build the image. Yours can differ, but must have pushed it when they end.
    - uses: docker/login-action@v4
      with:
        registry: ghcr.io
        username: ${{ github.actor }}
        password: ${{ github.token }}
    - uses: docker/metadata-action@v6
      id: image
      with:
        images: ghcr.io/${{ github.repository }}
        # This makes a tag such as sha-37ac90e.
        tags: type=sha
    - name: Look for the image of an earlier attempt
      # A second build would give the same tag another digest.
      id: earlier
      if: github.run_attempt != '1'
      env:
        IMAGE: ${{ steps.image.outputs.tags }}
      run: if docker buildx imagetools inspect "$IMAGE"; then echo built=true >> "$GITHUB_OUTPUT"; fi
    - uses: docker/build-push-action@v7
      if: steps.earlier.outputs.built != 'true'
      with:
        context: .
        push: true
        tags: ${{ steps.image.outputs.tags }}
    - name: Get the kubectl plugin
      run: |
        tools=$(mktemp -d "$RUNNER_TEMP/belay.XXXXXX")
        archive="kubectl-release-v$BELAY_VERSION-linux-amd64.tar.gz"
        curl --fail --silent --show-error --location --retry 3 --output "$tools/$archive" "$BELAY_DOWNLOADS/$archive"
        echo "$PLUGIN_ARCHIVE_SHA256  $tools/$archive" | sha256sum -c -
        tar -xzf "$tools/$archive" -C "$tools" kubectl-release
        echo "$tools" >> "$GITHUB_PATH"
    - name: Log in to the cluster
      # You can replace this step with your cloud provider's login.
      env:
        KUBECONFIG_TEXT: ${{ secrets.KUBECONFIG }}
      run: |
        kubeconfig=$(mktemp "$RUNNER_TEMP/kubeconfig.XXXXXX")
        printf '%s\n' "$KUBECONFIG_TEXT" > "$kubeconfig"
        echo "KUBECONFIG=$kubeconfig" >> "$GITHUB_ENV"
    - name: Stop a second attempt unless its commit is the newest
      # Belay cannot recognise an old commit whose job was cancelled, because that commit has never run.
      if: github.run_attempt != '1'
      run: |
        newest=$(git ls-remote origin "$GITHUB_REF" | cut -f1)
        if [ "$newest" != "$GITHUB_SHA" ]; then
          echo "::error::The newest commit of $GITHUB_REF is ${newest:-unknown}, so this job deploys nothing."
          exit 1
        fi
    - name: Deploy the image
      env:
        TAG: ${{ steps.image.outputs.version }}
      run: kubectl release deploy "$TARGET" "$TAG" --namespace "$NAMESPACE" --yes --wait
