//! Workload annotations: every valid value parses, and every invalid one is reported with its key.

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix, Duration, NamedValue, TargetName,
    annotations::{AnnotationKey, ImageCheck, Mode, OnFailure, PauseMode},
};
use proptest::prelude::*;
use rstest::rstest;

use super::{
    AGREED_SETTINGS, Adopt, AnnotatedWorkload, AnnotationProblem, EnabledFeatures, Hold,
    LiveContainer, ParsedAnnotations, TargetSettings, parse_annotations, target_name,
};
use crate::AppliedContainers;

const ALL: EnabledFeatures = EnabledFeatures { image_check_skip: true };

fn read_with(
    annotations: &[(&str, &str)],
    containers: &[(&str, &str)],
    deadline: Option<i32>,
    support: EnabledFeatures,
) -> ParsedAnnotations {
    let annotations: BTreeMap<_, _> = annotations
        .iter()
        .map(|(name, value)| (format!("belay.dev/{name}"), (*value).to_owned()))
        .collect();
    let containers: Vec<_> = containers
        .iter()
        .map(|(name, image)| LiveContainer {
            name: name.parse().unwrap(),
            image: (*image).to_owned(),
        })
        .collect();
    let subject = AnnotatedWorkload {
        kind: "Deployment",
        name: "web",
        annotations: &annotations,
        containers: &containers,
        applied: &AppliedContainers::default(),
        progress_deadline: deadline,
    };
    parse_annotations(&AnnotationPrefix::default(), subject, support)
}

fn settings(annotations: &[(&str, &str)]) -> TargetSettings {
    let all = [&[("repo", "acme/web")], annotations].concat();
    match read_with(&all, &[("app", "ghcr.io/acme/web:1.0.0")], None, ALL) {
        ParsedAnnotations::Followed { settings, .. } => *settings,
        other => panic!("{other}"),
    }
}

fn problems(annotations: &[(&str, &str)]) -> Vec<AnnotationProblem> {
    let has_repo = annotations.iter().any(|(name, _)| *name == "repo");
    let repo: &[_] = if has_repo { &[] } else { &[("repo", "acme/web")] };
    match read_with(&[repo, annotations].concat(), &[("app", "web:1")], None, ALL) {
        ParsedAnnotations::Problems(problems) => problems,
        ParsedAnnotations::Followed { settings, .. } if !settings.gate_problems.is_empty() => {
            settings.gate_problems
        }
        other => panic!("{other}"),
    }
}

#[test]
fn every_setting_on_which_a_group_must_agree_is_compared() {
    let values: [_; AGREED_SETTINGS.len()] =
        ["acme/api", "manual", "^2", "true", "web-{version}", "1h", "all", "09:00-17:00 UTC"];
    let usual = settings(&[("range", "^1")]);

    for (key, value) in AGREED_SETTINGS.into_iter().zip(values) {
        let other = settings(&[("range", "^1"), (key.as_str(), value)]);
        assert!(usual.agrees_with(&usual, key) && !usual.agrees_with(&other, key), "{key}");
    }
}

#[test]
fn defaults_are_the_documented_ones() {
    let settings = settings(&[]);
    assert_eq!(settings.repo.to_string(), "acme/web");
    assert_eq!(settings.image, None);
    assert_eq!(settings.containers, ["app".parse().unwrap()]);
    assert_eq!(settings.target.as_str(), "web");
    assert_eq!(settings.tag_pattern.to_string(), "v?{version}");
    assert!(!settings.has_tag_pattern);
    assert_eq!(settings.tag_template, None);
    assert_eq!(settings.range, None);
    assert_eq!(settings.min_age, Duration::from_secs(0));
    assert_eq!(settings.bake, Duration::from_secs(60));
    assert_eq!(settings.deadline, Duration::from_secs(600));
    assert_eq!(settings.image_check, ImageCheck::Required);
    assert_eq!(settings.on_failure, OnFailure::Rollback);
    assert_eq!(settings.mode, Mode::Apply);
    assert!(!settings.prereleases && settings.digest.is_none());
    assert_eq!((settings.hold, settings.allow, settings.adopt), (None, None, None));
    assert!(settings.take_over.is_empty() && settings.migrator.is_none());
}

