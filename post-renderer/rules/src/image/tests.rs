//! Tests every case of the rule for a container's image.

use belay_ownership::Operation;
use rstest::rstest;
use serde_json::json;

use super::*;
use crate::{
    field::Comparison,
    message::tests::to_line,
    settings::{ApplyMode, Mode, Settings},
};

const CHART: &str = "ghcr.io/acme/web:1.0.0";
const LIVE: &str = "ghcr.io/acme/web:1.4.2";
const CSA: ApplyMode = ApplyMode::ClientSide;
const SSA: ApplyMode = ApplyMode::ServerSide;

fn owner(manager: &str) -> Owner {
    let operation = if manager == "kubectl-edit" { Operation::Update } else { Operation::Apply };
    Owner { manager: manager.to_owned(), operation }
}

/// Returns a live object whose image these managers own.
fn live(followed: Followed, owners: &[&str]) -> LiveObject {
    LiveObject {
        followed,
        release_name: Some("web".to_owned()),
        release_namespace: Some("shop".to_owned()),
        image_annotation: Some("ghcr.io/acme/web".to_owned()),
        container: Some(LiveContainer {
            image: LIVE.to_owned(),
            owners: owners.iter().map(|manager| owner(manager)).collect(),
        }),
    }
}

fn ask(chart: &str, live: LiveState) -> ImageQuestion<'_> {
    ImageQuestion {
        kind: "Deployment",
        namespace: "shop",
        name: "web",
        container: "app",
        role: Role::Workload,
        chart_image: Some(chart),
        has_image: true,
        chart_annotation: None,
        live,
    }
}

fn settings(apply: ApplyMode) -> Settings {
    Settings { apply, release: Some("web".to_owned()), ..Settings::default() }
}

/// Summarizes a verdict as `preserve`, `strip`, `pass`, `pass+warn` or `fail`.
fn summary(verdict: &ImageVerdict) -> &'static str {
    match &verdict.decision {
        ImageDecision::Pass if !verdict.warnings.is_empty() => "pass+warn",
        decision => decision.verb(),
    }
}

#[rstest]
// Followed, owners, and the decisions under client-side, server-side and unknown apply.
#[case::followed_and_owned(Followed::Yes, &["belay-operator"], ["preserve", "strip", "preserve"])]
#[case::followed_and_co_owned(Followed::Yes, &["belay-operator", "helm"], ["preserve", "strip", "preserve"])]
#[case::followed_owned_by_a_stranger(Followed::Yes, &["kubectl-edit"], ["preserve", "strip", "preserve"])]
#[case::followed_owned_by_helm_alone(Followed::Yes, &["helm"], ["preserve", "preserve", "preserve"])]
#[case::followed_owned_by_nobody(Followed::Yes, &[], ["preserve", "preserve", "preserve"])]
#[case::another_operator(Followed::No, &["belay-operator"], ["preserve", "strip", "preserve"])]
#[case::another_operator_co_owned(Followed::No, &["helm", "belay-operator"], ["preserve", "strip", "preserve"])]
#[case::only_helm(Followed::No, &["helm"], ["pass", "pass", "pass"])]
#[case::nobody(Followed::No, &[], ["pass", "pass", "pass"])]
#[case::a_stranger(Followed::No, &["kubectl-edit"], ["pass+warn", "pass+warn", "pass+warn"])]
#[case::a_stranger_beside_helm(Followed::No, &["helm", "kubectl-edit"], ["pass+warn", "pass+warn", "pass+warn"])]
#[case::once_and_still_owned(Followed::Formerly, &["belay-operator"], ["pass", "pass+warn", "pass+warn"])]
#[case::once_owned_by_helm(Followed::Formerly, &["helm"], ["pass", "pass", "pass"])]
#[case::once_owned_by_a_stranger(Followed::Formerly, &["kubectl-edit"], ["pass+warn", "pass+warn", "pass+warn"])]
fn the_owners_of_an_image_decide_whether_it_is_kept(
    #[case] followed: Followed,
    #[case] owners: &[&str],
    #[case] expected: [&str; 3],
) {
    for (apply, expected) in [CSA, SSA, ApplyMode::Unknown].into_iter().zip(expected) {
        let question = ask(CHART, LiveState::Found(live(followed, owners)));
        let verdict = decide(&question, &settings(apply));
        assert_eq!(summary(&verdict), expected, "{apply:?}: {verdict:?}");
        if let ImageDecision::Preserve { image } | ImageDecision::Strip { image } = verdict.decision
        {
            assert_eq!(image, LIVE);
        }
    }
}

