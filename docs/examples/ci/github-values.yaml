# A scheduled job for GitHub Actions. It writes the running versions of Helm releases into their values files,
# and keeps one pull request open for each file that is behind.
name: Update the values
on:
  schedule:
  - cron: "17 * * * *"
  workflow_dispatch:
permissions:
  contents: write
  pull-requests: write
concurrency: ${{ github.workflow_ref }}
jobs:
  values:
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        # Add a line for each release in each environment. `kubeconfig` names the repository's secret for its cluster.
        include:
        - {release: web, namespace: shop, values: values.yaml, kubeconfig: KUBECONFIG}
    env:
      RELEASE: ${{ matrix.release }}
      NAMESPACE: ${{ matrix.namespace }}
      VALUES: ${{ matrix.values }}
      # The folder that serves the files of `cargo xtask dist`.
      BELAY_DOWNLOADS: https://downloads.example/belay
      BELAY_VERSION: 0.8.0
      # The archive's line in SHA256SUMS. Kept here, it also reveals a download that was replaced.
      BELAY_ARCHIVE_SHA256: copy-it-from-SHA256SUMS
    steps:
    - uses: actions/checkout@v5
    - name: Get the kubectl plugin
      run: |
        tools=$(mktemp -d "$RUNNER_TEMP/belay.XXXXXX")
        archive="kubectl-release-v$BELAY_VERSION-linux-amd64.tar.gz"
        curl --fail --silent --show-error --location --retry 3 --output "$tools/$archive" "$BELAY_DOWNLOADS/$archive"
        echo "$BELAY_ARCHIVE_SHA256  $tools/$archive" | sha256sum -c -
        tar -xzf "$tools/$archive" -C "$tools" kubectl-release
        echo "$tools" >> "$GITHUB_PATH"
    - name: Log in to the cluster
      # You can replace this step with your cloud provider's login. If that uses OIDC, also add `id-token: write` to
      # `permissions` above.
      env:
        KUBECONFIG_TEXT: ${{ secrets[matrix.kubeconfig] }}
      run: |
        kubeconfig=$(mktemp "$RUNNER_TEMP/kubeconfig.XXXXXX")
        printf '%s\n' "$KUBECONFIG_TEXT" > "$kubeconfig"
        echo "KUBECONFIG=$kubeconfig" >> "$GITHUB_ENV"
    - name: Write the running versions
      # Exit code 3 means that a workload has no healthy version. The others are still written.
      run: |
        kubectl-release values "$RELEASE" --namespace "$NAMESPACE" -f "$VALUES" --write || {
          [ $? -eq 3 ] || exit 1
          echo "::warning::A workload of $RELEASE has no healthy version, so its values were left as they are."
        }
    - name: Open, update or close the pull request
      env:
        GH_TOKEN: ${{ github.token }}
      run: |
        # Environments may use the same names, so the branch has a hash of the file's path too.
        branch="belay/$NAMESPACE/$RELEASE-$(printf %s "$VALUES" | sha256sum | cut -c 1-8)"
        title="Update $RELEASE in $VALUES to the versions that run in $NAMESPACE"
        number=$(gh pr list --head "$branch" --json number,isCrossRepository \
          --jq 'map(select(.isCrossRepository | not))[0].number // empty')

        # After a rollback, an open pull request would propose the version that was rolled back.
        if git diff --quiet; then
          if [ -n "$number" ]; then
            gh pr close "$number" --delete-branch --comment "This change is no longer needed."
          fi
          exit 0
        fi

        git switch --force-create "$branch"
        git -c user.name='github-actions[bot]' -c user.email='41898282+github-actions[bot]@users.noreply.github.com' \
          commit --all --message "$title"
        if ! git fetch --quiet --depth 1 origin "$branch" 2> /dev/null || ! git diff --quiet FETCH_HEAD HEAD; then
          git push --force origin "$branch"
        fi
        if [ -z "$number" ]; then
          gh pr create --head "$branch" --title "$title" --body "Belay has deployed these versions, and they were healthy."
        fi
