use rstest::rstest;

use super::*;
use crate::helm::Invocation;

const OPTION: Source = Source::BelayOption("namespace");

fn helm(change: impl FnOnce(&mut Invocation)) -> Parent {
    let words = ["upgrade", "web", "./chart", "--post-renderer", "belay"].map(str::to_owned);
    let mut invocation = crate::helm::command_line::parse(&words);
    change(&mut invocation);
    Parent::Helm(invocation)
}

fn shell() -> Parent {
    Parent::Other { program: "bash".to_owned() }
}

fn hidden() -> Parent {
    Parent::Hidden { reason: "it is not visible on this platform".to_owned() }
}

fn namespace(value: &str) -> LocationOptions {
    LocationOptions { kube: variable(value).kube, ..LocationOptions::default() }
}

fn with_context(mut given: LocationOptions, value: &str) -> LocationOptions {
    given.kube.kube_context = Some(value.to_owned());
    given
}

fn nothing() -> Environment {
    crate::helm::environment::read(&|_| None)
}

fn variable(namespace: &str) -> Environment {
    crate::helm::environment::read(&|name| (name == "HELM_NAMESPACE").then(|| namespace.to_owned()))
}

#[test]
fn a_plain_helm_upgrade_uses_helms_defaults() {
    let location = locate(&LocationOptions::default(), &nothing(), &helm(|_| {}), false).unwrap();
    assert_eq!(location.access, Access::default());
    assert_eq!(location.helm_access, None);
    assert_eq!(location.namespace, None);
    let release = resolve_release(&LocationOptions::default(), &helm(|_| {})).unwrap();
    assert_eq!(release, Some(Sourced::new("web".to_owned(), Source::HelmCommandLine)));
}

#[rstest]
#[case::helms_flag(
    LocationOptions::default(),
    nothing(),
    Some("shop"),
    "shop",
    Source::HelmCommandLine
)]
#[case::the_option_agrees(
    namespace("shop"),
    nothing(),
    Some("shop"),
    "shop",
    Source::HelmCommandLine
)]
#[case::helms_variable(
    LocationOptions::default(),
    variable("shop"),
    None,
    "shop",
    Source::HelmVariable("HELM_NAMESPACE")
)]
#[case::flag_over_variable(
    LocationOptions::default(),
    variable("a"),
    Some("b"),
    "b",
    Source::HelmCommandLine
)]
#[case::the_option_alone(namespace("shop"), nothing(), None, "shop", OPTION)]
fn the_namespace_comes_from_helm_or_else_from_the_option(
    #[case] given: LocationOptions,
    #[case] environment: Environment,
    #[case] flag: Option<&str>,
    #[case] value: &str,
    #[case] from: Source,
) {
    let parent = helm(|helm| helm.kube.namespace = flag.map(str::to_owned));
    let location = locate(&given, &environment, &parent, false).unwrap();
    assert_eq!(location.namespace, Some(Sourced::new(value.to_owned(), from)));
    // If Helm has no namespace, belay's must match Helm's default, which is in the kubeconfig.
    assert_eq!(location.namespace_must_be_default, from == OPTION);
}

#[rstest]
#[case::option_and_flag(
    namespace("a"),
    nothing(),
    Some("b"),
    "--namespace says \"a\", but helm's command line says \"b\""
)]
#[case::option_and_variable(
    namespace("a"),
    variable("b"),
    None,
    "--namespace says \"a\", but HELM_NAMESPACE says \"b\""
)]
fn a_contradiction_fails_and_names_both_sources(
    #[case] given: LocationOptions,
    #[case] environment: Environment,
    #[case] flag: Option<&str>,
    #[case] words: &str,
) {
    let parent = helm(|helm| helm.kube.namespace = flag.map(str::to_owned));
    let error = locate(&given, &environment, &parent, false).unwrap_err().to_string();
    assert!(error.contains(words), "{error}");
}

#[test]
fn a_token_is_compared_but_never_shown() {
    let token = |text: &str| Secret::from(text.to_owned());
    let mut given = LocationOptions::default();
    given.kube.kube_token = Some(token("hunter2"));
    let parent = helm(|helm| helm.kube.kube_token = Some(token("hunter3")));
    let error = locate(&given, &nothing(), &parent, false).unwrap_err();
    let text = format!("{error} {error:?}");
    assert!(text.contains("the token") && !text.contains("hunter"), "{text}");
}