#[rstest]
fn a_first_install_passes(#[values(CSA, SSA, ApplyMode::Unknown)] apply: ApplyMode) {
    let verdict = decide(&ask(CHART, LiveState::NotFound), &settings(apply));
    assert_eq!(verdict.decision, ImageDecision::Pass);
    assert_eq!(
        verdict.sentence,
        "pass Deployment shop/web app ghcr.io/acme/web:1.0.0 (not found: first install)"
    );
}

#[rstest]
fn an_unreadable_workload_fails(
    #[values(CSA, SSA, ApplyMode::Unknown)] apply: ApplyMode,
    #[values("401 Unauthorized", "403 Forbidden", "timeout", "503", "no JSON")] why: &str,
) {
    let verdict =
        decide(&ask(CHART, LiveState::Unknown { reason: why.to_owned() }), &settings(apply));
    assert_eq!(summary(&verdict), "fail");
    assert!(verdict.sentence.contains(why), "{}", verdict.sentence);
}

#[rstest]
fn offline_passes_everything(
    #[values(CSA, SSA)] apply: ApplyMode,
    #[values(Mode::Auto, Mode::Preserve, Mode::Strip)] mode: Mode,
) {
    let settings = Settings { offline: true, mode, ..settings(apply) };
    let question = ask(CHART, LiveState::Unknown { reason: "not asked".to_owned() });
    let question = ImageQuestion { namespace: "", ..question };
    let verdict = decide(&question, &settings);
    assert_eq!(verdict.decision, ImageDecision::Pass);
    assert!(verdict.sentence.starts_with("pass Deployment web app "), "{}", verdict.sentence);
}

#[rstest]
fn hooks_pass(#[values(CSA, SSA)] apply: ApplyMode) {
    let object = LiveState::Found(live(Followed::Yes, &["belay-operator"]));
    let question = ImageQuestion { role: Role::Hook, ..ask(CHART, object) };
    assert_eq!(decide(&question, &settings(apply)).decision, ImageDecision::Pass);
}

#[rstest]
fn a_new_container_passes_with_a_warning(#[values(CSA, SSA)] apply: ApplyMode) {
    let object = LiveObject { container: None, ..live(Followed::Yes, &[]) };
    assert_eq!(
        summary(&decide(&ask(CHART, LiveState::Found(object)), &settings(apply))),
        "pass+warn"
    );
}

#[rstest]
#[case::of_another_release(Some("shop"), false, "fail")]
#[case::taken_over(Some("shop"), true, "preserve")]
#[case::of_this_release(Some("web"), false, "preserve")]
#[case::of_none(None, false, "preserve")]
fn a_workload_of_another_release_fails_unless_it_is_taken_over(
    #[case] release: Option<&str>,
    #[case] take_ownership: bool,
    #[case] expected: &str,
    #[values(CSA, ApplyMode::Unknown)] apply: ApplyMode,
) {
    let object = live(Followed::Yes, &["belay-operator"]);
    let object = LiveObject { release_name: release.map(str::to_owned), ..object };
    let settings = Settings { take_ownership, ..settings(apply) };
    let verdict = decide(&ask(CHART, LiveState::Found(object)), &settings);
    assert_eq!(summary(&verdict), expected, "{verdict:?}");
    assert_eq!(
        verdict.warnings.iter().any(|warning| to_line(warning).contains("release shop/shop")),
        take_ownership
    );
}

