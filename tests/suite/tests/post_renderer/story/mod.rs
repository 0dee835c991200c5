//! Plays a list of steps with a real Helm, and checks the live fields after each.

mod images;
mod look;

use std::fs;

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_suite::programs::beside_test;
use belay_testkit::tool::Finished;
use tokio::process::Command;

use self::images::Images;
pub(crate) use self::look::Place;
use crate::{
    release::{HOOK, Mode, Release, alerts},
    runs,
};
use Step::{
    Apply, Client, Conflicts, Doctor, DoctorPasses, Driver, Earlier, Fails, Helm, Hooked, In,
    Kubectl, Live, Name, Owners, Paste, Plain, Prints, Refuses, Restore, Says, Server, Silent,
    Upgrade, Warns, Without,
};

pub(crate) const DEFAULT: &str = "--post-renderer belay";
pub(crate) const ALL: &str = "--post-renderer belay --post-renderer-args=--fields=all";

/// A template in which `VALUE` changes, and the `kubectl get` that shows the live fields.
pub(crate) type Chart = (&'static str, &'static str);

#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    /// Installs or upgrades with this value and these flags, and expects these live fields.
    Upgrade(&'static str, &'static str, &'static str),
    /// Like `Upgrade`, but server-side apply conflicts first and needs `--force-conflicts`.
    Conflicts(&'static str, &'static str, &'static str),
    /// An upgrade without `belay`, which may fail.
    Plain(&'static str),
    /// An upgrade with this value and these flags, which is not forced and fails with these words.
    Refuses(&'static str, &'static str, &'static str),
    /// These managers own the image of the container `app` in this Deployment.
    Owners(&'static str, &'static str),
    /// An upgrade with `belay` whose comments this `sed` script changes.
    Earlier(&'static str, &'static str),
    /// Runs `kubectl` with these words.
    Kubectl(&'static str),
    /// The operator applies images to this Deployment. Each is `CONTAINER=IMAGE`.
    Apply(&'static str, &'static [&'static str]),
    /// The last report has these words.
    Says(&'static str),
    /// Helm has not stored these words.
    Without(&'static str),
    /// `doctor` says these words, and its one command leads to these live fields.
    Doctor(&'static str, &'static str),
    /// `doctor` says these words, and has no warning and no command.
    DoctorPasses(&'static str),
    /// Later steps use this storage driver of Helm.
    Driver(&'static str),
    /// Like `Upgrade`, with a pre-upgrade hook that runs this `kubectl`.
    Hooked(&'static str, &'static str, &'static str, &'static str),
    /// Like `Upgrade`, but Helm fails. Server-side apply is forced.
    Fails(&'static str, &'static str, &'static str),
    /// `helm VERB`, with these words after the release's name.
    Helm(&'static str, &'static str),
    /// The live fields have this value.
    Live(&'static str),
    /// Exactly one of the lines that `belay` wrote to the last Helm's standard error has these
    /// words.
    Warns(&'static str),
    /// Pastes the command that starts with these words, from those lines, into a shell.
    Paste(&'static str),
    /// `belay` wrote nothing to the last Helm's standard error.
    Silent,
    /// Whether the last Helm's standard output has these words.
    Prints(&'static str, bool),
    /// Later steps are about the release with this name.
    Name(&'static str),
    /// Deletes this object, and creates it again as a backup tool does.
    Restore(&'static str),
    /// Steps only for server-side apply.
    Server(&'static [Self]),
    /// Steps only for client-side apply.
    Client(&'static [Self]),
    /// Steps only for these modes.
    In(&'static [Mode], &'static [Self]),

    /// Later steps use this folder of `tests/suite/charts` in place of `matrix`, with these flags.
    /// `OTHER` stands for a second namespace.
    Use(&'static str, &'static str),
    /// Later steps also check this container.
    Watch(Place),
    /// `helm` with `belay` and that chart: the verb and its flags. The checks below follow it.
    Run(&'static str),
    /// Like `Run`, but without `belay`.
    Forget(&'static str),
    /// The next run uses the Helm and the flags of another mode.
    Like(Mode),
    /// The operator applies this tag, with force.
    Operator(Place, &'static str),
    /// Like `Operator` for `web`, but without force.
    Unforced(&'static str),
    /// An autoscaler sets the replicas of `web`.
    Scale(u8),
    /// A paused ScaledObject with this `scaleTargetRef` appears. KEDA would keep no HPA for it.
    PausedScaler(&'static str),

    /// The run or the apply failed with these words. Without this check, it must succeed.
    Refused(&'static str),
    /// What `belay` decided. Without this check for `web`, `belay` must not have run.
    Decides(Place, &'static str),
    /// The state of a container.
    Image(Place, &'static str),
    /// Helm's newest record, such as `2 failed`. After a success it is the next one, `deployed`.
    Record(&'static str),
    /// The image that `template` or a dry run printed.
    Renders(&'static str),
    /// How often `web` rolled, if its image does not show that.
    Rolls(i64),
    /// The spec of `web` changed without a rollout.
    Touched,
    /// An object with a JSONPath, and the live value.
    Get(&'static str, &'static str),
    /// The anchor of a heading in the guide that tells users what to do about this.
    Guide(&'static str),
}

/// The steps that a mode plays.
fn flatten(steps: &[Step], mode: Mode) -> Vec<Step> {
    let is_server_side = matches!(mode, Mode::ServerSide | Mode::Migrated);
    let expand = |step: &Step| match *step {
        Server(steps) if is_server_side => flatten(steps, mode),
        Client(steps) if !is_server_side => flatten(steps, mode),
        In(modes, steps) if modes.contains(&mode) => flatten(steps, mode),
        Server(_) | Client(_) | In(..) => Vec::new(),
        step => vec![step],
    };
    steps.iter().flat_map(expand).collect()
}

/// Plays a story on a new release.
pub(crate) async fn tell(chart: Chart, steps: &[Step], mode: Mode) -> Result<()> {
    let mut release = Release::new(mode).await?;
    let steps = flatten(steps, mode);
    let mut images = Images::new(&release)?;
    let mut last = None;

    for (index, step) in steps.iter().enumerate() {
        let what = || format!("step {}: {step:?}", index + 1);
        images.play(&mut release, *step, &steps[index + 1..]).await.with_context(what)?;
        last = play(&mut release, chart, *step, last.as_ref()).await.with_context(what)?.or(last);
    }
    Ok(())
}

/// Plays one step. Returns how Helm ended, if the step runs it.
async fn play(
    release: &mut Release,
    (template, get): Chart,
    step: Step,
    last: Option<&Finished>,
) -> Result<Option<Finished>> {
    let force = (release.mode == Mode::ServerSide).then_some("--force-conflicts");
    let warnings = last.map(alerts).unwrap_or_default();
    let mut ended = None;

    if let Upgrade(value, ..)
    | Conflicts(value, ..)
    | Fails(value, ..)
    | Plain(value)
    | Refuses(value, ..)
    | Earlier(value, _) = step
    {
        release.write_chart(&template.replace("VALUE", value))?;
    }

    match step {
        Upgrade(_, flags, _) => ended = Some(release.upgrade(flags).await?.run().await?),
        Conflicts(_, flags, _) => {
            let first = release.upgrade(flags).await?.run().await?;
            ended = Some(if force.is_some() && first.stderr.contains("conflict occurred") {
                release.upgrade(flags).await?.args(force).run().await?
            } else {
                first
            });
        }
        Fails(_, flags, _) => ended = Some(release.upgrade(flags).await?.args(force).run().await?),
        Hooked(value, flags, words, _) => {
            release.write_chart(&format!("{HOOK}---\n{}", template.replace("VALUE", value)))?;
            let work = async { release.kubectl(words).await.map(drop) };
            ended = Some(release.with_hook(release.upgrade(flags).await?, work).await?);
        }
        Helm(verb, words) => {
            let words = words.replace("CHART", &release.chart.path().to_string_lossy());
            let helm = release.helm(&verb.split(' ').collect::<Vec<_>>()).await?;
            ended = Some(helm.args(words.split_whitespace()).run().await?);
        }
        Plain(_) => drop(release.upgrade("").await?.run().await?),
        Refuses(_, flags, words) => {
            let refused = release.upgrade(flags).await?.run().await?;
            ensure!(refused.stderr.contains(words), "{refused:?}");
            ended = Some(refused);
        }
        Owners(name, expected) => {
            let owners = release.image_owners(name).await?;
            ensure!(owners == expected, "the owners are {owners}");
        }
        Earlier(_, edit) => {
            let folder = tempfile::tempdir()?;
            let script =
                runs::script(folder.path(), &format!("belay --fields=all | sed '{edit}'"))?;
            let upgrade = release.upgrade("--post-renderer").await?;
            let upgrade = match release.mode {
                Mode::Helm3 => upgrade.arg(script),
                _ => upgrade.arg("script").env("HELM_PLUGINS", runs::plugin(&script)?),
            };
            upgrade.ok().await?;
        }
        Kubectl(words) => drop(release.kubectl(words).await?),
        Apply(name, images) => release.apply_as_operator(name, images).await?,
        Says(words) => ensure!(release.helm.report().contains(words), "{}", release.helm.report()),
        Without(words) => {
            let manifest = release.helm(&["get", "manifest"]).await?.ok().await?;
            ensure!(!manifest.contains(words), "{manifest}");
        }
        Doctor(words, _) => follow_doctor(release, words).await?,
        DoctorPasses(words) => {
            let text = ask_doctor(release, words).await?;
            ensure!(text.contains("0 errors, 0 warnings") && !text.contains("fix:"), "{text}");
        }
        Driver(driver) => release.driver = driver,
        Name(name) => release.name = name,
        Restore(object) => {
            let saved = release.kubectl(&format!("get {object} -o yaml")).await?;
            release.kubectl(&format!("delete {object}")).await?;
            let create = release.cluster.tool(Binary::Kubectl)?.input(saved);
            create.args(["create", "--field-manager=restorer", "-f", "-"]).ok().await?;
        }
        Warns(words) => {
            ensure!(warnings.iter().filter(|line| line.contains(words)).count() == 1, "{last:?}");
        }
        Paste(words) => {
            // A way out has its command after `belay: hint: CONDITION: `.
            let command = warnings
                .iter()
                .flat_map(|line| line.split('`').chain(line.splitn(4, ": ").nth(3)))
                .find(|span| span.starts_with(words));
            let words = split(command.with_context(|| format!("{warnings:?}"))?).await?;
            release.cluster.tool(Binary::Kubectl)?.args(&words[1..]).ok().await?;
        }
        Silent => ensure!(warnings.is_empty(), "{warnings:?}"),
        Prints(words, is_printed) => {
            ensure!(
                last.is_some_and(|ended| ended.stdout.contains(words) == is_printed),
                "{last:?}"
            );
        }
        // `Live` is checked below, and `Images` plays the rest.
        _ => {}
    }

    if let Some(ended) = &ended {
        ensure!(
            ended.status.success() != matches!(step, Fails(..) | Refuses(..)),
            "{}",
            ended.stderr
        );
    }
    if let Upgrade(.., expected)
    | Conflicts(.., expected)
    | Fails(.., expected)
    | Hooked(.., expected)
    | Doctor(_, expected)
    | Live(expected) = step
    {
        let (objects, fields) = get.split_once(' ').context("no fields")?;
        let get = format!("get {} -o jsonpath={fields}", objects.replace(',', " "));
        let live = release.kubectl(&get).await?;
        ensure!(live == expected, "the live value is {live}; {ended:?}");
    }
    Ok(ended)
}

/// Returns what `doctor` prints, which must contain `words`.
async fn ask_doctor(release: &Release, words: &str) -> Result<String> {
    let output = Command::new(beside_test("kubectl-release")?)
        .args(["doctor", "--release", "web", "-n", &release.namespace])
        .env("KUBECONFIG", release.cluster.admin_kubeconfig())
        .env("HELM_DRIVER", release.driver)
        .output()
        .await?;

    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(output.status.success() && text.contains(words), "{text}");
    Ok(text)
}

/// Pastes `doctor`'s command into a shell. Without any `words`, there need not be one.
async fn follow_doctor(release: &Release, words: &str) -> Result<()> {
    let text = ask_doctor(release, words).await?;
    let commands: Vec<_> = text.lines().filter_map(|line| line.split_once("fix: helm ")).collect();
    ensure!(commands.len() == 1 || commands.is_empty() && words.is_empty(), "{text}");

    let Some((_, command)) = commands.first() else { return Ok(()) };
    let chart = fs::canonicalize(&release.chart)?.display().to_string();
    let words = split(&command.replace("CHART", &chart)).await?;
    let helm = release.helm.tool().await?.env("HELM_DRIVER", release.driver);
    helm.args(words).ok().await.with_context(|| text)?;
    Ok(())
}

/// Lets a shell split a command into its words.
async fn split(command: &str) -> Result<Vec<String>> {
    let script = format!(r"printf '%s\0' {command}");
    let words = String::from_utf8(Command::new("sh").args(["-c", &script]).output().await?.stdout)?;
    Ok(words.split_terminator('\0').map(str::to_owned).collect())
}
