use std::{
    io::{Read as _, Write as _},
    path::Path,
    process::Stdio,
};

use rstest::rstest;

use super::*;

#[rstest]
#[case("helm")]
#[case("helm3")]
#[case("helm4")]
#[case("helmv3")]
#[case("helm3.22.0")]
#[case("helm-3")]
#[case("helm_4")]
#[case("helm-v3.22.0")]
#[case("helm-v4.0.0-rc.1")]
#[case("helm-v4.3.1+build5")]
#[case("helm-linux-amd64")]
#[case("helm-v3.22.0-darwin-arm64")]
#[case("helm_linux_x86_64")]
fn a_helm_may_have_a_version_and_a_platform_in_its_name(#[case] name: &str) {
    assert!(name::is_helm(name));
}

#[rstest]
#[case("")]
#[case("Helm")]
#[case("helm-")]
#[case("helmfile")]
#[case("helmsman")]
#[case("helmwave")]
#[case("helmx")]
#[case("helm-diff")]
#[case("helm-docs")]
#[case("helm-2to3")]
#[case("helm-s3")]
#[case("helm-v")]
#[case("helm3x")]
#[case("helm-controller")]
#[case("xhelm")]
#[case("myhelm-3")]
fn other_names_are_not_helm(#[case] name: &str) {
    assert!(!name::is_helm(name));
}

#[rstest]
#[case("/usr/local/bin/helm", "helm")]
#[case("C:\\tools\\helm.exe", "helm")]
#[case("helm4.exe", "helm4")]
#[case("helm", "helm")]
#[case("/", "")]
fn a_base_name_has_neither_folders_nor_exe(#[case] path: &str, #[case] base: &str) {
    assert_eq!(name::base(path), base);
}

fn process(executable: Option<&str>, arguments: &[&str]) -> Process {
    Process {
        parent: None,
        executable: executable.map(Into::into),
        arguments: arguments.iter().map(Into::into).collect(),
        folder: Some("/srv/ci".into()),
    }
}

fn helm(parent: Parent) -> Invocation {
    match parent {
        Parent::Helm(invocation) => invocation,
        other => panic!("{other:?}"),
    }
}

#[rstest]
#[case("tofu plan -out apply", true)]
#[case("terraform -chdir=apply refresh", true)]
#[case("tofu -chdir=prod apply -auto-approve", false)]
#[case("terraform apply saved.plan", false)]
#[case("pulumi up", false)]
fn a_plan_is_recognised_by_the_command_line_of_opentofu(
    #[case] line: &str,
    #[case] expected: bool,
) {
    let lines = ["belay", "terraform-provider-helm_v3.1.2", line, "bash"];
    let read = |id: u32| {
        let words: Vec<_> =
            lines.get(id as usize).ok_or(io::Error::other("refused"))?.split(' ').collect();
        Ok(Process { parent: Some(id + 1), ..process(None, &words) })
    };
    assert_eq!(is_planning_above(0, read), expected);
}

#[test]
fn paths_on_the_command_line_start_at_the_folder_helm_runs_in() {
    let line =
        ["helm", "upgrade", "web", "./c", "--kubeconfig=k/config", "--kube-ca-file", "ca.pem"];
    let invocation = helm(identify(&process(Some("/bin/helm"), &line)));
    assert_eq!(invocation.kube.kubeconfig.as_deref(), Some(Path::new("/srv/ci/k/config")));
    assert_eq!(invocation.kube.kube_ca_file.as_deref(), Some(Path::new("/srv/ci/ca.pem")));
    let line = ["helm", "upgrade", "web", "./c", "--kubeconfig=/etc/kube"];
    let invocation = helm(identify(&process(Some("/bin/helm"), &line)));
    assert_eq!(invocation.kube.kubeconfig.as_deref(), Some(Path::new("/etc/kube")));
    let nowhere = Process { folder: None, ..process(None, &["helm", "upgrade", "--kubeconfig=k"]) };
    let here = std::env::current_dir().unwrap().join("k");
    assert_eq!(helm(identify(&nowhere)).kube.kubeconfig, Some(here));
}

/// Summarizes how a process was identified.
fn kind(parent: &Parent) -> String {
    match parent {
        Parent::Helm(invocation) => format!("helm {:?}", invocation.command),
        Parent::Other { program } => format!("other {program}"),
        Parent::Hidden { reason } => format!("hidden {reason}"),
    }
}

#[rstest]
#[case(Some("/usr/bin/helm"), &["helm", "upgrade", "a", "b"], "helm Upgrade")]
#[case(Some("/usr/bin/helm3"), &["helm", "install", "a", "b"], "helm Install")]
// The executable decides, because a program can set any `argv[0]`.
#[case(Some("/usr/bin/bash"), &["helm", "upgrade", "a", "b"], "other bash")]
#[case(None, &["/opt/helm", "template", "a"], "helm Template")]
#[case(None, &["/opt/helmfile", "apply"], "other helmfile")]
#[case(Some("/usr/bin/helm"), &["helm", "list"], "helm Other(\"list\")")]
#[case(Some("/bin/helm"), &["helm", "diff", "upgrade", "a", "b"], "other helm (a plugin's command)")]
#[case(Some("/bin/helm"), &["helm", "-n", "x", "secrets", "upgrade"], "other helm (a plugin's command)")]
#[case(Some("/bin/helm"), &["helm"], "other helm (a plugin's command)")]
#[case(Some("/usr/bin/make"), &["make", "TOKEN=hunter2"], "other make")]
#[case(None, &[], "hidden neither its executable nor its name is visible")]
#[case(Some("/bin/helm"), &[], "hidden the arguments of helm are not visible")]
#[case(None, &[""], "hidden neither its executable nor its name is visible")]
fn a_process_is_a_helm_by_its_executable_and_its_command(
    #[case] executable: Option<&str>,
    #[case] arguments: &[&str],
    #[case] expected: &str,
) {
    assert_eq!(kind(&identify(&process(executable, arguments))), expected);
}