#[test]
fn every_annotation_is_read() {
    let settings = settings(&[
        ("image", "ghcr.io/acme/web"),
        ("container", "app"),
        ("target", "shop.web"),
        ("scaledobject", "web"),
        ("tag-pattern", "web/v{version}"),
        ("tag-template", "{version}-alpine"),
        ("range", "^1.9"),
        ("prereleases", "true"),
        ("min-age", "1h"),
        ("digest", "true"),
        ("image-check", "required"),
        ("pause", "full"),
        ("deadline", "5m"),
        ("bake", "0s"),
        ("on-failure", "stop"),
        ("mode", "observe"),
        ("hold", "1.9.2"),
        ("allow", "web/v1.9.3"),
        ("take-over", "spinnaker"),
        ("adopt", "kubectl-edit=web:7"),
        ("group", "shop"),
        ("before", "shop-migrate"),
        ("hooks", "skip"),
    ]);
    assert!(settings.migrator.is_some() && settings.gate_problems.is_empty());
    assert_eq!(settings.group.as_deref(), Some("shop"));
    assert_eq!(settings.before.as_deref(), Some("shop-migrate"));
    assert_eq!(settings.image.unwrap().path(), "acme/web");
    assert_eq!(settings.target, "shop.web".parse::<TargetName>().unwrap());
    assert_eq!(settings.scaled_object.as_deref(), Some("web"));
    assert!(settings.has_tag_pattern && settings.prereleases && settings.digest == Some(true));
    assert_eq!(settings.range.unwrap().to_string(), "^1.9");
    assert_eq!(settings.min_age, Duration::from_secs(3600));
    assert_eq!(settings.pause, Some(PauseMode::Full));
    assert_eq!(settings.deadline, Duration::from_secs(300));
    assert_eq!(settings.bake, Duration::from_secs(0));
    assert_eq!(settings.on_failure, OnFailure::Stop);
    assert_eq!(settings.mode, Mode::Observe);
    assert_eq!(settings.hold, Some(Hold::Tag("1.9.2".to_owned())));
    assert_eq!(settings.allow.as_deref(), Some("web/v1.9.3"));
    assert_eq!(settings.take_over, ["spinnaker"]);
    assert!(matches!(settings.adopt, Some(Adopt::Image { .. })));
}

#[rstest]
#[case::hold_true(&[("hold", "true")], |s: &TargetSettings| s.hold == Some(Hold::Running))]
#[case::hold_false(&[("hold", "false")], |s: &TargetSettings| s.hold.is_none())]
#[case::skip(&[("image-check", "skip")], |s: &TargetSettings| s.image_check == ImageCheck::Skip)]
fn annotation_values_are_parsed_as_written(
    #[case] annotations: &[(&str, &str)],
    #[case] holds: fn(&TargetSettings) -> bool,
) {
    assert!(holds(&settings(annotations)));
}

#[rstest]
#[case::kubernetes_own(None, Some(120), 120)]
#[case::none(None, None, 600)]
#[case::written("30s", Some(120), 30)]
#[case::hostile(None, Some(-1), 600)]
#[case::zero(None, Some(0), 600)]
fn the_deadline_is_that_of_the_workload_unless_written(
    #[case] written: impl Into<Option<&'static str>>,
    #[case] own: Option<i32>,
    #[case] expected: u64,
) {
    let written = written.into().map(|value| ("deadline", value));
    let mut annotations = vec![("repo", "acme/web")];
    annotations.extend(written);
    let ParsedAnnotations::Followed { settings, .. } =
        read_with(&annotations, &[("app", "web:1")], own, ALL)
    else {
        panic!("not followed")
    };
    assert_eq!(settings.deadline, Duration::from_secs(expected));
}

