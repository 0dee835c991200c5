# A job for GitHub Actions that deploys each commit's chart and image in one rollout, and undoes both if they fail.
# It needs Helm 3 or 4, kubectl, jq, and the rights in rights.yaml. docs/guide/ci.md explains it.
# Give the workloads belay.dev/mode: manual, and belay.dev/fail-fast: "true". A crashing commit then fails after about
# half a minute instead of ten minutes, but so does a good one whose Secret or database arrives late.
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
      # The workloads that get this commit's image, for example: web worker statefulset/queue cronjob/report
      WORKLOADS: web
      # The folder that serves the files of `cargo xtask dist`.
      BELAY_DOWNLOADS: https://downloads.example/belay
      BELAY_VERSION: 0.5.0
      # The archives' lines in SHA256SUMS. Kept here, they also reveal a download that was replaced.
      BELAY_ARCHIVE_SHA256: copy-it-from-SHA256SUMS
      PLUGIN_ARCHIVE_SHA256: copy-it-from-SHA256SUMS
    steps:
    - uses: actions/checkout@v5
    # These three steps build the image. Yours can differ, but must have pushed it when they end.
    - uses: docker/login-action@v3
      with:
        registry: ghcr.io
        username: ${{ github.actor }}
        password: ${{ github.token }}
    - uses: docker/metadata-action@v5
      id: image
      with:
        images: ghcr.io/${{ github.repository }}
        # This makes a tag such as sha-37ac90e.
        tags: type=sha
    - uses: docker/build-push-action@v6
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
    - name: Stop unless this commit is the newest
      # Belay cannot recognise an old commit whose job was cancelled, because that commit has never run.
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
        upgrade() {
          helm upgrade --install "$RELEASE" ./chart -f values.yaml --set-string "image.tag=$TAG" "$@" --post-renderer belay \
            --post-renderer-args=--strict --post-renderer-args=--accept-image="${WORKLOADS// /,}"
        }
        ask_belay() {
          for workload in ${WORKLOADS//deployment\//}; do
            kubectl release deploy "${workload/\//.}" "$TAG" --namespace "$NAMESPACE" --by-helm "$1" || return
          done
        }
        undo() {
          last=$(helm history "$RELEASE" --output json | jq 'last | select(.status != "pending-upgrade") | .revision')
          if [ -z "$before" ] || [ "$last" != "$own" ]; then echo "This job has nothing to undo."; return; fi
          # With server-side apply, an autoscaler's replica count could stop the rollback halfway.
          method=$(helm get metadata "$RELEASE" --revision "$before" --output json | jq --raw-output .applyMethod)
          rollback=(helm rollback "$RELEASE" "$before")
          if [ "$method" = ssa ]; then rollback+=(--force-conflicts); fi
          # If the wait times out, Helm still calls the failed commit the deployed one. A second rollback corrects that.
          "${rollback[@]}" --wait || "${rollback[@]}"
        }

        ask_belay --dry-run
        if upgrade --dry-run=server 2>&1 | grep "Belay's migration, the CronJob" > /dev/null; then
          echo "::error::This commit adds belay.dev/before, whose migration Helm would skip. Use github-image.yaml."
          exit 1
        fi

        installed=$(helm list --deployed --failed --pending --filter "^$RELEASE\$" --short)
        history=$(if [ -n "$installed" ]; then helm history "$RELEASE" --output json; else echo '[]'; fi)
        own=$(jq 'last.revision + 1' <<< "$history")
        before=$(jq 'map(select(.status == "deployed")) | last.revision // empty' <<< "$history")
        upgrade || { undo; exit 1; }
        # Only 3 says that the commit has failed. After any other error, its outcome is unknown.
        ask_belay --wait || { code=$?; if [ "$code" = 3 ]; then undo; fi; exit "$code"; }
