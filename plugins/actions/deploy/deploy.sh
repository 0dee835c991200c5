#!/usr/bin/env bash
# The action `deploy`. action.yaml describes its inputs.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR
source "$GITHUB_ACTION_PATH/words.sh"

fail() {
  echo "::error::$*"
  exit 1
}

deploy() {
  kubectl release deploy "$INPUT_TARGET" "$INPUT_TAG" --namespace "$INPUT_NAMESPACE" "$@"
}

# Prints a text, and adds it to the job's summary. The text may quote the application, so the runner must not find one of
# its commands in it, and the summary must not take it for Markdown.
report() {
  printf '%s\n' "${1//'##['/## [}"
  printf '    %s\n' "${1//$'\n'/$'\n    '}" >> "${GITHUB_STEP_SUMMARY:-/dev/null}"
}

# GitHub does not enforce `required`.
[[ $INPUT_TARGET && $INPUT_NAMESPACE && $INPUT_TAG ]] || fail "Set the inputs target, namespace and tag."
[[ $INPUT_SHOW_LOGS =~ ^(true|false)$ ]] || fail "Set the input show-logs to true or false."
if [[ $INPUT_RELEASE || $INPUT_CHART || $INPUT_HELM_ARGS || $INPUT_UNLOCK_AFTER ]]; then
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

code=0
output=$(mktemp "$RUNNER_TEMP/belay-output.XXXXXX")
if [[ -z $INPUT_CHART ]]; then
  deploy --yes --wait 2>&1 | tee "$output" || code=$?
  if [[ $code == 3 && $INPUT_SHOW_LOGS == true ]]; then
    report "$(kubectl release why "$INPUT_TARGET" --namespace "$INPUT_NAMESPACE" 2>&1)"
  elif [[ $code != 0 ]]; then
    report "$(tail -n 5 "$output")" > /dev/null
  fi
  exit "$code"
fi

export HELM_NAMESPACE=$INPUT_NAMESPACE
upgrade=(helm upgrade --install "$INPUT_RELEASE" "$INPUT_CHART")
rollback=(helm rollback "$INPUT_RELEASE" --wait)
check=(--by-helm --dry-run --helm-release "$INPUT_RELEASE" --output json)
explain=(--by-helm --explain)
if [[ $INPUT_UNLOCK_AFTER ]]; then check+=(--unlock-after "$INPUT_UNLOCK_AFTER"); fi
if [[ $INPUT_SHOW_LOGS == true ]]; then explain+=(--logs); fi

split_words "$INPUT_HELM_ARGS" || fail "Cannot read the input helm-args. Check its quotes."
previous=
for argument in ${words[@]+"${words[@]}"}; do
  case ${argument%%=*} in
    -n* | --namespace | --kube*)
      fail "Take ${argument%%=*} out of helm-args, because the check and the undo would not get it. Use the input namespace, and the current context of the kubeconfig."
      ;;
    # Helm 3 would silently drop it.
    --post-renderer)
      fail "Take --post-renderer out of helm-args. Helm runs only one, and this action needs belay."
      ;;
    # The undo waits as long, keeps as many revisions, and treats hooks and Jobs as the upgrade does.
    --timeout | --history-max | --no-hooks | --wait-for-jobs)
      rollback+=("$argument")
      ;;
  esac
  if [[ $previous == --timeout || $previous == --history-max ]]; then rollback+=("$argument"); fi
  upgrade+=("$argument")
  previous=$argument
done
upgrade+=(--set-string "$INPUT_TAG_KEY=$INPUT_TAG" --atomic --post-renderer belay)
upgrade+=(--post-renderer-args=--accept-image --post-renderer-args=--mode=preserve)

# Ends the job with an exit code, and with the cause as its last lines.
end_with_cause() {
  report "$(deploy "${explain[@]}" --since "${SECONDS}s" 2>&1)${2:+$'\n'$2}"
  exit "$1"
}

before=$(deploy "${check[@]}")
revision=$(jq '.revision // empty' <<< "$before")

if ! installed=$(helm get metadata "$INPUT_RELEASE" -o yaml 2>&1); then
  [[ $installed == *'release: not found'* ]] || fail "Cannot read the Helm release $INPUT_RELEASE: $installed"
  revision=
fi
# With Helm 4's server-side apply, an autoscaler's replica count could stop a rollback halfway.
if [[ $installed == *'applyMethod: ssa'* ]]; then
  upgrade+=(--force-conflicts)
  rollback+=(--force-conflicts)
fi

if [[ $(jq .locked <<< "$before") == true ]]; then
  "${rollback[@]}" "$revision"
  revision=$(helm get metadata "$INPUT_RELEASE" -o json | jq .revision)
fi

# A dry run prints Secrets, so its output is hidden. It may fail after `belay` has run, for example because the
# chart's CRDs are not installed yet.
checked=$(mktemp "$RUNNER_TEMP/belay-report.XXXXXX")
"${upgrade[@]}" --dry-run=server --post-renderer-args=--report=json --post-renderer-args=--log-file="$checked" \
  > /dev/null 2> "$output" || true
if [[ ! -s $checked ]]; then
  cat "$output"
  fail "Helm's dry run has left no report of belay, so nothing was deployed. The lines above say why."
fi
[[ -z $(jq '.skippedMigrations[]' "$checked") ]] ||
  fail "This commit adds belay.dev/before, whose migration Helm would skip. Deploy only the image, as github-image.yaml does."
[[ $(jq .succeeded "$checked") == true ]] || fail "belay has refused this commit: $(jq -r .error "$checked")"

"${upgrade[@]}" || end_with_cause $?
upgraded=$(helm get metadata "$INPUT_RELEASE" -o yaml)
deploy --by-helm --wait || code=$?

# Only 3 says that the commit has failed.
[[ $code == 3 ]] || exit "$code"
if [[ $(helm get metadata "$INPUT_RELEASE" -o yaml) != "$upgraded" ]]; then
  end_with_cause 3 "The job has undone nothing, because somebody else has changed the Helm release."
elif [[ -z $revision ]]; then
  end_with_cause 3 "No revision was deployed before this one, so there is nothing to go back to."
elif ! "${rollback[@]}" "$revision"; then
  end_with_cause 3 "hint: the undo has failed too; to repeat it: ${rollback[*]} $revision -n $INPUT_NAMESPACE"
fi
end_with_cause 3