#[test]
fn nothing_of_another_programs_arguments_is_kept() {
    let line = ["bash", "-c", "deploy --kube-token hunter2"];
    let parent = identify(&process(Some("/bin/bash"), &line));
    assert_eq!(parent, Parent::Other { program: "bash".to_owned() });
    let plugin = identify(&process(None, &["helm", "--no-such-flag", "x", "hunter2"]));
    assert!(!format!("{plugin:?}").contains("hunter2"));
}

/// The first entry is the parent. `?` is a process that cannot be read.
#[rstest]
#[case::direct(&["helm upgrade a c"], "a")]
#[case::a_pipe(&["sh", "sh", "helm upgrade a c --post-renderer x"], "a behind a script")]
#[case::the_nearest(
    &["sh", "helm template a c --post-renderer=x", "sh", "helm upgrade b c --post-renderer x"],
    "a behind a script"
)]
#[case::past_a_plugin(&["helm sign", "helm install a c --post-renderer x"], "a behind a script")]
#[case::a_getter(&["sh", "helm install a s3://c"], "other sh")]
#[case::no_helm(&["skaffold", "bash"], "other skaffold")]
#[case::unreadable_above(&["sh", "?", "helm upgrade a c --post-renderer x"], "other sh")]
#[case::unreadable(&["?", "helm upgrade a c --post-renderer x"], "hidden refused")]
fn the_nearest_helm_that_runs_a_post_renderer_counts(
    #[case] lines: &[&str],
    #[case] expected: &str,
) {
    let parent = search(0, |id| {
        let line = lines
            .get(id as usize)
            .filter(|line| **line != "?")
            .ok_or(io::Error::other("refused"))?;
        Ok(Process { parent: Some(id + 1), ..process(None, &line.split(' ').collect::<Vec<_>>()) })
    });
    let release = parent.helm().map(|helm| {
        helm.release.clone().unwrap() + if helm.is_behind_script { " behind a script" } else { "" }
    });
    assert_eq!(release.unwrap_or_else(|| kind(&parent)), expected);
}

#[test]
fn a_loop_of_process_ids_ends_the_search() {
    let parent = search(7, |_| Ok(Process { parent: Some(7), ..process(None, &["sh"]) }));
    assert_eq!(kind(&parent), "other sh");
}

#[cfg(unix)]
#[test]
fn an_argument_that_is_not_text_is_a_problem_but_the_rest_is_read() {
    let mut odd = process(None, &["helm", "upgrade", "web", "./c", "-n", "shop", "--set"]);
    odd.arguments.push(std::os::unix::ffi::OsStringExt::from_vec(b"a=\xff".to_vec()));
    let invocation = helm(identify(&odd));
    assert_eq!(invocation.problem, Some(ParseProblem::Encoding));
    assert_eq!(invocation.kube.namespace.as_deref(), Some("shop"));
    assert_eq!(invocation.release.as_deref(), Some("web"));
}

#[cfg(target_os = "linux")]
#[rstest]
#[case(procfs::read_process, &["-", "", "é", "a\nb 'c'", ""])]
#[case(portable::read_process, &["-", "é", "a\nb 'c'"])]
fn a_running_process_is_read_exactly(
    #[case] read: fn(u32) -> io::Result<Process>,
    #[case] arguments: &[&str],
) {
    let folder = std::fs::canonicalize(std::env::temp_dir()).unwrap();
    let mut child = std::process::Command::new("cat")
        .args(arguments)
        .current_dir(&folder)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut input = child.stdin.take().unwrap();
    let mut output = child.stdout.take().unwrap();

    // Wait until the child runs. Before that, it still has this process's command line.
    input.write_all(b"x").unwrap();
    output.read_exact(&mut [0]).unwrap();
    let seen = read(child.id());
    drop(input);
    child.wait().unwrap();

    let seen = seen.unwrap();
    assert_eq!(seen.arguments[1..], *arguments);
    assert_eq!((seen.parent, seen.folder), (Some(std::process::id()), Some(folder)));
    assert!(seen.executable.unwrap().is_file());
    // Larger than any Linux process ID.
    assert!(read(1 << 30).unwrap_err().to_string().contains("could not be read"));
}

#[test]
fn arguments_that_run_into_the_environment_are_noticed() {
    let path = format!("PATH={}", std::env::var("PATH").unwrap());
    for (last, expected) in [(&*path, true), ("PATH=other", false), ("=", false), ("./c", false)] {
        assert_eq!(portable::ends_in_a_variable(&["helm".into(), last.into()]), expected);
    }
}
