use std::path::Path;

use rstest::rstest;

use super::*;
use crate::helm::KubeFlags;

fn parse_all(args: &[&str]) -> Invocation {
    parse(&args.iter().map(|arg| (*arg).to_owned()).collect::<Vec<_>>())
}

/// Parses space-separated arguments.
fn line(text: &str) -> Invocation {
    parse_all(&text.split(' ').collect::<Vec<_>>())
}

#[test]
fn a_plain_upgrade_sets_only_the_release_and_the_post_renderer() {
    let expected = Invocation {
        release: Some("web".to_owned()),
        command: Command::Upgrade,
        post_renderer: Some("belay".to_owned()),
        ..Invocation::default()
    };
    assert_eq!(line("upgrade web ./chart --post-renderer belay"), expected);
}

#[test]
fn every_flag_sets_its_own_field() {
    let invocation = line(
        "upgrade web ./chart --namespace shop --kube-context prod --kubeconfig ./k \
         --kube-apiserver https://prod:6443 --kube-token hunter2 --kube-ca-file ca.pem \
         --kube-as-user deployer --kube-as-group ops --kube-tls-server-name kube.example.com \
         --kube-insecure-skip-tls-verify --server-side false --dry-run=server --install \
         --force-replace --force-conflicts --take-ownership --rollback-on-failure --reuse-values \
         --create-namespace --post-renderer belay --timeout 10m0s --wait",
    );
    let expected = Invocation {
        has_output_dir: false,
        command: Command::Upgrade,
        problem: None,
        release: Some("web".to_owned()),
        kube: KubeFlags {
            namespace: Some("shop".to_owned()),
            kube_context: Some("prod".to_owned()),
            kubeconfig: Some("./k".into()),
            kube_apiserver: Some("https://prod:6443".to_owned()),
            kube_token: Some("hunter2".to_owned().into()),
            kube_ca_file: Some("ca.pem".into()),
            kube_as_user: Some("deployer".to_owned()),
            kube_as_group: vec!["ops".to_owned()],
            kube_tls_server_name: Some("kube.example.com".to_owned()),
            kube_insecure_skip_tls_verify: true,
        },
        given_flags: vec![
            "namespace",
            "kube-context",
            "kubeconfig",
            "kube-apiserver",
            "kube-token",
            "kube-ca-file",
            "kube-as-user",
            "kube-as-group",
            "kube-tls-server-name",
            "kube-insecure-skip-tls-verify",
        ],
        accidental_flags: vec![],
        server_side: Some(ServerSide::False),
        dry_run: Some(DryRun::Server),
        force_replace: true,
        force_conflicts: true,
        take_ownership: true,
        is_upgrade: false,
        rollback_on_failure: true,
        waits: true,
        post_renderer: Some("belay".to_owned()),
        no_hooks: false,
        timeout: Some(belay_api::Duration::from_secs(600)),
        is_behind_script: false,
        process_id: None,
        executable: None,
    };
    assert_eq!(invocation, expected);
}

#[rstest]
#[case("upgrade web ./c", Command::Upgrade)]
#[case("install web ./c", Command::Install)]
#[case("template web ./c", Command::Template)]
#[case("-n shop upgrade web ./c", Command::Upgrade)]
#[case("--debug upgrade web ./c", Command::Upgrade)]
#[case("-v 4 upgrade web ./c", Command::Upgrade)]
// Helm assumes that the word after an unknown flag is its value.
#[case("-f values.yaml upgrade web ./c", Command::Upgrade)]
#[case("--post-renderer-args template upgrade web ./c", Command::Upgrade)]
#[case("--version", Command::PluginOrNone)]
#[case("-- upgrade web ./c", Command::PluginOrNone)]
#[case("- upgrade web ./c", Command::Upgrade)]
#[case("diff upgrade web ./c", Command::PluginOrNone)]
#[case("list", Command::Other("list".to_owned()))]
#[case("hist web", Command::Other("hist".to_owned()))]
#[case("version", Command::Other("version".to_owned()))]
#[case("up web ./c", Command::PluginOrNone)]
#[case("UPGRADE web ./c", Command::PluginOrNone)]
fn the_command_is_the_first_word_that_does_not_belong_to_a_flag(
    #[case] args: &str,
    #[case] command: Command,
) {
    assert_eq!(line(args).command, command);
}

