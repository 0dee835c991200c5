//! Plays the steps about the followed image, and checks that nothing else has changed.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
};

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_suite::{
    folders::copy,
    helms::{self, Major, OPERATOR, WEB},
};
use belay_testkit::tool::Finished;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::{
    Step::{
        self, Decides, Forget, Get, Guide, Image, Like, Operator, PausedScaler, Record, Refused,
        Renders, Rolls, Run, Says, Scale, Touched, Unforced, Use, Watch,
    },
    look::{Place, Scene, Snapshot, image_of},
};
use crate::{
    release::{Mode, Release},
    runs::Helm,
};

/// The state of a story's steps about the followed image.
pub(super) struct Images {
    scene: Scene,
    chart: PathBuf,
    flags: String,
    watch: BTreeSet<Place>,
    like: Option<Mode>,
    /// The images in Helm's last record.
    stored: BTreeMap<Place, String>,
}

/// Returns the Helm version of a mode, and the flag that selects how it installs or upgrades.
fn helm_for(mode: Mode, is_install: bool) -> (Major, Option<&'static str>) {
    match (mode, is_install) {
        (Mode::Helm3, _) | (Mode::Helm3ThenHelm4, true) => (Major::Three, None),
        (Mode::ClientSide | Mode::Migrated, true) => (Major::Four, Some("--server-side=false")),
        (Mode::Migrated, false) => (Major::Four, Some("--server-side=true")),
        _ => (Major::Four, None),
    }
}

/// Returns the checks at the start of `rest`. They belong to the step before them.
fn checks(rest: &[Step]) -> &[Step] {
    let is_check = |step: &&Step| {
        matches!(step, Refused(_) | Decides(..) | Image(..) | Record(_) | Renders(_) | Rolls(_))
            || matches!(step, Touched | Get(..) | Says(_) | Guide(_))
    };
    &rest[..rest.iter().take_while(is_check).count()]
}

impl Images {
    pub(super) fn new(release: &Release) -> Result<Self> {
        let client = release.cluster.admin()?;
        let namespace = release.namespace.clone();
        let group = format!("{namespace}.example.test");
        Ok(Self {
            scene: Scene { client, namespace, other: String::new(), group },
            chart: helms::suite("charts/matrix"),
            flags: String::new(),
            watch: BTreeSet::new(),
            like: None,
            stored: BTreeMap::new(),
        })
    }

    /// Plays one step. `rest` are the steps after it, which may begin with its checks.
    pub(super) async fn play(
        &mut self,
        release: &mut Release,
        step: Step,
        rest: &[Step],
    ) -> Result<()> {
        match step {
            Use(chart, flags) => {
                // Copy the chart, so that each story has a CRD of its own.
                self.chart = release.chart.path().join(chart);
                let with_own_group = |text: String| text.replace("GROUP", &self.scene.group);
                copy(&helms::suite("charts").join(chart), &self.chart, &with_own_group)?;
                if flags.contains("OTHER") {
                    self.scene.other = release.cluster.namespace("other").await?;
                }
                self.flags = flags.replace("OTHER", &self.scene.other);
            }
            Watch(place) => drop(self.watch.insert(place)),
            Like(mode) => self.like = Some(mode),
            Run(words) => self.run(release, words, true, checks(rest)).await?,
            Forget(words) => self.run(release, words, false, checks(rest)).await?,
            Operator(place, tag) => self.apply(place, tag, true, checks(rest)).await?,
            Unforced(tag) => self.apply(Place::Web, tag, false, checks(rest)).await?,
            Scale(replicas) => {
                let params = PatchParams::apply("kube-controller-manager");
                let patch = Patch::Merge(json!({ "spec": { "replicas": replicas } }));
                self.scene.api(Place::Web).patch_scale(WEB, &params, &patch).await?;
            }
            PausedScaler(target) => paused_scaler(release, target).await?,
            Get(what, wanted) => {
                let get = format!("get {}", what.replacen(' ', " -o jsonpath=", 1));
                let live = release.kubectl(&get).await?.replace("registry.example/web:", "");
                ensure!(live == wanted, "it is {live:?}");
            }
            Guide(anchor) => ensure!(guide_has(anchor)?, "the guide has no such heading"),
            _ => {}
        }
        Ok(())
    }

    async fn look(&self) -> Result<Snapshot> {
        Ok(Snapshot { stored: self.stored.clone(), ..self.scene.look(&self.watch).await? })
    }