#[rstest]
#[case::repo("repo", &["Acme/Sets", "a/b", "a-name-of-thirty-nine-letters-and-hyphens/.x_1-y"])]
#[case::image("image", &[
    "nginx", "acme/web", "registry.example:5000/a/b_c/d-e.f", "localhost:5000/web", "10.0.0.1:5000/web",
])]
#[case::target("target", &["web.shop.example", &"a".repeat(245)])]
#[case::tag_pattern("tag-pattern", &[
    "v?{version}", "{version}", "web/v?{version}", "release-{version}", "{version}-final", "é{version}",
])]
#[case::tag_template("tag-template", &["{version}", "{tag}", "v{version}", "build.{version}", "{version}_{tag}"])]
#[case::range("range", &[
    "~1.2.3", ">=1.0", "<2.0.0", ">0.1", "<=3", "=1.2.3", "1.x", "1.2.*", "*", ">=2.0.0-rc.1", "^0.3",
    ">=1.0 <2.0", ">1.2.3, <=1.9.9", "^1.2 >=1.2.3 <1.9||*", "1.x || ^0.3 || >=1.0, <2.0",
])]
#[case::min_age("min-age", &["0s", "0h0m0s", "007s", "1h90m", "9999999h9999999m9999999s"])]
#[case::bake("bake", &["0h0m0s", "007s", "9999999h9999999m9999999s"])]
#[case::deadline("deadline", &["1s", "9999999h", "0h1s"])]
#[case::prereleases("prereleases", &["false"])]
#[case::digest("digest", &["false"])]
#[case::pause("pause", &["scale-in", "none"])]
#[case::on_failure("on-failure", &["rollback"])]
#[case::mode("mode", &["apply", "manual"])]
#[case::hold("hold", &["v1.0.0", "web/v1.2.3-rc.1+b4", "nightly", &"1".repeat(128)])]
#[case::allow("allow", &["1.0.0", "web/v1.2.3-rc.1+b4", "nightly", &"1".repeat(128)])]
#[case::take_over("take-over", &["helm", "spinnaker,jenkins", "spinnaker, jenkins", "Go-http-client"])]
#[case::adopt("adopt", &[
    "kubectl-client-side-apply=nginx", "spinnaker=a=b", "instance=ops/belay", "instance=ops/belay.west",
])]
fn an_unusual_value_is_accepted(#[case] name: &str, #[case] values: &[&str]) {
    for value in values {
        settings(&[(name, value)]);
    }
}

/// Known to break other programs, and wrong for each annotation that is not a name or a tag.
const JUNK: &[&str] = &[
    "",
    " ",
    "\u{0}",
    "\u{1b}[31m",
    "\u{feff}true",
    "ｔｒｕｅ",
    "../../etc/passwd",
    "{{ .Values.x }}",
    "$(id)",
    "%00",
    "a\nb",
    "((((a+)+)+)+)$",
];