#[rstest]
#[case::a_shell(
    shell(),
    LocationOptions::default(),
    "the cluster is unknown: the parent process is bash"
)]
#[case::a_hidden_parent(
    hidden(),
    LocationOptions::default(),
    "cannot be read: it is not visible on this platform"
)]
#[case::no_namespace(
    shell(),
    with_context(LocationOptions::default(), "prod"),
    "the namespace is unknown"
)]
#[case::an_uncertain_helm(
    helm(|helm| helm.problem = Some(ParseProblem::Encoding)),
    LocationOptions::default(),
    "could not be understood in full"
)]
fn the_run_fails_if_no_source_says_where_helm_applies(
    #[case] parent: Parent,
    #[case] given: LocationOptions,
    #[case] words: &str,
) {
    let error = locate(&given, &nothing(), &parent, false).unwrap_err().to_string();
    assert!(error.contains(words), "{error}");
}

#[test]
fn an_empty_flag_hides_helms_variable() {
    let parent = helm(|helm| helm.given_flags = vec!["namespace"]);
    assert_eq!(
        locate(&LocationOptions::default(), &variable("a"), &parent, false).unwrap().namespace,
        None
    );
}

#[test]
fn documents_that_all_name_their_namespace_need_no_other() {
    let given = with_context(LocationOptions::default(), "prod");
    let location = locate(&given, &nothing(), &shell(), true).unwrap();
    assert_eq!(location.namespace, None);
}

#[test]
fn an_empty_context_selects_the_current_one() {
    let given = with_context(namespace("shop"), "");
    let location = locate(&given, &nothing(), &shell(), false).unwrap();
    assert_eq!(location.access.context, None);
}

#[test]
fn without_a_visible_helm_an_option_wins_over_helms_variable() {
    let given = with_context(namespace("a"), "prod");
    let location = locate(&given, &variable("b"), &hidden(), false).unwrap();
    assert_eq!(location.namespace, Some(Sourced::new("a".to_owned(), OPTION)));
    assert!(!location.namespace_must_be_default);
}

#[test]
fn an_option_that_replaces_a_default_of_helms_must_lead_to_the_same_server() {
    let given = with_context(LocationOptions::default(), "copy");
    let location = locate(&given, &nothing(), &helm(|_| {}), false).unwrap();
    assert_eq!(location.access.context.map(|setting| setting.value).as_deref(), Some("copy"));
    assert_eq!(location.helm_access, Some(Access::default()));
}

#[rstest]
#[case::the_option(vec![], "--release")]
#[case::its_variable(vec!["release".to_owned()], "BELAY_RELEASE")]
fn a_release_that_contradicts_helm_fails(
    #[case] set_by_variable: Vec<String>,
    #[case] source: &str,
) {
    let given = LocationOptions {
        release: Some("api".to_owned()),
        set_by_variable,
        ..LocationOptions::default()
    };
    let error = resolve_release(&given, &helm(|_| {})).unwrap_err().to_string();
    assert!(error.contains(&format!("the release: {source} says \"api\"")), "{error}");
}

#[rstest]
#[case::nothing_said(None, false, false)]
#[case::the_variable(None, true, true)]
#[case::the_flag(Some(true), false, true)]
#[case::the_flag_hides_the_variable(Some(false), true, false)]
fn certificates_are_checked_unless_helm_does_not(
    #[case] flag: Option<bool>,
    #[case] variable: bool,
    #[case] expected: bool,
) {
    let parent = helm(|helm| {
        helm.given_flags.extend(flag.map(|_| "kube-insecure-skip-tls-verify"));
        helm.kube.kube_insecure_skip_tls_verify = flag.unwrap_or_default();
    });
    let mut environment = nothing();
    environment.kube.kube_insecure_skip_tls_verify = variable;
    let location = locate(&LocationOptions::default(), &environment, &parent, false).unwrap();
    assert_eq!(location.access.insecure_skip_tls_verify, expected);
}