    /// Applies an image as the operator does, and checks the result.
    async fn apply(&self, place: Place, tag: &str, force: bool, checks: &[Step]) -> Result<()> {
        let before = self.look().await?;

        let container =
            json!({ "name": place.container(), "image": format!("registry.example/web:{tag}") });
        let annotations = json!({ "belay.dev/release": format!("web-{tag}") });
        let patch = Patch::Apply(json!({
            "apiVersion": format!("{}/v1", self.scene.group_of(place)),
            "kind": "Deployment",
            "metadata": { "name": place.object(), "annotations": annotations },
            "spec": { "template": { "spec": { "containers": [container] } } },
        }));

        let params = PatchParams { force, ..PatchParams::apply(OPERATOR) };
        match self.scene.api(place).patch(place.object(), &params, &patch).await {
            Ok(_) => check_refusal(None, checks)?,
            Err(kube::Error::Api(status)) => check_refusal(Some(&status.message), checks)?,
            Err(error) => return Err(error.into()),
        }

        if checks.is_empty() {
            Ok(())
        } else {
            self.check_states(&before, &self.look().await?, checks)
        }
    }

    /// Runs Helm, and checks its output, its record, belay's decisions and the live objects.
    async fn run(
        &mut self,
        release: &mut Release,
        words: &str,
        has_belay: bool,
        checks: &[Step],
    ) -> Result<()> {
        let before = self.look().await?;
        let (verb, flags) = words.split_once(' ').unwrap_or((words, ""));
        let (major, apply_flag) =
            helm_for(self.like.take().unwrap_or(release.mode), verb == "install");

        // A new `Helm` has a new state folder, so any report there is from this run.
        release.helm = Helm::on(release.cluster, major)?;
        let mut helm = release.helm(&[verb]).await?;
        if verb != "rollback" {
            helm = helm.arg(&self.chart).args(self.flags.split_whitespace());
            helm = helm.args(has_belay.then_some("--post-renderer=belay"));
        }
        helm = helm.args(flags.split_whitespace());
        if verb == "install" || verb == "upgrade" {
            helm = helm.args(apply_flag).args(["--timeout=60s", "--disable-openapi-validation"]);
        }
        let ended = helm.env("BELAY_QUIET", "true").run().await?;

        let manifest = release.helm(&["get", "manifest"]).await?.run().await?;
        if manifest.status.success() || !manifest.stderr.contains("release: not found") {
            self.stored = self.scene.images_in(&manifest.ok()?, &self.watch)?;
        }

        let after = self.look().await?;
        let report = release.helm.report_if_any();
        let is_dry_run = verb == "template" || flags.contains("--dry-run");
        self.check_output(&ended, checks)
            .and_then(|()| check_record(&before, &after, &ended, is_dry_run, checks))
            .and_then(|()| self.check_decisions(report.as_deref(), checks))
            .and_then(|()| self.check_states(&before, &after, checks))
            .with_context(|| {
                format!("Helm: {}\nbelay: {}", ended.stderr, report.unwrap_or_default())
            })
    }

    fn check_output(&self, ended: &Finished, checks: &[Step]) -> Result<()> {
        ensure!(matches!(ended.status.code(), Some(0 | 1)), "Helm ended with {}", ended.status);
        check_refusal((!ended.status.success()).then_some(&ended.stderr), checks)?;

        for step in checks {
            let Renders(wanted) = step else { continue };
            let manifest =
                ended.stdout.split_once("MANIFEST:").map_or(&*ended.stdout, |parts| parts.1);
            let manifest = manifest.split("\nNOTES:").next().unwrap_or_default();
            let images = self.scene.images_in(manifest, &BTreeSet::new())?;
            let image = images.get(&Place::Web);
            ensure!(image.is_some_and(|image| image == wanted), "it prints {images:?}");
        }
        Ok(())
    }

    /// Checks belay's decisions. For a container that no check names, the decision must be `pass`.
    fn check_decisions(&self, report: Option<&str>, checks: &[Step]) -> Result<()> {
        let has_run = checks.iter().any(|step| matches!(step, Decides(Place::Web, _)));
        ensure!(report.is_some() == has_run, "whether belay ran is not as written");

        let mut decisions = decisions(report.unwrap_or_default());
        for step in checks {
            let Decides(place, wanted) = step else { continue };
            let namespace = self.scene.namespace_of(*place);
            let object = place.object();
            let decision = decisions.remove(&format!("{namespace}/{object} {}", place.container()));
            ensure!(decision.unwrap_or("nothing") == *wanted, "{step:?}, but it is {decision:?}");
        }
        ensure!(decisions.values().all(|word| *word == "pass"), "belay also decides {decisions:?}");
        Ok(())
    }