#[rstest]
#[case("upgrade web ./c -n shop", Some("shop"))]
#[case("upgrade web ./c -nshop", Some("shop"))]
#[case("upgrade web ./c -n=shop", Some("shop"))]
#[case("upgrade web ./c --namespace=shop", Some("shop"))]
#[case("upgrade web ./c --namespace shop", Some("shop"))]
#[case("-n shop upgrade web ./c", Some("shop"))]
#[case("upgrade -n shop web ./c", Some("shop"))]
#[case("upgrade web -n shop ./c", Some("shop"))]
#[case("upgrade -in shop web ./c", Some("shop"))]
#[case("upgrade -inshop web ./c", Some("shop"))]
#[case("upgrade -in=shop web ./c", Some("shop"))]
#[case("upgrade web ./c -n one --namespace two -n three", Some("three"))]
#[case("upgrade web ./c -n -x", Some("-x"))]
#[case("upgrade web ./c -n --", Some("--"))]
#[case("upgrade web ./c --namespace=a=b", Some("a=b"))]
// A quirk of pflag.
#[case("upgrade web ./c -n=", Some("="))]
#[case("upgrade web ./c -n= -n=", Some("="))]
#[case("upgrade web ./c --namespace=", None)]
#[case("upgrade web ./c -n shop --namespace=", None)]
#[case("upgrade web ./c", None)]
#[case("upgrade web ./c --names=shop", None)]
#[case("upgrade web ./c --values -nothing -n shop", Some("shop"))]
#[case("upgrade web ./c -test.n=x", None)]
fn a_value_is_found_in_every_spelling(#[case] args: &str, #[case] namespace: Option<&str>) {
    let invocation = line(args);
    assert_eq!(invocation.kube.namespace.as_deref(), namespace);
    assert_eq!(invocation.release.as_deref(), Some("web"));
}

#[test]
fn an_empty_value_is_none_but_was_given() {
    let args = ["upgrade", "web", "./c", "-n", "", "--kube-context=", "--kube-token", ""];
    let invocation = parse_all(&args);
    assert_eq!((invocation.kube.namespace, invocation.kube.kube_context), (None, None));
    assert_eq!(invocation.kube.kube_token, None);
    assert_eq!(invocation.given_flags, ["namespace", "kube-context", "kube-token"]);
    assert_eq!(invocation.release.as_deref(), Some("web"));
    assert!(invocation.problem.is_none());
}

#[rstest]
#[case("upgrade web ./c", Some("web"))]
#[case("upgrade ./c", None)]
#[case("upgrade", None)]
#[case("upgrade web ./c extra", None)]
#[case("upgrade upgrade ./c", Some("upgrade"))]
#[case("upgrade --dry-run web ./c", Some("web"))]
#[case("upgrade --wait web ./c", Some("web"))]
#[case("upgrade --atomic web ./c", Some("web"))]
#[case("upgrade --server-side true web ./c", Some("web"))]
#[case("install --server-side web ./c", Some("web"))]
#[case("upgrade -- web ./c", Some("web"))]
#[case("upgrade web -- ./c", Some("web"))]
#[case("upgrade web -- -n", Some("web"))]
#[case("upgrade - ./c", Some("-"))]
#[case("upgrade web ./c --post-renderer-args x --post-renderer-args=y", Some("web"))]
#[case("upgrade --history-max 3 web ./c", Some("web"))]
fn the_release_is_the_first_of_two_names(#[case] args: &str, #[case] release: Option<&str>) {
    let invocation = line(args);
    assert_eq!(invocation.release.as_deref(), release);
    assert_eq!(invocation.problem.is_none(), release.is_some());
}

#[rstest]
#[case("install web ./c", Some("web"), true)]
#[case("install ./c --generate-name", None, true)]
#[case("install -g ./c", None, true)]
#[case("install ./c --name-template x-{{.}}", None, true)]
#[case("install web ./c --generate-name", None, false)]
#[case("install web ./c --name-template=x", None, false)]
#[case("install web ./c --generate-name=false --name-template=", Some("web"), true)]
#[case("install ./c", None, false)]
#[case("template ./c", None, true)]
#[case("template web ./c", Some("web"), true)]
#[case("template", None, false)]
#[case("template a b c", None, false)]
#[case("upgrade web ./c --generate-name", None, false)]
fn a_generated_release_name_is_unknown(
    #[case] args: &str,
    #[case] release: Option<&str>,
    #[case] certain: bool,
) {
    let invocation = line(args);
    assert_eq!(invocation.release.as_deref(), release);
    assert_eq!(invocation.problem.is_none(), certain);
}