#[rstest]
#[case::another(Some("other"), "fail")]
#[case::the_same(Some("shop"), "preserve")]
#[case::unknown(None, "preserve")]
fn a_release_of_the_same_name_in_another_namespace_is_another_release(
    #[case] namespace: Option<&str>,
    #[case] expected: &str,
) {
    let release_namespace = namespace.map(str::to_owned);
    let settings = Settings { release_namespace, ..settings(CSA) };
    let object = LiveState::Found(live(Followed::Yes, &["belay-operator"]));
    let verdict = decide(&ask(CHART, object), &settings);
    assert_eq!(summary(&verdict), expected, "{verdict:?}");
    if expected == "fail" {
        assert!(verdict.sentence.contains("the release shop/web, not to other/web"), "{verdict:?}");
    }
}

#[rstest]
fn a_document_without_a_name_passes_with_a_warning(#[values(CSA, SSA)] apply: ApplyMode) {
    let verdict = decide(&ask(CHART, LiveState::Unnamed), &settings(apply));
    assert_eq!(summary(&verdict), "pass+warn", "{verdict:?}");
}

#[rstest]
#[case::another("docker.io/acme/shop:1.0.0", None, Some("ghcr.io/acme/web"), true)]
#[case::another_and_no_annotation("docker.io/acme/shop:1.0.0", None, None, true)]
#[case::the_new_manifest_says_so("quay.io/acme/shop:1.0.0", Some("quay.io/acme/shop"), None, false)]
#[case::the_live_annotation_says_so(
    "quay.io/acme/shop:1.0.0",
    None,
    Some("quay.io/acme/shop"),
    false
)]
#[case::the_same(CHART, None, None, false)]
#[case::the_same_by_digest("ghcr.io/acme/web@sha256:00", None, None, false)]
fn another_repository_fails(
    #[case] chart: &str,
    #[case] in_manifest: Option<&str>,
    #[case] in_live: Option<&str>,
    #[case] fails: bool,
    #[values(CSA, SSA, ApplyMode::Unknown)] apply: ApplyMode,
) {
    let object = live(Followed::Yes, &["belay-operator"]);
    let object = LiveObject { image_annotation: in_live.map(str::to_owned), ..object };
    let question =
        ImageQuestion { chart_annotation: in_manifest, ..ask(chart, LiveState::Found(object)) };
    let verdict = decide(&question, &settings(apply));
    assert_eq!(summary(&verdict) == "fail", fails, "{verdict:?}");
    assert_eq!(verdict.sentence.contains("--accept-repository"), fails);

    let accepting = Settings { accept_repository: true, ..settings(apply) };
    let accepted = decide(&question, &accepting);
    assert_eq!(accepted.is_accepted, fails, "{accepted:?}");
}

#[test]
fn another_repository_is_ignored_if_belay_does_not_follow_the_workload() {
    let object = LiveState::Found(live(Followed::No, &["belay-operator"]));
    assert_eq!(summary(&decide(&ask("docker.io/acme/web:1", object), &settings(CSA))), "preserve");
}

#[rstest]
#[case::owned(Followed::Yes, &["belay-operator"], "preserve")]
#[case::another_operator(Followed::No, &["belay-operator"], "preserve")]
#[case::only_helm(Followed::No, &["helm"], "pass")]
#[case::a_stranger(Followed::No, &["kubectl-edit"], "pass+warn")]
fn force_preserves_what_would_be_kept(
    #[case] followed: Followed,
    #[case] owners: &[&str],
    #[case] expected: &str,
    #[values(CSA, SSA, ApplyMode::Unknown)] apply: ApplyMode,
) {
    let settings = Settings { force_replace: true, ..settings(apply) };
    let verdict = decide(&ask(CHART, LiveState::Found(live(followed, owners))), &settings);
    assert_eq!(summary(&verdict), expected, "{verdict:?}");
    let refused = verdict.warnings.iter().any(|warning| to_line(warning).contains("Helm refuses"));
    assert_eq!(refused, apply == SSA && expected == "preserve");
}

