//! `belay` lends the operator's image to Helm 4, so that Helm can undo the upgrade.
//!
//! These stories guard two behaviours that Belay does not control. Before a rollback, but not
//! before an upgrade, Helm takes over what its entry `helm`/`Update` owns. And the API server does
//! not remove a field while somebody owns a key below it.

use anyhow::{Result, ensure};
use belay_components::Binary;
use belay_testkit::wait;
use rstest::rstest;

use crate::{
    release::{Mode, Release, alerts},
    story::{
        Chart, DEFAULT,
        Step::{
            self, Apply, Fails, Helm, Kubectl, Live, Owners, Refuses, Says, Silent, Upgrade, Warns,
        },
        tell,
    },
};

/// `VALUE` is the value of a variable, and words that switch parts on. Unless one of them is
/// `stuck`, the Deployment is paused, and so Helm's legacy wait takes it for ready.
const TILL: Chart = (
    r#"{{ $has := splitList " " "VALUE" }}
apiVersion: apps/v1
kind: Deployment
metadata: {name: till, annotations: {belay.dev/repo: acme/till}}
spec:
  paused: {{ not (has "stuck" $has) }}
  selector: {matchLabels: {app: till}}
  template:
    metadata: {labels: {app: till}}
    spec:
      schedulerName: none
      containers:
      - {name: app, image: 'till:2.0.0', env: [{name: TAX, value: "{{ first $has }}"}]}
      {{ if has "proxy" $has }}- {name: proxy, image: 'proxy:1'}{{ end }}
{{ if has "hook" $has }}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: hook, annotations: {helm.sh/hook: pre-upgrade}}}
{{ end }}
{{ if has "broken" $has }}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: broken, annotations: {helm.sh/hook: post-upgrade}}, spec: {}}
{{ end }}
{{ if has "abandoned" $has }}
---
{apiVersion: v1, kind: NoSuchKind, metadata: {name: abandoned}}
{{ end }}
"#,
    "deployment/till {.spec..containers[0].image}/{.spec..env[0].value}",
);
const INSTALL: Step = Upgrade("5", DEFAULT, "till:2.0.0/5");
const UPDATE: Step = Apply("till", &["app=till:2.1.0"]);
const STRICT: &str = "--post-renderer belay --post-renderer-args=--strict";
const ATOMIC: &str =
    "--post-renderer belay --post-renderer-args=--strict --rollback-on-failure --wait=legacy";
const UNDO: Step = Helm("rollback", "");
const LENT: Step = Owners("till", "helm/Update");
const RETURNED: Step = Owners("till", "belay-operator/Apply");
const NEEDS_THE_PLUGIN: Step = Warns("so a plain `helm rollback` would fail");