#[rstest]
#[case("upgrade web ./c --new", ParseProblem::UnknownFlag { argument: 4 })]
#[case("upgrade --new web ./c", ParseProblem::UnknownFlag { argument: 2 })]
#[case("-n shop upgrade web ./c -X", ParseProblem::UnknownFlag { argument: 6 })]
#[case("upgrade web ./c -iX", ParseProblem::UnknownFlag { argument: 4 })]
#[case("upgrade web ./c -Xn shop", ParseProblem::UnknownFlag { argument: 4 })]
// Another command's flag, an abbreviation, a missing dash, and the wrong case.
#[case("template web ./c --install", ParseProblem::UnknownFlag { argument: 4 })]
#[case("upgrade web ./c --namesp shop", ParseProblem::UnknownFlag { argument: 4 })]
#[case("upgrade web ./c -wait", ParseProblem::UnknownFlag { argument: 4 })]
#[case("upgrade web ./c --Wait", ParseProblem::UnknownFlag { argument: 4 })]
#[case("upgrade web ./c --kube-context", ParseProblem::MissingValue { flag: "kube-context" })]
#[case("upgrade web ./c -n", ParseProblem::MissingValue { flag: "namespace" })]
#[case("upgrade web ./c --=x", ParseProblem::Syntax { argument: 4 })]
#[case("upgrade web ./c ---x", ParseProblem::Syntax { argument: 4 })]
#[case("upgrade web", ParseProblem::Names { count: 1 })]
fn an_argument_that_is_not_understood_leaves_the_release_unknown(
    #[case] args: &str,
    #[case] problem: ParseProblem,
) {
    let invocation = line(args);
    assert_eq!(invocation.problem, Some(problem));
    assert_eq!(invocation.release, None);
}

#[rstest]
#[case("upgrade --new web ./c -n shop --kube-context=prod")]
#[case("upgrade -n shop web ./c --new --kube-context prod")]
#[case("upgrade web ./c -X --kube-context=prod -n shop")]
fn flags_beside_an_unknown_one_still_count(#[case] args: &str) {
    let invocation = line(args);
    assert!(invocation.problem.is_some());
    assert_eq!(invocation.kube.namespace.as_deref(), Some("shop"));
    assert_eq!(invocation.kube.kube_context.as_deref(), Some("prod"));
}

#[test]
fn an_unknown_flag_that_holds_its_value_hides_nothing() {
    let invocation = line("upgrade web ./c --new=x -X=y -n shop");
    assert!(invocation.problem.is_none());
    assert_eq!(invocation.release.as_deref(), Some("web"));
    assert_eq!(invocation.kube.namespace.as_deref(), Some("shop"));
}

#[rstest]
#[case("upgrade web ./c --force=maybe", "force")]
#[case("upgrade web ./c --kube-insecure-skip-tls-verify=", "kube-insecure-skip-tls-verify")]
#[case("upgrade web ./c --server-side=1", "server-side")]
#[case("upgrade web ./c --server-side=True", "server-side")]
#[case("upgrade web ./c --server-side=", "server-side")]
#[case("install web ./c --server-side=auto", "server-side")]
#[case("upgrade web ./c --dry-run=yes", "dry-run")]
#[case("template web ./c --dry-run=0", "dry-run")]
#[case("upgrade web ./c --burst-limit=x", "burst-limit")]
fn an_invalid_value_is_a_problem_but_leaves_the_release_known(
    #[case] args: &str,
    #[case] flag: &'static str,
) {
    let invocation = line(args);
    assert_eq!(invocation.problem, Some(ParseProblem::Value { flag }));
    assert_eq!((invocation.server_side, invocation.dry_run), (None, None));
    assert!(!invocation.force_replace);
    assert_eq!(invocation.release.as_deref(), Some("web"));
}