#[rstest]
// Mode, followed, owners, and the decisions under client-side, server-side and unknown apply.
#[case(Mode::Preserve, Followed::Yes, &["belay-operator"], ["preserve", "preserve", "preserve"])]
#[case(Mode::Preserve, Followed::Yes, &["kubectl-edit"], ["preserve", "preserve", "preserve"])]
#[case(Mode::Preserve, Followed::Formerly, &["belay-operator"], ["preserve", "preserve", "preserve"])]
#[case(Mode::Preserve, Followed::No, &["helm"], ["pass", "pass", "pass"])]
#[case(Mode::Preserve, Followed::No, &["kubectl-edit"], ["pass+warn", "pass+warn", "pass+warn"])]
#[case(Mode::Strip, Followed::Yes, &["belay-operator"], ["fail", "strip", "fail"])]
#[case(Mode::Strip, Followed::No, &["belay-operator", "helm"], ["fail", "strip", "fail"])]
#[case(Mode::Strip, Followed::Formerly, &["belay-operator"], ["fail", "strip", "fail"])]
#[case(Mode::Strip, Followed::Yes, &["helm"], ["preserve", "preserve", "preserve"])]
#[case(Mode::Strip, Followed::No, &["helm"], ["pass", "pass", "pass"])]
#[case(Mode::Strip, Followed::No, &["kubectl-edit"], ["pass+warn", "pass+warn", "pass+warn"])]
fn a_mode_applies_only_to_an_image_that_an_operator_owns(
    #[case] mode: Mode,
    #[case] followed: Followed,
    #[case] owners: &[&str],
    #[case] expected: [&str; 3],
) {
    for (apply, expected) in [CSA, SSA, ApplyMode::Unknown].into_iter().zip(expected) {
        let settings = Settings { mode, ..settings(apply) };
        let verdict = decide(&ask(CHART, LiveState::Found(live(followed, owners))), &settings);
        assert_eq!(summary(&verdict), expected, "{apply:?}: {verdict:?}");
    }
}

#[rstest]
#[case::empty("", "pass+warn")]
#[case::with_a_line_break("web\nx: y", "fail")]
#[case::with_an_escape("web:\u{1b}[31m", "fail")]
fn a_live_value_that_is_no_image_is_never_written(
    #[case] image: &str,
    #[case] expected: &str,
    #[values(CSA, SSA)] apply: ApplyMode,
) {
    let mut object = live(Followed::No, &["belay-operator"]);
    let owners = vec![owner("belay-operator")];
    object.container = Some(LiveContainer { image: image.to_owned(), owners });
    let verdict = decide(&ask(CHART, LiveState::Found(object)), &settings(apply));
    assert_eq!(summary(&verdict), expected, "{verdict:?}");
    assert!(!verdict.sentence.contains(char::is_control), "{:?}", verdict.sentence);
}

#[rstest]
#[case(CSA, "pass+warn")]
#[case(SSA, "pass")]
fn an_absent_image_is_never_added(#[case] apply: ApplyMode, #[case] expected: &str) {
    let object = LiveState::Found(live(Followed::Yes, &["belay-operator"]));
    let question = ImageQuestion { chart_image: None, has_image: false, ..ask(CHART, object) };
    assert_eq!(summary(&decide(&question, &settings(apply))), expected);
}

#[test]
fn an_image_that_is_empty_in_the_chart_gets_the_live_one() {
    let object = LiveState::Found(live(Followed::Yes, &["belay-operator"]));
    let question = ImageQuestion { chart_image: None, ..ask(CHART, object) };
    assert_eq!(summary(&decide(&question, &settings(CSA))), "preserve");
}

