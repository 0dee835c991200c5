#!/usr/bin/env bash
# The action `deploy`. action.yaml describes its inputs.
set -euo pipefail

fail() {
  echo "::error::$*"
  exit 1
}

deploy() {
  kubectl release deploy "$INPUT_TARGET" "$INPUT_TAG" --namespace "$INPUT_NAMESPACE" "$@"
}

# GitHub does not enforce `required`.
[[ $INPUT_TARGET && $INPUT_NAMESPACE && $INPUT_TAG ]] || fail "Set the inputs target, namespace and tag."
if [[ $INPUT_RELEASE || $INPUT_CHART || $INPUT_HELM_ARGS ]]; then
  [[ $INPUT_RELEASE && $INPUT_CHART && $INPUT_TAG_KEY ]] ||
    fail "To run Helm, set the inputs release and chart, and do not leave tag-key empty."
fi

# Belay cannot recognise an old commit whose job was cancelled, because that commit has never run.
if [[ $GITHUB_RUN_ATTEMPT != 1 && $GITHUB_REF != refs/tags/* ]]; then
  newest=$(git ls-remote origin "$GITHUB_REF" | cut -f 1) ||
    fail "Cannot read the newest commit of $GITHUB_REF. Run actions/checkout before this step, and let it keep its credentials."
  [[ $newest == "$GITHUB_SHA" ]] ||
    fail "The newest commit of $GITHUB_REF is ${newest:-unknown}, so this job deploys nothing."
fi

if [[ -z $INPUT_CHART ]]; then
  deploy --yes --wait
  exit
fi

export HELM_NAMESPACE=$INPUT_NAMESPACE
upgrade=(helm upgrade --install "$INPUT_RELEASE" "$INPUT_CHART")
rollback=(helm rollback "$INPUT_RELEASE" --wait)

# xargs reads quotes as a shell does, but runs nothing that is in them.
arguments=$(xargs printf '%s\n' <<< "$INPUT_HELM_ARGS") || fail "Cannot read the input helm-args. Check its quotes."
if [[ $arguments ]]; then
  while IFS= read -r argument; do
    case $argument in
      -n* | --namespace* | --kube*)
        fail "Take ${argument%%=*} out of helm-args, because the check and the undo would not get it. Use the input namespace, and the current context of the kubeconfig."
        ;;
      # Helm 3 would silently drop it.
      --post-renderer | --post-renderer=*)
        fail "Take --post-renderer out of helm-args. Helm runs only one, and this action needs belay."
        ;;
    esac
    upgrade+=("$argument")
  done <<< "$arguments"
fi
upgrade+=(--set-string "$INPUT_TAG_KEY=$INPUT_TAG" --atomic --post-renderer belay)
upgrade+=(--post-renderer-args=--accept-image --post-renderer-args=--mode=preserve)

deploy --by-helm --dry-run

if ! installed=$(helm get metadata "$INPUT_RELEASE" -o yaml 2>&1); then
  [[ $installed == *'release: not found'* ]] || fail "Cannot read the Helm release $INPUT_RELEASE: $installed"
  rollback=(echo "This was the first install, so there is nothing to go back to.")
fi
# With Helm 4's server-side apply, an autoscaler's replica count could stop a rollback halfway.
if [[ $installed == *'applyMethod: ssa'* ]]; then
  upgrade+=(--force-conflicts)
  rollback+=(--force-conflicts)
fi

# A dry run prints Secrets, so its output is hidden. If it fails, the upgrade shows the error.
report=$(mktemp "$RUNNER_TEMP/belay-report.XXXXXX")
"${upgrade[@]}" --dry-run=server --post-renderer-args=--report=json --post-renderer-args=--log-file="$report" \
  > /dev/null 2>&1 || true
skipped=$(jq '.skippedMigrations[]' "$report")
[[ -z $skipped ]] ||
  fail "This commit adds belay.dev/before, whose migration Helm would skip. Deploy only the image, as github-image.yaml does."

"${upgrade[@]}"
upgraded=$(helm get metadata "$INPUT_RELEASE" -o yaml)
code=0
deploy --by-helm --wait || code=$?

# Only 3 says that the commit has failed. And if somebody has rolled back already, that must stay.
if [[ $code == 3 && $(helm get metadata "$INPUT_RELEASE" -o yaml) == "$upgraded" ]]; then
  "${rollback[@]}"
fi
exit "$code"