#[rstest]
#[case("upgrade web ./c", None)]
#[case("upgrade web ./c --server-side true", Some(ServerSide::True))]
#[case("upgrade web ./c --server-side=false", Some(ServerSide::False))]
#[case("upgrade web ./c --server-side=auto", Some(ServerSide::Auto))]
#[case("upgrade web ./c --server-side=bad --server-side=auto", Some(ServerSide::Auto))]
#[case("install web ./c --server-side", Some(ServerSide::True))]
#[case("install web ./c --server-side=0", Some(ServerSide::False))]
#[case("install web ./c --server-side=T", Some(ServerSide::True))]
#[case("template web ./c --server-side=false", Some(ServerSide::False))]
fn server_side_is_a_switch_except_in_an_upgrade(
    #[case] args: &str,
    #[case] expected: Option<ServerSide>,
) {
    let invocation = line(args);
    assert_eq!(invocation.server_side, expected);
    assert!(invocation.problem.is_none());
}

#[rstest]
#[case("upgrade web ./c", None)]
#[case("upgrade web ./c --dry-run", Some(DryRun::Client))]
#[case("upgrade web ./c --dry-run=", Some(DryRun::None))]
#[case("upgrade web ./c --dry-run=true", Some(DryRun::Client))]
#[case("upgrade web ./c --dry-run=client", Some(DryRun::Client))]
#[case("upgrade web ./c --dry-run=unset", Some(DryRun::Client))]
#[case("upgrade web ./c --dry-run=server", Some(DryRun::Server))]
#[case("upgrade web ./c --dry-run=none", Some(DryRun::None))]
#[case("upgrade web ./c --dry-run=false", Some(DryRun::None))]
#[case("upgrade web ./c --dry-run=F", Some(DryRun::None))]
#[case("install web ./c --dry-run=1", Some(DryRun::Client))]
#[case("install web ./c --dry-run=server --dry-run=none", Some(DryRun::None))]
#[case("template web ./c", None)]
#[case("template web ./c --dry-run", Some(DryRun::Client))]
#[case("template web ./c --dry-run=", Some(DryRun::Client))]
#[case("template web ./c --dry-run=server", Some(DryRun::Server))]
#[case("template web ./c --dry-run=none", Some(DryRun::Server))]
#[case("template web ./c --dry-run=false", Some(DryRun::Server))]
#[case("template web ./c --validate", Some(DryRun::Server))]
#[case("template web ./c --validate=false", None)]
fn a_dry_run_is_what_helm_makes_of_its_value(#[case] args: &str, #[case] expected: Option<DryRun>) {
    let invocation = line(args);
    assert_eq!(invocation.dry_run, expected);
    assert!(invocation.problem.is_none());
}

#[rstest]
#[case("--force", true)]
#[case("--force-replace", true)]
#[case("--force --force-replace=false", false)]
#[case("--force=false --force-replace", true)]
#[case("--force=0", false)]
fn the_old_and_the_new_name_of_a_switch_set_the_same_field(
    #[case] args: &str,
    #[case] expected: bool,
) {
    assert_eq!(line(&format!("upgrade web ./c {args}")).force_replace, expected);
    let atomic = args.replace("force-replace", "rollback-on-failure").replace("force", "atomic");
    assert_eq!(line(&format!("install web ./c {atomic}")).rollback_on_failure, expected);
}

#[test]
fn groups_add_up_and_each_is_kept_once() {
    let invocation = line("upgrade web ./c --kube-as-group ops --kube-as-group=dev,x");
    assert_eq!(invocation.kube.kube_as_group, ["ops", "dev,x"]);
}

#[rstest]
// Helm's first pass consumes arguments that were meant for the post-renderer.
#[case("--post-renderer-args -n --post-renderer-args shop", Some("--post-renderer-args"))]
#[case("--post-renderer-args --namespace=shop", Some("shop"))]
#[case("--description -note", Some("ote"))]
#[case("--set -n=foo", Some("foo"))]
#[case("-fnope.yaml", Some("ope.yaml"))]
#[case("-ojson --dry-run", Some("--dry-run"))]
#[case("-fvalues.yaml", None)]
#[case("--post-renderer-args=-n --post-renderer-args=shop", None)]
#[case("--description x-n", None)]
fn helm_takes_its_own_flags_out_of_other_arguments(
    #[case] args: &str,
    #[case] namespace: Option<&str>,
) {
    let invocation = line(&format!("upgrade web ./c {args}"));
    assert_eq!(invocation.kube.namespace.as_deref(), namespace);
    assert_eq!(invocation.accidental_flags == ["namespace"], namespace.is_some());
    assert_eq!(invocation.given_flags, invocation.accidental_flags);
    assert_eq!(invocation.release.as_deref(), Some("web"));
    assert!(invocation.problem.is_none());
}