#[rstest]
#[case(
    CSA,
    Followed::Yes,
    &["helm", "belay-operator"],
    "preserve Deployment shop/web app ghcr.io/acme/web:1.0.0 -> ghcr.io/acme/web:1.4.2 \
     (belay-operator, Apply)"
)]
#[case(
    SSA,
    Followed::Yes,
    &["belay-operator"],
    "strip Deployment shop/web app ghcr.io/acme/web:1.0.0 -> ghcr.io/acme/web:1.4.2 \
     (belay-operator, Apply)"
)]
#[case(
    CSA,
    Followed::Yes,
    &["helm"],
    "preserve Deployment shop/web app ghcr.io/acme/web:1.0.0 -> ghcr.io/acme/web:1.4.2 \
     (followed by Belay)"
)]
#[case(
    SSA,
    Followed::No,
    &["kubectl-edit"],
    "pass Deployment shop/web app ghcr.io/acme/web:1.0.0 (owned by a manager that is not listed: \
     kubectl-edit, Update)"
)]
fn a_verdict_is_reported_in_one_line(
    #[case] apply: ApplyMode,
    #[case] followed: Followed,
    #[case] owners: &[&str],
    #[case] expected: &str,
) {
    let question = ask(CHART, LiveState::Found(live(followed, owners)));
    assert_eq!(decide(&question, &settings(apply)).sentence, expected);
}

#[rstest]
#[case("ghcr.io/acme/web:1", "cache.example/acme/web:2", "preserve")]
#[case("ghcr.io/acme/web:1", "cache.example/proxy/ghcr.io/acme/web:2", "preserve")]
#[case("cache.example/ghcr/acme/web:1", "ghcr.io/acme/web:2", "preserve")]
#[case("redis:1", "cache.example/hub/library/redis:2", "preserve")]
#[case("ghcr.io/acme/web:1", "cache.example/notacme/web:2", "fail")]
#[case("ghcr.io/acme/web:1", "ghcr.io/fork/acme/web:2", "fail")]
fn a_mirror_counts_as_the_same_repository(
    #[case] chart: &str,
    #[case] image: &str,
    #[case] expected: &str,
) {
    let mut object = live(Followed::Yes, &["belay-operator"]);
    object.image_annotation = None;
    image.clone_into(&mut object.container.as_mut().unwrap().image);
    let question = ask(chart, LiveState::Found(object));
    assert_eq!(summary(&decide(&question, &settings(CSA))), expected);
    let accepted = decide(&question, &Settings { accept_repository: true, ..settings(CSA) });
    assert!(accepted.sentence.contains(&format!("Helm installs {chart}")), "{accepted:?}");
}

#[test]
fn an_image_that_only_helm_owns_is_not_stripped_under_any_of_its_names() {
    for manager in ["helm", "Go-http-client", "terraform-provider-helm_v3.0.2_x5", "deployer"] {
        let settings = Settings { helm_manager: "deployer".to_owned(), ..settings(SSA) };
        assert_eq!(
            summary(&decide(
                &ask(CHART, LiveState::Found(live(Followed::Yes, &[manager]))),
                &settings
            )),
            "preserve"
        );
    }
}

#[rstest]
#[case::helm("helm", &["helm", "vault"], "helm")]
#[case::a_program_that_embeds_helm("deployer", &["deployer", "helm"], "deployer")]
#[case::a_wrapper("bash", &["helm"], "helm")]
#[case::a_wrapper_under_terraform("bash", &["terraform-provider-helm_v3"], "terraform-provider-helm_v3")]
#[case::never_applied("bash", &["vault"], "helm")]
fn a_dry_run_uses_helms_field_manager(
    #[case] parent: &str,
    #[case] appliers: &[&str],
    #[case] expected: &str,
) {
    let entry = |manager| {
        json!({
            "manager": manager, "operation": "Apply", "apiVersion": "v1",
            "fieldsType": "FieldsV1", "fieldsV1": {"f:data": {"f:key": {}}},
        })
    };
    let entries: Vec<_> = appliers.iter().map(entry).collect();
    let live = json!({"metadata": {"managedFields": entries}});
    let comparison = Comparison::new(&json!({}), live).unwrap();
    let settings = Settings { helm_manager: parent.to_owned(), ..Settings::default() };
    assert_eq!(comparison.helm_manager(&settings), expected);
}