    fn check_states(&self, before: &Snapshot, after: &Snapshot, checks: &[Step]) -> Result<()> {
        for place in self.watch.iter().chain(&[Place::Web, Place::Sidecar, Place::Init]) {
            let old = before.state(*place);
            let new = after.state(*place);
            let wanted = checks.iter().find_map(|step| match step {
                Image(checked, state) if checked == place => Some(*state),
                _ => None,
            });
            let is_right = match wanted {
                Some(wanted) => wanted == new,
                None => image_of(&old) == "absent" || without_helm(&old) == without_helm(&new),
            };
            ensure!(is_right, "{place:?} is {new:?}, and was {old:?}");
        }

        for (place, old) in &before.rollouts {
            // An object that was deleted, or replaced by one of the same name, has not rolled.
            let Some(new) = after.rollouts.get(place).filter(|new| new.uid == old.uid) else {
                continue;
            };

            let has_moved = image_of(&before.state(*place)) != image_of(&after.state(*place));
            let mut rolls = i64::from(has_moved);
            let mut is_touched = false;
            if *place == Place::Web {
                for step in checks {
                    match step {
                        Rolls(count) => rolls = *count,
                        Touched => is_touched = true,
                        _ => {}
                    }
                }
            }

            let is_quiet =
                is_touched == (new.content != old.content) && new.replica_sets == old.replica_sets;
            let is_right = new.revision - old.revision == rolls && (rolls > 0 || is_quiet);
            ensure!(
                is_right,
                "{place:?} should roll {rolls} times, and went from {old:?} to {new:?}"
            );
        }
        Ok(())
    }
}

fn check_refusal(error: Option<&String>, checks: &[Step]) -> Result<()> {
    let wanted =
        checks.iter().find_map(|step| if let Refused(words) = step { Some(*words) } else { None });
    let is_right = match (error, wanted) {
        (Some(error), Some(words)) => error.contains(words),
        (error, words) => error.is_none() && words.is_none(),
    };
    ensure!(is_right, "the error is {error:?}, and should have {wanted:?}");
    Ok(())
}

fn check_record(
    before: &Snapshot,
    after: &Snapshot,
    ended: &Finished,
    is_dry_run: bool,
    checks: &[Step],
) -> Result<()> {
    let written = checks
        .iter()
        .find_map(|step| if let Record(recorded) = step { Some(*recorded) } else { None });
    let newest = before.records.last_key_value().map_or(0, |(version, _)| *version);
    let wanted = match written {
        Some(record) => record.to_owned(),
        None if is_dry_run => before.record(),
        None if ended.status.success() => format!("{} deployed", newest + 1),
        None => return Ok(()),
    };

    ensure!(after.record() == wanted, "the newest record is {}, not {wanted}", after.record());
    Ok(())
}

/// Returns the words of a live state without Helm's own entry, whose operation depends on how Helm
/// applies.
fn without_helm(state: &str) -> Vec<&str> {
    let live = state.split(',').next().unwrap_or_default();
    live.split(' ').filter(|word| !["helm/U", "helm/A", "+"].contains(word)).collect()
}

/// Decisions by namespace, name and container, read from belay's report.
fn decisions(report: &str) -> BTreeMap<String, &str> {
    let mut decisions = BTreeMap::new();
    for line in report.lines() {
        let words: Vec<_> = line.split_whitespace().collect();
        if let [word, "Deployment", object, container, ..] = words[..]
            && ["preserve", "strip", "pass", "fail"].contains(&word)
            && object.contains('/')
            && !container.starts_with('.')
        {
            decisions.insert(format!("{object} {container}"), word);
        }
    }
    decisions
}

async fn paused_scaler(release: &Release, target: &str) -> Result<()> {
    let crd = serde_yaml::from_str(include_str!("../../../charts/scaledobjects.yaml"))?;
    release.cluster.apply_crds(&[crd]).await?;

    let annotations = json!({ "autoscaling.keda.sh/paused": "true" });
    let object = json!({
        "apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject",
        "metadata": { "generateName": "paused-", "annotations": annotations },
        "spec": { "scaleTargetRef": target.parse::<Value>()? },
    });

    let path = format!("/apis/keda.sh/v1alpha1/namespaces/{}/scaledobjects", release.namespace);
    let create = release.cluster.tool(Binary::Kubectl)?.args(["create", "-f", "-", "--raw", &path]);
    create.input(object.to_string()).ok().await?;
    Ok(())
}

fn guide_has(anchor: &str) -> Result<bool> {
    let pages = fs::read_dir(helms::suite("../../docs/guide"))?;
    let mut guide =
        pages.map(|page| fs::read_to_string(page?.path())).collect::<Result<String, _>>()?;
    guide += &fs::read_to_string(helms::suite("../../docs/recipes/helm.md"))?;
    guide += &fs::read_to_string(helms::suite("../../docs/reference/rules/post-renderer.md"))?;

    let anchor_of = |heading: &str| {
        let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        words.replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
    };
    Ok(guide.lines().any(|line| line.starts_with('#') && anchor_of(line) == anchor))
}