#[rstest]
#[case::undone(&[
    INSTALL, UPDATE, Upgrade("7", STRICT, "till:2.1.0/7"), Silent, Says("strip Deployment"), LENT,
    UNDO, Live("till:2.0.0/5"),
])]
#[case::undone_on_failure(&[INSTALL, UPDATE, Refuses("7 broken", ATOMIC, "has been rolled back"), Silent, Live("till:2.0.0/5")])]
#[case::with_a_hook(&[
    INSTALL, UPDATE, Upgrade("7 hook", STRICT, "till:2.1.0/7"), Silent, Apply("till", &["app=till:2.2.0"]),
    Upgrade("9 hook", ATOMIC, "till:2.2.0/9"), Silent, UNDO, Live("till:2.1.0/7"),
])]
#[case::the_next_upgrade_returns_it(&[
    INSTALL, UPDATE, Upgrade("7", STRICT, "till:2.1.0/7"), Upgrade("9", ATOMIC, "till:2.1.0/9"), Silent, RETURNED,
    UNDO, Live("till:2.1.0/7"), RETURNED,
])]
#[case::a_forgotten_post_renderer(&[
    INSTALL, UPDATE, Upgrade("7", STRICT, "till:2.1.0/7"), Refuses("9", "", r#"conflict with "helm""#),
    UNDO, Live("till:2.1.0/7"), Upgrade("9", STRICT, "till:2.1.0/9"), Silent, UNDO, Live("till:2.1.0/7"),
])]
#[case::a_dry_run(&[
    INSTALL, UPDATE,
    Upgrade("7", "--post-renderer belay --rollback-on-failure --dry-run=server", "till:2.1.0/5"), Silent, RETURNED,
    Upgrade("7", STRICT, "till:2.1.0/7"),
    Upgrade("9", "--post-renderer belay --dry-run=server", "till:2.1.0/7"), Silent, LENT,
])]
#[case::exhaustive_helm_abandons_the_upgrade(&[
    INSTALL, UPDATE, Fails("7 abandoned", STRICT, "till:2.1.0/5"), LENT, Refuses("7", "", "conflict with"),
    Upgrade("7", ATOMIC, "till:2.1.0/7"), Silent, UNDO, Live("till:2.0.0/7"),
])]
#[case::exhaustive_a_retry(&[
    INSTALL, UPDATE, Fails("7 broken", STRICT, "till:2.1.0/7"), Upgrade("9", ATOMIC, "till:2.1.0/9"), Silent, LENT,
    UNDO, Live("till:2.1.0/7"),
])]
#[case::exhaustive_an_image_is_accepted(&[
    INSTALL, UPDATE, Upgrade("7", STRICT, "till:2.1.0/7"),
    Upgrade("9", "--post-renderer belay --post-renderer-args=--accept-image=till", "till:2.0.0/9"), Owners("till", "helm/Apply"),
])]
#[case::exhaustive_a_script_passes_the_flag(&[
    INSTALL, UPDATE, Upgrade("7", "--post-renderer belay --force-conflicts", "till:2.1.0/7"), Silent,
    Helm("rollback", "--force-conflicts"), Live("till:2.0.0/5"),
])]
#[case::during_a_rollout(&[
    Upgrade("5 stuck", DEFAULT, "till:2.0.0/5"), Kubectl("wait deployment/till --for=condition=Progressing"), UPDATE,
    Upgrade("7 stuck", "--post-renderer belay --post-renderer-args=--strict --wait=legacy --dry-run=server", "till:2.1.0/5"),
    Warns("its version 2.1.0 is still rolling out"),
    // Whether this one hints at the rollout depends on times that have only whole seconds.
    Upgrade("7 stuck", STRICT, "till:2.1.0/7"), LENT, UNDO, Live("till:2.0.0/5"),
])]
#[case::ownership_selects_the_container(&[
    Upgrade("5 proxy", DEFAULT, "till:2.0.0/5"), UPDATE, Upgrade("7 proxy", STRICT, "till:2.1.0/7"), Silent, LENT,
    UNDO, Live("till:2.0.0/5"),
])]
#[case::a_person_has_set_the_image(&[
    INSTALL, UPDATE, Kubectl("set image deployment/till app=till:2.1.1"),
    Upgrade("7", STRICT, "till:2.1.1/7"), NEEDS_THE_PLUGIN, Owners("till", "kubectl-set/Update"),
])]
#[tokio::test]
async fn helm_undoes_an_upgrade_or_belay_names_the_flag(#[case] steps: &[Step]) -> Result<()> {
    tell(TILL, steps, Mode::ServerSide).await
}

/// Refuses the writes of `belay` that change no annotation, in the namespace `NAMESPACE`.
const POLICY: &str = "
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: NAMESPACE}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [deployments]}]
  validations:
  - expression: >-
      request.?options.?fieldManager.orValue('') != 'belay'
      || object.metadata.annotations != oldObject.metadata.annotations
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: NAMESPACE}
spec:
  policyName: NAMESPACE
  validationActions: [Deny]
  matchResources: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: NAMESPACE}}}
";

#[tokio::test]
async fn belay_names_the_flag_if_it_cannot_lend() -> Result<()> {
    let release = Release::new(Mode::ServerSide).await?;
    release.write_chart(&TILL.0.replace("VALUE", "5"))?;
    release.upgrade(DEFAULT).await?.ok().await?;
    release.apply_as_operator("till", &["app=till:2.1.0"]).await?;

    let kubectl = release.cluster.tool(Binary::Kubectl)?.args(["create", "-f", "-"]);
    kubectl.input(POLICY.replace("NAMESPACE", &release.namespace)).ok().await?;
    wait::until("the policy to apply", wait::SOON, || async {
        let label = "label deployment/till a=b --field-manager=belay --dry-run=server";
        ensure!(release.kubectl(label).await.is_err(), "it lets the write pass");
        Ok(())
    })
    .await?;

    let atomic = release.upgrade(ATOMIC).await?.run().await?;
    ensure!(
        !atomic.status.success() && atomic.stderr.contains("add: --force-conflicts"),
        "{atomic:?}"
    );
    let plain = release.upgrade(STRICT).await?.run().await?;
    ensure!(plain.status.success(), "{plain:?}");
    let command = "kubectl release rollback till --revision 1";
    ensure!(matches!(alerts(&plain)[..], [_, way] if way.contains(command)), "{plain:?}");
    Ok(())
}
