# A job for GitHub Actions that deploys each commit. Helm applies the chart, and Belay rolls the image out.
# It needs Helm 3 or 4, kubectl, jq, and the rights in rights.yaml. Push the image before it runs.
name: Deploy the commit
on:
  push:
    branches: [main]
permissions:
  contents: read
# Helm can run only one upgrade of a release at a time.
concurrency: ${{ github.workflow_ref }}
jobs:
  deploy:
    runs-on: ubuntu-24.04
    env:
      # The name of both the Helm release and its Deployment.
      RELEASE: web
      NAMESPACE: shop
      TAG: sha-${{ github.sha }}
      # The folder that serves the files of `cargo xtask dist`.
      BELAY_DOWNLOADS: https://downloads.example/belay
      BELAY_VERSION: 0.4.0
      # The archives' lines in SHA256SUMS. Kept here, they also reveal a download that was replaced.
      BELAY_ARCHIVE_SHA256: copy-it-from-SHA256SUMS
      PLUGIN_ARCHIVE_SHA256: copy-it-from-SHA256SUMS
    steps:
    - uses: actions/checkout@v5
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
        export HELM_PLUGINS="$tools/plugins"
        "$tools/belay" install-plugin
        echo "HELM_PLUGINS=$HELM_PLUGINS" >> "$GITHUB_ENV"
        echo "$tools" >> "$GITHUB_PATH"
    - name: Log in to the cluster
      # You can replace this step with your cloud provider's login.
      env:
        KUBECONFIG_TEXT: ${{ secrets.KUBECONFIG }}
      run: |
        kubeconfig=$(mktemp "$RUNNER_TEMP/kubeconfig.XXXXXX")
        printf '%s\n' "$KUBECONFIG_TEXT" > "$kubeconfig"
        echo "KUBECONFIG=$kubeconfig" >> "$GITHUB_ENV"
    - name: Apply the chart
      # Helm gets the commit only at the first install. Later it gets that same tag again, and so changes no image.
      run: |
        installed=$(helm list --namespace "$NAMESPACE" --filter "^$RELEASE\$" --short)
        tag=$TAG
        if [ -n "$installed" ]; then
          values=$(helm get values "$RELEASE" --namespace "$NAMESPACE" --all --output json)
          tag=$(printf '%s' "$values" | jq --raw-output '.image.tag // ""')
        fi
        helm upgrade --install "$RELEASE" ./chart --namespace "$NAMESPACE" -f values.yaml --set-string "image.tag=$tag" \
          --post-renderer belay --post-renderer-args=--strict
    - name: Deploy the commit
      run: kubectl release deploy "$RELEASE" "$TAG" --namespace "$NAMESPACE" --yes --wait
