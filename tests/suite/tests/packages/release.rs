//! A release to servers on this machine, and a new user who has nothing but its notes.

use std::{fs, os::unix::fs::symlink, path::Path};

use anyhow::{Context as _, Result, bail, ensure};
use belay_dist::{Platform, TAG, VERSION};
use belay_suite::{guide::workflow, helms::Major, operator::World};
use belay_testkit::{
    cluster::{Options, PrivateCluster},
    operator::ChartNode,
    scripted::Scripted,
};
use http::{Response, StatusCode};
use rstest::rstest;
use tempfile::TempDir;
use tokio::process::Command;

use crate::{
    container::Container,
    home::Home,
    packed::{ok, packer_for, released_programs},
};

/// The name of a GitHub owner may have capitals, but the name of an image may not.
const REPOSITORY: &str = "Acme/belay";

/// A `gh release create` that copies the notes and the files into the folder `$RELEASE`.
const GH: &str = r#"gh() {
    shift 3
    while [ $# -gt 0 ]; do
        case $1 in
            --verify-tag) ;;
            --notes-file) shift; cp "$1" "$RELEASE/notes" ;;
            *) cp "$1" "$RELEASE" ;;
        esac
        shift
    done
}"#;

/// The files of a release on a web server, with its image and charts in the shared registry.
struct Release {
    notes: String,
    files: TempDir,
    server: Scripted,
}

impl Release {
    /// Does what the last two steps of the release workflow do. `name` keeps the tests' images
    /// apart.
    async fn publish(programs: &Path, name: &str) -> Result<Self> {
        let files = tempfile::tempdir()?;
        let server = serve(files.path()).await?;
        let url = format!("http://{}/{REPOSITORY}", server.address);
        let registry = World::shared().await?.registry.host();
        let image = format!("{registry}/{name}/{REPOSITORY}/belay-operator");

        let workflow = workflow::read(".github/workflows/release.yaml")?;
        let steps = workflow["jobs"]["release"]["steps"].as_array().context("no steps")?;
        let commands: Vec<_> = steps.iter().filter_map(|step| step["run"].as_str()).collect();
        let [.., pack, publish] = commands[..] else { bail!("too few steps") };
        ensure!(pack.contains(" --for-release"), "{pack}");

        let out = tempfile::tempdir()?;
        ok(packer_for(&url, programs, out.path(), &image)?.arg("--for-release")).await?;
        let mut shell = Command::new("bash");
        shell.current_dir(&out).env("RELEASE", files.path()).env("GITHUB_REF_NAME", TAG);
        ok(shell.args(["-ec", &format!("{GH}\n{publish}")])).await?;

        Ok(Self { notes: fs::read_to_string(files.path().join("notes"))?, files, server })
    }

    /// The first block of code after a heading of the notes.
    fn block(&self, heading: &str) -> Result<&str> {
        let section = self.notes.split_once(&format!("# {heading}\n"));
        let (_, section) = section.with_context(|| format!("no {heading} in {}", self.notes))?;
        let block = section.split("```").nth(1).and_then(|block| block.split_once('\n'));
        Ok(block.with_context(|| format!("{heading} has no block"))?.1)
    }

    fn commands_for_the_tools(&self) -> Result<&str> {
        self.block(&format!("Linux on {}", Platform::here()?.arch))
    }
}

/// Serves a folder at the address that GitHub gives to a release's files.
async fn serve(folder: &Path) -> Result<Scripted> {
    let folder = folder.to_owned();
    let downloads = format!("/{REPOSITORY}/releases/download/{TAG}/");
    let server = Scripted::start(None, move |seen| {
        let name = seen.path.strip_prefix(&downloads);
        let file = name.and_then(|name| fs::read(folder.join(name)).ok());
        let status = if file.is_some() { StatusCode::OK } else { StatusCode::NOT_FOUND };
        Response::builder().status(status).body(reqwest::Body::from(file.unwrap_or_default()))
    });
    Ok(server.await?)
}