#[rstest]
#[case::repo(&["repo"], JUNK, &[
    "acme", "acme/", "/web", "/", "acme/web/x", "acme//web", "https://github.com/acme/web", "git@github.com:acme/web.git",
    "acme/..", "../web", "acme/we b", "acme/web?x=1", "acme/web#x", "acme/web\n", " acme/web", "acme/%2e%2e", "acme\\web",
    "-acme/web", "acme/aäb", &format!("acme/{}", "web".repeat(700)),
])]
#[case::image(&["image"], JUNK, &[
    "/", "ghcr.io/acme/web:1.0", "https://ghcr.io/acme/web", "ghcr.io/acme/Web", "ghcr.io/", "/web", "ghcr.io//web",
    "ghcr.io/acme/web/", " nginx", "nginx\n", "ghcr.io/../web", "ghcr.io/acme/-web", "host:70000/web", "host:port/web",
    "[::g]/web", "ghcr.io/acme/web?x=y", "user@ghcr.io/acme/web", "a b", "ghcr.io/aäb",
    &format!("ghcr.io/acme/web@sha256:{}", "e".repeat(64)),
])]
#[case::container(&["container"], JUNK, &[
    ",", "app,", ",app", "app,app", "app;app", "init:init:app", "app,other", "other", "init:app", "init:", "APP", "*",
])]
#[case::target(&["target"], JUNK, &[
    "Web", "a_b", "a/b", "-a", "a-", ".a", "a.", "a..b", "a b", "a\n", "web:1", "*", &"a".repeat(246),
])]
#[case::group(&["group"], JUNK, &["Shop", "a.b"])]
#[case::names(&["before", "scaledobject"], JUNK, &["other/migrate"])]
#[case::tag_pattern(&["tag-pattern"], JUNK, &[
    "v", "v*", "{version}{version}", "{version}-{version}", "?{version}", "v??{version}", "{}", "{Version}", "v{tag}{version}",
    "{{version}}", "v*{version}", "v {version}", "^v{version}$", "[0-9]{version}", "v\\d{version}", "v\u{0}{version}",
    "{version}\n", &format!("{}{{version}}", "a".repeat(2_000)),
])]
#[case::tag_template(&["tag-template"], JUNK, &[
    "latest", "{Version}", "{}", "{version", "version}", "{version} ", "{version}/x", "{version}:x", "{version}@sha256",
    ".{version}", "-{version}", "{{version}}", "é{version}", "{version}\u{0}", "{version}{other}", "{version}\n",
    &"{version}".repeat(300),
])]
#[case::range(&["range"], JUNK, &[
    "||", "^1 ||", "|| ^1", "1.2.3", "1.2", "1.2.3 || ^2", "latest", "=latest", ">=", "1.2 - 1.4", "!=1.2.3", "^", "^v1.2",
    "^1.2.3.4", "^01.2", "(1.0,2.0]", "^1 && ^2", "^99999999999999999999", ">=1.0\u{0}", ">>1", "=>1", "^-1", "^1.2.3-",
    "^1;^2", "[1,2)",
])]
#[case::booleans(&["prereleases", "digest"], JUNK, &[
    "yes", "True", "FALSE", "1", "on", "t", "true ", " true", "true,false", "sha256",
])]
#[case::durations(&["min-age", "bake", "deadline"], JUNK, &[
    "30", "-1m", "+1m", "-9223372036854775808s", "18446744073709551616s", "99999999999999999999999999h", "1.5h", "1d", "1w",
    "1ms", "1s1m", "1m1m", " 1m", "1m ", "1 m", "1e400h", "１m", "m", "P1D", "PT5M", "5 minutes", "inf",
])]
#[case::no_time(&["deadline"], &[], &["0s", "0m", "0h0m0s"])]
#[case::image_check(&["image-check"], JUNK, &["off", "none", "Skip", "skip ", "optional", "false"])]
#[case::hooks(&["hooks"], JUNK, &["true", "run", "Skip"])]
#[case::pause(&["pause"], JUNK, &["off", "half", "scale-out", "Full", "full ", "scale-in,full"])]
#[case::on_failure(&["on-failure"], JUNK, &["restart", "Stop", "stop ", "rollback,stop", "none", "true"])]
#[case::mode(&["mode"], JUNK, &["dry-run", "Apply", "observe ", "apply,observe", "off", "0"])]
#[case::tags(&["hold", "allow"], &[], &["", " ", "a b", "v1 ", "a\nb", "\t", "\u{0}", "v\u{1b}[31m1"])]
#[case::take_over(&["take-over"], &[], &[
    "", ",", "a,,b", "helm,", "*", "spinn*", "two words", "a\u{7}", &"a".repeat(129), "kubectl", "kubectl-edit",
    "kubectl-client-side-apply", "kubectl-rollout", "helm,kubectl-edit", "argocd-controller",
    "argocd-application-controller", "kustomize-controller", "helm-controller", "helm, argocd-controller",
])]
#[case::adopt(&["adopt"], JUNK, &[
    "true", "=x", "spinnaker=", "instance=", "instance=ops", "instance=ops/", "instance=/belay", "instance=ops/a/b",
    "instance=Ops/belay", "two words=x", "a\u{0}=x", &format!("{}=nginx:1", "a".repeat(129)),
    &format!("spinnaker={}", "a".repeat(2_000)),
])]
fn a_wrong_value_names_its_key_and_nothing_else(
    #[case] names: &[&str],
    #[case] junk: &[&str],
    #[case] values: &[&str],
) {
    for name in names {
        for value in junk.iter().chain(values) {
            let problems = problems(&[(name, value)]);
            let keys: Vec<_> = problems.iter().map(|problem| problem.key.as_str()).collect();
            assert_eq!(keys, [format!("belay.dev/{name}")], "{value:?}");
            // A long value is cut.
            let shown = problems[0].value.as_deref().unwrap();
            assert!(shown == *value || value.starts_with(shown.strip_suffix('…').unwrap()));
            assert!(!problems[0].problem.is_empty());
        }
    }
}

