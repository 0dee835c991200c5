# A job for GitLab CI that gets the post-renderer and deploys with it. Its image or runner needs Helm 3 or 4, curl, and access to your cluster.
deploy:
  rules:
  - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  variables:
    BELAY_VERSION: 0.10.0
    # The folder that serves the release's files. Write Belay's repository in place of OWNER/belay.
    BELAY_DOWNLOADS: https://github.com/OWNER/belay/releases/download/v$BELAY_VERSION
    # The archive's line in SHA256SUMS. Kept here, it also reveals a download that was replaced.
    BELAY_ARCHIVE_SHA256: copy-it-from-SHA256SUMS
  before_script:
  # Program and plugin go into a folder of this job, so jobs on one runner share nothing.
  - |
    tools=$(mktemp -d)
    trap 'rm -rf "$tools"' EXIT
    archive="belay-v$BELAY_VERSION-linux-amd64.tar.gz"
    curl --fail --silent --show-error --location --retry 3 --output "$tools/$archive" "$BELAY_DOWNLOADS/$archive"
    echo "$BELAY_ARCHIVE_SHA256  $tools/$archive" | sha256sum -c -
    tar -xzf "$tools/$archive" -C "$tools" belay
    # The job's own folder also gets the plugins that Helm has already, or installs later.
    plugins=$(helm env HELM_PLUGINS)
    if [ -d "$plugins" ]; then cp -R "$plugins/." "$tools/plugins" && rm -rf "$tools/plugins/belay"; fi
    export PATH="$tools:$PATH" HELM_DATA_HOME="$tools" HELM_PLUGINS="$tools/plugins"
    belay install-plugin
  script:
  - helm upgrade --install web ./chart --namespace shop --post-renderer belay