#[test]
fn a_real_flag_wins_over_one_found_inside_another_argument() {
    let invocation = line("upgrade web ./c -n shop --description -note");
    assert_eq!(invocation.kube.namespace.as_deref(), Some("shop"));
    assert_eq!(invocation.accidental_flags, [""; 0]);
}

#[test]
fn helms_first_pass_ends_at_its_first_error() {
    // `-v` rejects a value that is not a number. That ends the first pass, so only the last one
    // sees the rest.
    let invocation = line("upgrade web ./c -fvalues.yaml --description -note");
    assert_eq!(invocation.kube.namespace, None);
    let invocation = line("upgrade web ./c -h --description -note");
    assert_eq!(invocation.kube.namespace, None);
}

#[test]
fn global_flags_are_read_even_for_a_command_that_renders_nothing() {
    let invocation = line("get manifest web -n shop --kube-context=prod -o yaml");
    assert_eq!(invocation.kube.namespace.as_deref(), Some("shop"));
    assert_eq!(invocation.kube.kube_context.as_deref(), Some("prod"));
    assert_eq!(invocation.problem, Some(ParseProblem::Command));
    assert_eq!(invocation.release, None);
}

#[test]
fn relative_paths_become_absolute() {
    let invocation = line("upgrade web ./c --kubeconfig ../k --kube-ca-file /etc/ca.pem");
    let invocation = invocation.resolve(Path::new("/srv/ci"));
    assert_eq!(invocation.kube.kubeconfig.as_deref(), Some(Path::new("/srv/ci/../k")));
    assert_eq!(invocation.kube.kube_ca_file.as_deref(), Some(Path::new("/etc/ca.pem")));
}

#[test]
fn a_token_is_never_printed() {
    let token = "eyJhbGciOi.hunter2.c2ln";
    for args in [
        format!("upgrade web ./c --kube-token {token}"),
        format!("upgrade web ./c --kube-token={token}"),
        format!("upgrade web ./c --new-token {token}"),
        format!("upgrade web ./c --new-token={token} --password {token}"),
        format!("upgrade web ./c -{token}"),
        format!("upgrade web ./c --{token}"),
        format!("upgrade web ./c {token}"),
        format!("--new-token x {token}"),
    ] {
        let invocation = line(&args);
        let printed = format!("{invocation:?} {invocation:#?}");
        let problem = invocation.problem.map(|problem| problem.to_string()).unwrap_or_default();
        for part in token.split('.') {
            assert!(!printed.contains(part) && !problem.contains(part), "{printed}{problem}");
        }
    }
    let kept = line(&format!("upgrade web ./c --kube-token={token}")).kube.kube_token.unwrap();
    assert_eq!(kept.expose(), token);
}

#[rstest]
#[case(ParseProblem::UnknownFlag { argument: 4 }, "argument 4 is a flag that is not known here")]
#[case(ParseProblem::MissingValue { flag: "namespace" }, "--namespace lacks its value")]
#[case(ParseProblem::Syntax { argument: 4 }, "argument 4 is not a flag")]
#[case(ParseProblem::Value { flag: "force" }, "--force has a value that Helm would refuse")]
#[case(ParseProblem::Names { count: 3 }, "3 of the arguments are neither flags nor values of flags")]
#[case(ParseProblem::NamedTwice, "the release has a name, but a flag asks to generate one")]
#[case(ParseProblem::Encoding, "an argument is not UTF-8 text")]
#[case(ParseProblem::Command, "its command runs no post-renderer")]
fn a_problem_reads_as_part_of_a_sentence(#[case] problem: ParseProblem, #[case] expected: &str) {
    assert_eq!(problem.to_string(), expected);
}