#[rstest]
#[case(Some("app, worker"), true)]
#[case(Some("proxy"), true)]
#[case(Some("app,init:migrate"), true)]
#[case(Some("init:setup"), true)]
#[case(Some("proxy,app"), true)]
#[case(None, false)]
#[case(Some("app,worker,app"), false)]
#[case(Some("app worker"), false)]
#[case(Some("migrate"), false)]
#[case(Some("init:migrate,init:migrate"), false)]
fn of_several_containers_some_must_be_named_and_each_once(
    #[case] value: Option<&str>,
    #[case] is_valid: bool,
) {
    let own = ["app", "worker", "init:migrate"].map(|name| (name, "web:1"));
    let pod = [&own[..], &[("proxy", "envoy:1"), ("init:setup", "envoy:1")]].concat();
    let mut annotations = vec![("repo", "acme/web")];
    annotations.extend(value.map(|value| ("container", value)));
    match read_with(&annotations, &pod, None, ALL) {
        ParsedAnnotations::Problems(problems) => {
            assert!(
                !is_valid && problems.iter().all(|problem| problem.key == "belay.dev/container")
            );
        }
        reading => assert!(is_valid, "{reading}"),
    }
}

#[test]
fn all_problems_are_named_at_once() {
    let problems = problems(&[("bake", "x"), ("range", "nope"), ("repo", "x")]);
    let keys: Vec<_> = problems.iter().map(|problem| problem.key.as_str()).collect();
    assert_eq!(keys, ["belay.dev/repo", "belay.dev/range", "belay.dev/bake"]);
}

#[test]
fn the_digest_needs_the_registry() {
    let problems = problems(&[("digest", "true"), ("image-check", "skip")]);
    assert_eq!(problems[0].key, "belay.dev/digest");
}

#[test]
fn skipping_the_image_check_is_refused_unless_the_operator_permits_it() {
    let annotations = [("repo", "acme/web"), ("image-check", "skip")];
    let reading = read_with(&annotations, &[("app", "web:1")], None, EnabledFeatures::default());
    let ParsedAnnotations::Problems(problems) = reading else { panic!("{reading}") };
    assert_eq!(
        problems[0].to_string(),
        "belay.dev/image-check: \"skip\": this operator is not configured to permit skip"
    );
}

#[test]
fn a_workload_without_repo_is_not_followed_whatever_else_it_says() {
    assert_eq!(read_with(&[("bake", "nonsense")], &[], None, ALL), ParsedAnnotations::NotFollowed);
}

#[test]
fn an_unknown_annotation_stops_only_updates() {
    let settings = settings(&[("tag-patern", "x"), ("dry-run", "1"), ("release", "web-c4c1645")]);

    let problems: Vec<_> = settings.gate_problems.iter().map(ToString::to_string).collect();
    let expected = [
        "belay.dev/dry-run: it is unknown, and resembles no setting, so remove it",
        "belay.dev/tag-patern: it is unknown; is belay.dev/tag-pattern meant?",
    ];
    assert_eq!(problems, expected);
}

#[test]
fn a_misspelt_name_is_reported_beside_the_problem_that_it_causes() {
    let found = problems(&[("repo", "oci://ghcr.io/acme/web"), ("rnage", "^1")]);

    let [cause, misspelt] = &found[..] else { panic!("{found:?}") };
    assert!(cause.to_string().contains("set belay.dev/range"), "{cause}");
    assert_eq!(misspelt.to_string(), "belay.dev/rnage: it is unknown; is belay.dev/range meant?");
}

