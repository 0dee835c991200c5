# A job for GitHub Actions that deploys each commit's chart and image in one rollout, and undoes both if they fail.
# It needs Helm 3 or 4, kubectl, jq, the rights in rights.yaml, and belay.dev/mode: manual. docs/guide/ci.md explains it.
name: Deploy the commit
on:
  push:
    branches: [main]
permissions:
  contents: read
  packages: write
# Helm can run only one upgrade of a release at a time.
concurrency: ${{ github.workflow_ref }}
jobs:
  deploy:
    runs-on: ubuntu-24.04
    env:
      # The name of the Helm release.
      RELEASE: web
      NAMESPACE: shop
      # The name of the Deployment. In a group, any member will do.
      TARGET: web
      # The folder that serves the files of `cargo xtask dist`.
      BELAY_DOWNLOADS: https://downloads.example/belay
      BELAY_VERSION: 0.8.0
      # The archives' lines in SHA256SUMS. Kept here, they also reveal a download that was replaced.
      BELAY_ARCHIVE_SHA256: copy-it-from-SHA256SUMS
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
    - name: Get belay and the kubectl plugin
      run: |
        tools=$(mktemp -d "$RUNNER_TEMP/belay.XXXXXX")
        fetch() {
          archive="$1-v$BELAY_VERSION-linux-amd64.tar.gz"
          curl --fail --silent --show-error --location --retry 3 --output "$tools/$archive" "$BELAY_DOWNLOADS/$archive"
          echo "$2  $tools/$archive" | sha256sum -c -
          tar -xzf "$tools/$archive" -C "$tools" "$1"
        }
        fetch belay "$BELAY_ARCHIVE_SHA256"
        fetch kubectl-release "$PLUGIN_ARCHIVE_SHA256"
        # The job's own folder also gets the plugins that Helm has already, or installs later.
        plugins=$(helm env HELM_PLUGINS)
        if [ -d "$plugins" ]; then cp -R "$plugins/." "$tools/plugins" && rm -rf "$tools/plugins/belay"; fi
        export HELM_DATA_HOME="$tools" HELM_PLUGINS="$tools/plugins"
        "$tools/belay" install-plugin
        printf '%s\n' "HELM_DATA_HOME=$HELM_DATA_HOME" "HELM_PLUGINS=$HELM_PLUGINS" >> "$GITHUB_ENV"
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
    - name: Deploy the chart and the image
      env:
        TAG: ${{ steps.image.outputs.version }}
      run: |
        export HELM_NAMESPACE=$NAMESPACE
        # With Helm 4's server-side apply, an autoscaler's replica count could stop a rollback halfway.
        force=$(helm get metadata "$RELEASE" -o yaml 2>&1 | sed -n 's/^applyMethod: ssa$/--force-conflicts/p')
        upgrade() {
          helm upgrade --install "$RELEASE" ./chart -f values.yaml --set-string "image.tag=$TAG" --atomic ${force:+"$force"} "$@" \
            --post-renderer belay --post-renderer-args=--accept-image --post-renderer-args=--mode=preserve
        }

        kubectl release deploy "$TARGET" "$TAG" --namespace "$NAMESPACE" --by-helm --dry-run
        # A dry run prints Secrets, so its output is hidden. If it fails, the upgrade shows the error.
        report=$(mktemp)
        upgrade --dry-run=server --post-renderer-args=--report=json --post-renderer-args=--log-file="$report" > /dev/null 2>&1 || true
        skipped=$(jq '.skippedMigrations[]' "$report")
        if [ -n "$skipped" ]; then
          echo "::error::This commit adds belay.dev/before, whose migration Helm would skip. Use github-image.yaml."
          exit 1
        fi
        upgrade
        upgraded=$(helm get metadata "$RELEASE" -o yaml)
        kubectl release deploy "$TARGET" "$TAG" --namespace "$NAMESPACE" --by-helm --wait && exit || code=$?

        # Only 3 says that the commit has failed. And if somebody has rolled back already, that must stay.
        if [ "$code" = 3 ] && [ "$(helm get metadata "$RELEASE" -o yaml)" = "$upgraded" ]; then
          helm rollback "$RELEASE" --wait ${force:+"$force"}
        fi
        exit "$code"