/// A new user, for whom any use of Cargo fails.
fn without_cargo(home: Home<'_>) -> Result<Home<'_>> {
    symlink("/bin/false", home.tools().join("cargo"))?;
    Ok(home)
}

#[rstest]
#[tokio::test]
async fn the_notes_of_a_release_install_it_without_cargo(
    #[values(Major::Three, Major::Four)] major: Major,
) -> Result<()> {
    let release = Release::publish(&released_programs()?, &format!("{major:?}")).await?;
    // The chart brings the CRDs, so it needs a cluster without them.
    let private = PrivateCluster::start(Options::default()).await?;
    let node = ChartNode::start(private.cluster)?;
    let home = without_cargo(Home::new(private.cluster, major)?)?;

    home.run(home.path(), release.commands_for_the_tools()?).await?;
    let install = release.block("Install the operator")?;
    home.run(home.path(), install).await.with_context(|| node.trouble())?;

    let versions = home.run(home.path(), "belay --version; kubectl release version").await?;
    let versions = versions.split_whitespace().collect::<Vec<_>>().join(" ");
    for line in [format!("belay {VERSION}"), format!("Plugin: {TAG}"), format!("Operator: {TAG}")] {
        ensure!(versions.contains(&line), "{versions}");
    }
    home.both_programs_work().await?;

    // The test's node starts the operator without an image, so the pod's image is pulled here.
    let pod = "kubectl get pods -n belay-system -o jsonpath='{.items[0]}'";
    let pod = serde_json::from_str(&home.run(home.path(), pod).await?)?;
    let operator = Container::pull(pod).await?;
    let program = operator.path("/usr/local/bin/belay-operator");
    let said = ok(Command::new(program).arg("--version")).await?;
    ensure!(said.contains(VERSION), "{said}");

    // The address for an older Helm has the same chart, and the library chart is beside it.
    let address = release.notes.split('`').find(|text| text.starts_with("CHART=http"));
    let address = address.context("the notes have no address for an older Helm")?;
    let dependencies = release.block("The library chart")?;
    let chart = format!("apiVersion: v2\nname: web\nversion: 1.0.0\n{dependencies}");
    fs::create_dir(home.path().join("web"))?;
    fs::write(home.path().join("web/Chart.yaml"), chart)?;
    let commands = format!(
        r#"{address}; helm pull "$CHART" --destination web
           helm dependency update web --plain-http"#
    );
    home.run(home.path(), &commands).await?;
    for (folder, name) in [("web", "belay"), ("web/charts", "belay-image")] {
        let name = format!("{name}-{VERSION}.tgz");
        let pulled = fs::read(home.path().join(folder).join(&name))?;
        ensure!(pulled == fs::read(release.files.path().join(&name))?, "{name} differs");
    }
    Ok(())
}

#[tokio::test]
async fn the_notes_give_a_job_the_tools_and_nobody_gets_a_replaced_archive() -> Result<()> {
    let release = Release::publish(&released_programs()?, "job").await?;
    let cluster = World::shared().await?.cluster;
    let home = without_cargo(Home::new(cluster, Major::Four)?)?;

    let steps = serde_yaml::from_str(release.block("In GitHub Actions")?)?;
    let script = workflow::script_of_steps(&steps)? + "helm plugin list; kubectl release --version";
    fs::write(home.path().join("job"), script)?;
    let job = format!(
        "touch env path; RUNNER_TEMP=$PWD GITHUB_ENV=$PWD/env GITHUB_PATH=$PWD/path \
         GITHUB_SERVER_URL=http://{} bash job",
        release.server.address
    );
    let said = home.run(home.path(), &job).await?;
    ensure!(said.contains("postrenderer") && said.contains("kubectl-release "), "{said}");

    let archive = |name| anyhow::Ok(release.files.path().join(Platform::here()?.archive(name)));
    let mut replaced = fs::read(archive("belay")?)?;
    replaced.push(0);
    fs::write(archive("belay")?, replaced)?;
    for (commands, refusal) in
        [(job.as_str(), "so it was not unpacked"), (release.commands_for_the_tools()?, "FAILED")]
    {
        let error = home.run(home.path(), commands).await.err().context("it was installed")?;
        ensure!(error.to_string().contains(refusal), "{error}");
    }
    ensure!(!home.path().join(".local/bin").exists());
    Ok(())
}
