#!/usr/bin/env bash
# The action `setup`. action.yaml describes its inputs.
set -euo pipefail

fail() {
  echo "::error::$*"
  exit 1
}

download() {
  curl --fail --silent --show-error --location --retry 3 --output "$tools/$1" "$url/$1" ||
    fail "Cannot download $1. Check the inputs version and url, and that the release is public and has this file."
}

sha256() {
  if command -v sha256sum > /dev/null; then sha256sum; else shasum -a 256; fi | cut -d ' ' -f 1
}

# Without this check, the job would go on in whichever cluster the runner knows.
[[ $INPUT_KUBECONFIG ]] || fail "The input kubeconfig is empty. Check that its secret exists, and that this job may read it."
[[ $INPUT_URL || $ACTION_REPOSITORY ]] || fail "A local copy of this action has no release. Set the input url."

tag=v${INPUT_VERSION#v}
url=${INPUT_URL:-$GITHUB_SERVER_URL/$ACTION_REPOSITORY/releases/download/$tag}
url=${url%/}
platform=$(uname -sm | tr '[:upper:] ' '[:lower:]-' | sed 's/x86_64/amd64/; s/aarch64/arm64/')
# Everything goes into a folder of this job, so that jobs on one runner share nothing.
tools=$(mktemp -d "$RUNNER_TEMP/belay.XXXXXX")

sums=$INPUT_SHA256SUMS
if [[ -z $sums ]]; then
  download SHA256SUMS
  sums=$(cat "$tools/SHA256SUMS")
fi

for program in belay kubectl-release; do
  archive=$program-$tag-$platform.tar.gz
  expected=$(awk -v archive="$archive" '$2 == archive { print $1; exit }' <<< "$sums")
  [[ $expected ]] ||
    fail "There is no checksum for $archive. Check that the release has this file, and that the input sha256sums, if you set it, has its line."

  download "$archive"
  found=$(sha256 < "$tools/$archive")
  [[ $found == "$expected" ]] ||
    fail "$archive has the checksum $found, and not $expected, so it was not unpacked. Find out whether the file was replaced."
  tar -xzf "$tools/$archive" -C "$tools" "$program"
done
echo "$tools" >> "$GITHUB_PATH"

if command -v helm > /dev/null; then
  # The job's own folder also gets the plugins that Helm has already, or installs later.
  plugins=$(helm env HELM_PLUGINS)
  if [[ -d $plugins ]]; then
    cp -R "$plugins/." "$tools/plugins"
    rm -rf "$tools/plugins/belay"
  fi
  export HELM_DATA_HOME=$tools HELM_PLUGINS=$tools/plugins
  "$tools/belay" install-plugin
  printf '%s\n' "HELM_DATA_HOME=$HELM_DATA_HOME" "HELM_PLUGINS=$HELM_PLUGINS" >> "$GITHUB_ENV"
else
  echo "Helm is not on PATH, so belay was not registered with it. If this job runs Helm 4, install it before this step."
fi

if [[ $INPUT_KUBECONFIG != none ]]; then
  kubeconfig=$(mktemp "$RUNNER_TEMP/kubeconfig.XXXXXX")
  printf '%s\n' "$INPUT_KUBECONFIG" > "$kubeconfig"
  echo "KUBECONFIG=$kubeconfig" >> "$GITHUB_ENV"
fi
