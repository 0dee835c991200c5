use std::{fs, path::PathBuf};

use rstest::rstest;

use super::*;

const KUBECONFIG: &str = "
apiVersion: v1
kind: Config
current-context: dev
contexts:
- {name: dev, context: {cluster: dev, user: me, namespace: shop}}
- {name: prod, context: {cluster: prod, user: me}}
- {name: copy, context: {cluster: dev, user: reader, namespace: shop}}
clusters:
- {name: dev, cluster: {server: 'https://user:secret@Dev.example:6443/'}}
- {name: prod, cluster: {server: 'https://prod.example'}}
users:
- {name: me, user: {token: abc}}
- {name: reader, user: {token: def}}
";

/// A temporary kubeconfig, and the `Access` that results from passing it to Helm's `--kubeconfig`.
struct Fixture {
    _folder: tempfile::TempDir,
    access: Access,
}

fn fixture() -> Fixture {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("kubeconfig");
    fs::write(&path, KUBECONFIG).unwrap();
    let kubeconfig = Some(Sourced::new(path, Source::HelmCommandLine));
    Fixture { _folder: folder, access: Access { kubeconfig, ..Access::default() } }
}

fn location(access: Access) -> Location {
    Location { access, helm_access: None, namespace: None, namespace_must_be_default: false }
}

fn ours(value: &str) -> Sourced<String> {
    Sourced::new(value.to_owned(), Source::BelayOption("kube-context"))
}

#[test]
fn the_current_context_gives_server_and_namespace() {
    let destination = resolve(&location(fixture().access), None).unwrap();
    assert_eq!(destination.server.value, "https://Dev.example:6443");
    assert_eq!(destination.context.map(|setting| setting.value).as_deref(), Some("dev"));
    assert_eq!(destination.namespace.value, "shop");
}

#[test]
fn a_context_without_a_namespace_means_default() {
    let fixture = fixture();
    let access = Access { context: Some(ours("prod")), ..fixture.access };
    assert_eq!(resolve(&location(access), None).unwrap().namespace.value, "default");
}

#[test]
fn an_unknown_context_is_an_error_that_lists_the_known_ones() {
    let fixture = fixture();
    let access = Access { context: Some(ours("test")), ..fixture.access };
    let error = resolve(&location(access), None).unwrap_err().to_string();
    assert_eq!(
        error,
        "context \"test\" does not exist in the kubeconfig, which has dev, prod, copy"
    );
}

#[test]
fn a_named_kubeconfig_must_exist() {
    let kubeconfig = Some(Sourced::new(PathBuf::from("/nowhere/at/all"), Source::HelmCommandLine));
    let error = resolve(&location(Access { kubeconfig, ..Access::default() }), None).unwrap_err();
    assert!(error.to_string().contains("/nowhere/at/all"), "{error}");
}

#[rstest]
#[case("https://dev.example:6443", true)]
#[case("https://DEV.example:6443/", true)]
#[case("https://dev.example", false)]
#[case("https://prod.example:443", false)]
#[case("http://dev.example:6443", false)]
fn only_the_expected_server_is_used(#[case] expected: &str, #[case] fits: bool) {
    let fixture = fixture();
    match resolve(&location(fixture.access), Some(expected)) {
        Ok(_) => assert!(fits),
        Err(error @ ConfigError::UnexpectedServer { .. }) => {
            assert!(!fits && !error.to_string().contains("secret"), "{error}");
        }
        Err(error) => panic!("{error}"),
    }
}

#[rstest]
#[case::the_same_server_and_namespace("copy", None)]
#[case::another_server("prod", Some("the API server"))]
fn an_option_that_overrides_helms_default_must_lead_to_the_same_server(
    #[case] context: &str,
    #[case] differs: Option<&str>,
) {
    let fixture = fixture();
    let access = Access { context: Some(ours(context)), ..fixture.access.clone() };
    let location = Location { helm_access: Some(fixture.access), ..location(access) };
    let error = resolve(&location, None).err().map(|error| error.to_string());
    assert_eq!(error.is_some(), differs.is_some(), "{error:?}");
    assert!(error.unwrap_or_default().contains(differs.unwrap_or_default()));
}

#[rstest]
#[case("shop", true)]
#[case("other", false)]
fn a_namespace_in_place_of_helms_default_must_be_that_default(
    #[case] namespace: &str,
    #[case] fits: bool,
) {
    let fixture = fixture();
    let namespace = Some(Sourced::new(namespace.to_owned(), Source::BelayOption("namespace")));
    let location =
        Location { namespace, namespace_must_be_default: true, ..location(fixture.access) };
    assert_eq!(resolve(&location, None).is_ok(), fits);
}

#[test]
fn an_option_overrides_what_the_kubeconfig_says() {
    let fixture = fixture();
    let text = |value: &str| Some(Sourced::new(value.to_owned(), Source::HelmCommandLine));
    let access = Access {
        server: text("10.0.0.1:6443"),
        token: Some(Sourced::new("xyz".to_owned().into(), Source::HelmCommandLine)),
        as_user: text("alice"),
        as_groups: Some(Sourced::new(vec!["dev".to_owned()], Source::HelmCommandLine)),
        tls_server_name: text("kubernetes"),
        insecure_skip_tls_verify: true,
        ..fixture.access
    };
    let destination = resolve(&location(access), None).unwrap();
    assert_eq!(
        destination.server,
        Sourced::new("https://10.0.0.1:6443".to_owned(), Source::HelmCommandLine)
    );
    assert_eq!(destination.config.auth_info.impersonate.as_deref(), Some("alice"));
    assert_eq!(destination.config.auth_info.impersonate_groups, Some(vec!["dev".to_owned()]));
    assert_eq!(destination.config.tls_server_name.as_deref(), Some("kubernetes"));
    assert!(destination.config.accept_invalid_certs);
}

#[test]
fn an_authority_without_a_certificate_is_an_error() {
    let fixture = fixture();
    let path = fixture.access.kubeconfig.as_ref().unwrap().value.clone();
    let ca_file = Some(Sourced::new(path, Source::HelmCommandLine));
    let error = resolve(&location(Access { ca_file, ..fixture.access }), None).unwrap_err();
    assert!(error.to_string().ends_with("expected PEM CERTIFICATE blocks"), "{error}");
}
