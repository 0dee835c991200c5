# A job for GitLab CI that deploys each commit's chart and image in one rollout, and undoes both if they fail.
# An earlier job must have pushed the image. This job's image or runner needs Helm 3 or 4, curl, and a kubeconfig with the
# rights in rights.yaml. docs/guide/ci.md explains it.
# Give your server belay.dev/mode: manual, and belay.dev/fail-fast: "true".
deploy:
  rules:
  - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  # Helm can run only one upgrade of a release at a time.
  resource_group: web
  variables:
    NAMESPACE: shop
    TAG: sha-$CI_COMMIT_SHORT_SHA
    BELAY_VERSION: 0.11.0
    # The folder that serves the release's files. Write Belay's repository in place of OWNER/belay.
    BELAY_DOWNLOADS: https://github.com/OWNER/belay/releases/download/v$BELAY_VERSION
    # The archives' lines in SHA256SUMS. Kept here, they also reveal a download that was replaced.
    BELAY_ARCHIVE_SHA256: copy-it-from-SHA256SUMS
    KUBECTL_RELEASE_ARCHIVE_SHA256: copy-it-from-SHA256SUMS
  before_script:
  # The programs and the plugin go into a folder of this job, so jobs on one runner share nothing.
  - |
    tools=$(mktemp -d)
    trap 'rm -rf "$tools"' EXIT
    download() {
      archive="$1-v$BELAY_VERSION-linux-amd64.tar.gz"
      curl --fail --silent --show-error --location --retry 3 --output "$tools/$archive" "$BELAY_DOWNLOADS/$archive"
      echo "$2  $tools/$archive" | sha256sum -c -
      tar -xzf "$tools/$archive" -C "$tools" "$1"
    }
    download belay "$BELAY_ARCHIVE_SHA256"
    download kubectl-release "$KUBECTL_RELEASE_ARCHIVE_SHA256"
    # The job's own folder also gets the plugins that Helm has already, or installs later.
    plugins=$(helm env HELM_PLUGINS)
    if [ -d "$plugins" ]; then cp -R "$plugins/." "$tools/plugins" && rm -rf "$tools/plugins/belay"; fi
    export PATH="$tools:$PATH" HELM_DATA_HOME="$tools" HELM_PLUGINS="$tools/plugins"
    belay install-plugin
  script:
  - kubectl-release deploy web "$TAG" --namespace "$NAMESPACE" --release web --chart ./chart -- --values values.yaml
  # Put your own test in place of smoke-test.sh.
  - |
    if ! ./smoke-test.sh; then
      kubectl-release rollback web --namespace "$NAMESPACE" --from "$TAG" --yes --wait --reason "The job's test has failed"
      exit 1
    fi
