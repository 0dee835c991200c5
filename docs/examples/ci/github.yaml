# A job for GitHub Actions that gets `belay` and deploys with it. It needs Helm 3 or 4, and access to your cluster.
name: Deploy
on:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  deploy:
    runs-on: ubuntu-24.04
    env:
      # The folder that serves the files of `cargo xtask dist`.
      BELAY_DOWNLOADS: https://downloads.example/belay
      BELAY_VERSION: 0.8.0
      # The archive's line in SHA256SUMS. Kept here, it also reveals a download that was replaced.
      BELAY_ARCHIVE_SHA256: copy-it-from-SHA256SUMS
    steps:
    - uses: actions/checkout@v5
    - name: Get belay
      # Program and plugin go into a folder of this job, so jobs on one runner share nothing.
      run: |
        tools=$(mktemp -d "$RUNNER_TEMP/belay.XXXXXX")
        archive="belay-v$BELAY_VERSION-linux-amd64.tar.gz"
        curl --fail --silent --show-error --location --retry 3 --output "$tools/$archive" "$BELAY_DOWNLOADS/$archive"
        echo "$BELAY_ARCHIVE_SHA256  $tools/$archive" | sha256sum -c -
        tar -xzf "$tools/$archive" -C "$tools" belay
        # The job's own folder also gets the plugins that Helm has already, or installs later.
        plugins=$(helm env HELM_PLUGINS)
        if [ -d "$plugins" ]; then cp -R "$plugins/." "$tools/plugins" && rm -rf "$tools/plugins/belay"; fi
        export HELM_DATA_HOME="$tools" HELM_PLUGINS="$tools/plugins"
        "$tools/belay" install-plugin
        printf '%s\n' "HELM_DATA_HOME=$HELM_DATA_HOME" "HELM_PLUGINS=$HELM_PLUGINS" >> "$GITHUB_ENV"
        echo "$tools" >> "$GITHUB_PATH"
    - run: helm upgrade --install web ./chart --namespace shop --post-renderer belay