#[test]
fn another_prefix_has_annotations_of_its_own() {
    let annotations = BTreeMap::from([
        ("release.example.com/repo".to_owned(), "acme/web".to_owned()),
        ("release.example.com/image".to_owned(), "ghcr.io/acme/web".to_owned()),
        ("release.example.com/container".to_owned(), "app".to_owned()),
        ("belay.dev/repo".to_owned(), "acme/other".to_owned()),
    ]);
    let containers =
        [LiveContainer { name: "app".parse().unwrap(), image: "ghcr.io/acme/web:1".to_owned() }];
    let subject = AnnotatedWorkload {
        kind: "Deployment",
        name: "web",
        annotations: &annotations,
        containers: &containers,
        applied: &AppliedContainers::default(),
        progress_deadline: None,
    };
    let reading = parse_annotations(
        &"release.example.com".parse().unwrap(),
        subject,
        EnabledFeatures::default(),
    );
    let ParsedAnnotations::Followed { settings, .. } = reading else { panic!("{reading}") };
    assert_eq!(settings.repo.to_string(), "acme/web");
}

#[test]
fn a_problem_never_repeats_a_long_value() {
    let value = "x".repeat(200_000);
    // A mistake in these two affects only the analysis, so it stops no update.
    let unchecked = [AnnotationKey::AnalysisSelector, AnnotationKey::NoGlobalAnalysis];
    for annotation in AnnotationKey::of_workloads().filter(|key| !unchecked.contains(key)) {
        let problems = problems(&[(annotation.as_str(), &value)]);
        assert!(problems[0].to_string().len() < 1_000, "{annotation}");
    }
}

fn hostile() -> impl Strategy<Value = String> {
    prop_oneof![
        "\\PC{0,30}",
        "[a-z0-9./:@,=~^<>*?{}| -]{0,30}",
        any::<Vec<char>>().prop_map(|chars| chars.into_iter().take(50).collect()),
        Just("{version}".repeat(20)),
        Just("9".repeat(300)),
        Just("((((a+)+)+)+)$".to_owned()),
        Just("\u{0}\u{1b}[31m".to_owned()),
        Just("../../etc/passwd".to_owned()),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn no_set_of_annotations_makes_the_reader_panic(
        values in proptest::collection::vec((proptest::sample::select(AnnotationKey::of_workloads().collect::<Vec<_>>()), hostile()), 0..8),
        image in hostile(),
    ) {
        let mut annotations = vec![("repo", "acme/web")];
        let named: Vec<_> = values
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_str()))
            .collect();
        annotations.extend(named);
        let reading = read_with(&annotations, &[("app", &image), ("side", "envoy:1")], None, ALL);
        if let ParsedAnnotations::Problems(problems) = reading {
            prop_assert!(!problems.is_empty());
            for problem in problems {
                prop_assert!(problem.to_string().len() < 2_000);
            }
        }
    }
}

#[rstest]
#[case::own_name("Deployment", "web", &[("repo", "acme/web")], Some("web"))]
#[case::of_another_kind("StatefulSet", "web", &[("repo", "acme/web")], Some("statefulset.web"))]
#[case::written("Deployment", "web", &[("repo", "acme/web"), ("target", "shop")], Some("shop"))]
#[case::all_else_is_wrong(
    "Deployment",
    "web",
    &[("repo", "no slash"), ("bake", "soon"), ("target", "shop")],
    Some("shop")
)]
#[case::written_badly("Deployment", "web", &[("repo", "acme/web"), ("target", "A B")], None)]
#[case::not_followed("Deployment", "web", &[("target", "shop")], None)]
fn the_target_is_known_whatever_else_is_wrong(
    #[case] kind: &str,
    #[case] name: &str,
    #[case] annotations: &[(&str, &str)],
    #[case] expected: Option<&str>,
) {
    let annotations: BTreeMap<_, _> = annotations
        .iter()
        .map(|(name, value)| (format!("belay.dev/{name}"), (*value).to_owned()))
        .collect();
    let found = target_name(&AnnotationPrefix::default(), kind, name, &annotations);
    assert_eq!(found.as_ref().map(TargetName::as_str), expected);
}

#[test]
fn a_workload_whose_name_is_too_long_has_no_target_unless_it_is_written() {
    let name = "a".repeat(250);
    let mut annotations = BTreeMap::from([("belay.dev/repo".to_owned(), "acme/web".to_owned())]);
    let prefix = AnnotationPrefix::default();
    assert_eq!(target_name(&prefix, "Deployment", &name, &annotations), None);
    annotations.insert("belay.dev/target".to_owned(), "web".to_owned());
    assert!(target_name(&prefix, "Deployment", &name, &annotations).is_some());
}
