//! Random histories on the real API server, each played with plain Helm and with `belay`.
//!
//! A history is what happens to one object. Several share a release, and so its upgrades, failures and
//! rollbacks, which saves runs of Helm.

use anyhow::{Context as _, Result, ensure};
use belay_suite::random::SplitMix64;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, ResourceExt as _,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams},
};
use rstest::rstest;
use serde_json::{Value, json};

use crate::release::{Mode, POOLS, Release};

/// Histories in a release, by its seed.
const WIDTHS: [usize; 3] = [1, 9, 40];

/// Runs of Helm after the install.
const ROUNDS: usize = 5;

/// The API server refuses it, and Helm applies it after the built-in objects.
const INVALID: &str = "{apiVersion: batch/v1, kind: Job, metadata: {name: invalid}, spec: {}}";

/// One kind for each way in which a field is merged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    MapEntry,
    Secret,
    KeyedList,
    AtomicMap,
    CustomList,
}

impl Kind {
    /// The object with this value, and where the value is.
    fn object(self, name: &str, value: &str) -> (Value, &'static str) {
        let labels = json!({ "app": name });
        let env = json!([{ "name": "A", "value": value }]);
        let pod = json!({ "containers": [{ "name": "app", "image": "app:1", "env": env }] });
        let (api_version, kind, key, content, at) = match self {
            Self::MapEntry => ("v1", "ConfigMap", "data", json!({ "a.b": value }), "/data/a.b"),
            Self::Secret => ("v1", "Secret", "data", json!({ "a": value }), "/data/a"),
            Self::KeyedList => {
                let template = json!({ "metadata": { "labels": labels }, "spec": pod });
                let selector = json!({ "matchLabels": labels });
                let spec = json!({ "replicas": 0, "selector": selector, "template": template });
                (
                    "apps/v1",
                    "Deployment",
                    "spec",
                    spec,
                    "/spec/template/spec/containers/0/env/0/value",
                )
            }
            Self::AtomicMap => {
                let spec = json!({ "clusterIP": "None", "selector": { "a": value } });
                ("v1", "Service", "spec", spec, "/spec/selector/a")
            }
            Self::CustomList => (POOLS, "Pool", "spec", json!({ "sets": [value] }), "/spec/sets/0"),
        };
        (
            json!({ "apiVersion": api_version, "kind": kind, "metadata": { "name": name }, key: content }),
            at,
        )
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Writer {
    Helm,
    Controller,
    Person,
}

/// The value of each object; `None` where the object is absent.
type Values = Vec<Option<String>>;

/// One of the two releases.
struct Side {
    release: Release,
    apis: Vec<Api<DynamicObject>>,
    kinds: Vec<Kind>,
    flags: &'static str,
}

impl Side {
    async fn new(mode: Mode, kinds: &[Kind], flags: &'static str) -> Result<Self> {
        let release = Release::new(mode).await?;
        let client = release.cluster.admin()?;
        let api = |kind: &Kind| {
            let object: DynamicObject = serde_json::from_value(kind.object("a", "").0)?;
            let kind = GroupVersionKind::try_from(object.types.context("no kind")?)?;
            Ok(Api::namespaced_with(
                client.clone(),
                &release.namespace,
                &ApiResource::from_gvk(&kind),
            ))
        };
        let apis = kinds.iter().map(api).collect::<Result<_>>()?;
        Ok(Self { release, apis, kinds: kinds.to_vec(), flags })
    }

    fn object(&self, index: usize, value: &str) -> (Value, &'static str) {
        self.kinds[index].object(&format!("object-{index}"), value)
    }

    async fn live(&self) -> Result<Values> {
        let mut values = Vec::new();
        for (index, api) in self.apis.iter().enumerate() {
            let (object, at) =
                (api.get_opt(&format!("object-{index}")).await?, self.object(index, "").1);
            let value =
                |it| json!(it).pointer(at).and_then(Value::as_str).unwrap_or_default().to_owned();
            values.push(object.map(value));
        }
        Ok(values)
    }

    async fn write(&self, index: usize, writer: Writer, value: &str) -> Result<()> {
        let manager = if writer == Writer::Person { "kubectl-edit" } else { "some-controller" };
        let params = PatchParams { field_manager: Some(manager.into()), ..PatchParams::default() };
        let object = self.object(index, value).0;
        let patch = if self.kinds[index] == Kind::KeyedList {
            Patch::Strategic(object)
        } else {
            Patch::Merge(object)
        };
        self.apis[index].patch(&format!("object-{index}"), &params, &patch).await?;
        Ok(())
    }

    /// Upgrades, by force after a conflict. Returns whether there was one.
    async fn upgrade(&self, chart: &Values, fails: bool) -> Result<bool> {
        let object = |(index, value): (usize, &Option<String>)| {
            serde_yaml::to_string(&self.object(index, value.as_ref()?).0).ok()
        };
        let anchor = "{apiVersion: v1, kind: ConfigMap, metadata: {name: anchor}}\n".to_owned();
        let objects = chart.iter().enumerate().filter_map(object).chain([anchor]);
        let documents: Vec<_> = objects.chain(fails.then(|| INVALID.to_owned())).collect();
        self.release.write_chart(&documents.join("---\n"))?;
        let ended = self.release.upgrade(self.flags).await?.run().await?;
        if fails {
            ensure!(ended.stderr.contains("is invalid"), "{}", ended.stderr);
            return Ok(false);
        }
        let conflicts = ended.stderr.contains("conflict occurred");
        if conflicts {
            self.release.upgrade(self.flags).await?.arg("--force-conflicts").ok().await?;
        } else {
            ended.ok()?;
        }
        Ok(conflicts)
    }

    async fn deployed_revision(&self) -> Result<String> {
        let records: Api<Secret> =
            Api::namespaced(self.release.cluster.admin()?, &self.release.namespace);
        let deployed =
            records.list_metadata(&ListParams::default().labels("status=deployed")).await?;
        let version = deployed.iter().find_map(|record| record.labels().get("version"));
        version.cloned().context("no deployed revision")
    }

    async fn roll_back(&self, revision: &str) -> Result<()> {
        let force = (self.release.mode == Mode::ServerSide).then_some("--force-conflicts");
        self.release.helm(&["rollback"]).await?.arg(revision).args(force).ok().await?;
        Ok(())
    }
}

async fn play(mode: Mode, seed: usize) -> Result<()> {
    use Kind::{AtomicMap, CustomList, KeyedList, MapEntry, Secret};
    let mut random = SplitMix64::new(seed as u64);
    let kinds: Vec<_> = (0..WIDTHS[seed % WIDTHS.len()])
        .map(|_| *random.one_of(&[MapEntry, Secret, KeyedList, AtomicMap, CustomList]))
        .collect();
    let plain = Side::new(mode, &kinds, "").await?;
    let belay =
        Side::new(mode, &kinds, "--post-renderer belay --post-renderer-args=--fields=all").await?;
    // Valid as base64 and as a label.
    let mut fresh = (0..).map(|number| format!("v{number:03}"));
    let mut chart: Values = kinds.iter().map(|_| fresh.next()).collect();
    tokio::try_join!(plain.upgrade(&chart, false), belay.upgrade(&chart, false))?;
    // The successful revisions: their numbers on both sides, and the chart's values.
    let mut deployed = vec![(("1".to_owned(), "1".to_owned()), chart.clone())];
    let mut writers = vec![Writer::Helm; kinds.len()];
    for round in 1..=ROUNDS {
        let (in_plain, mut before) = (plain.live().await?, belay.live().await?);
        let newest = chart.clone();
        for index in 0..kinds.len() {
            let exists = before[index].is_some() && in_plain[index].is_some();
            if let Some(&writer) = [Writer::Controller, Writer::Controller, Writer::Person]
                .get(random.below(6))
                .filter(|_| exists)
            {
                let value = fresh.next().unwrap_or_default();
                tokio::try_join!(
                    plain.write(index, writer, &value),
                    belay.write(index, writer, &value)
                )?;
                (before[index], writers[index]) = (Some(value), writer);
            }
            match random.below(16) {
                0..=2 => chart[index] = fresh.next(),
                3 => chart[index].clone_from(&random.one_of(&deployed).1[index]),
                4 if before[index].as_ref().is_some_and(|live| !live.is_empty()) => {
                    chart[index].clone_from(&before[index]);
                }
                5 if writers[index] == Writer::Helm => chart[index] = None,
                _ => {}
            }
        }
        let (event, last) = (random.below(6), deployed.len() - 1);
        // Helm 3 cannot roll back to an object that exists but is missing from its newest revision.
        let is_orphan = |index: usize| {
            let exists = before[index].is_some() || in_plain[index].is_some();
            mode == Mode::Helm3
                && exists
                && newest[index].is_none()
                && deployed[last - 1].1[index].is_some()
        };
        let rolls_back = event == 0 && last > 0 && !(0..kinds.len()).any(is_orphan);
        let (fails, earlier) = (event == 1, deployed[last].1.clone());
        let mut conflicts = false;
        if rolls_back {
            let (revisions, values) = deployed[last - 1].clone();
            tokio::try_join!(plain.roll_back(&revisions.0), belay.roll_back(&revisions.1))?;
            chart = values;
        } else {
            conflicts =
                tokio::try_join!(plain.upgrade(&chart, fails), belay.upgrade(&chart, fails))?.1;
        }
        let (in_plain, after) = (plain.live().await?, belay.live().await?);
        let mut may_conflict = false;
        for (index, kind) in kinds.iter().enumerate() {
            let [chart, earlier, before, after, in_plain] =
                [&chart, &earlier, &before, &after, &in_plain].map(|values| &values[index]);
            let writer = writers[index];
            let story = format!(
                "round {round}, object-{index} ({kind:?}): the chart went from {earlier:?} to {chart:?}, \
                 {writer:?} had written {before:?}; now {after:?} with belay and {in_plain:?} without"
            );
            ensure!(after.is_some() || in_plain.is_none(), "an object is missing; {story}");
            may_conflict |=
                writer == Writer::Person || writer == Writer::Controller && chart != earlier;
            if after != before {
                writers[index] = Writer::Helm;
            }
            // A rollback runs no post-renderer, and an object that is new or goes has no earlier value.
            if rolls_back || chart.is_none() || earlier.is_none() {
                continue;
            }
            if chart == earlier && writer == Writer::Controller {
                ensure!(after == before, "a controller's value is lost; {story}");
            } else if chart != earlier && !fails {
                ensure!(
                    after == chart && in_plain == chart,
                    "a change of the chart is lost; {story}"
                );
            } else if !fails {
                ensure!(
                    after == chart || after == before && in_plain != chart,
                    "the chart does not decide; {story}"
                );
            }
        }
        ensure!(may_conflict || !conflicts, "round {round}: a conflict that belay should prevent");
        if !fails {
            deployed.push((
                tokio::try_join!(plain.deployed_revision(), belay.deployed_revision())?,
                chart.clone(),
            ));
        }
    }
    Ok(())
}

/// Three seeds are 50 histories.
#[rstest]
#[case::sample(0..1)]
#[case::five_hundred(1..32)]
#[tokio::test(flavor = "multi_thread")]
async fn belay_is_never_worse_than_plain_helm(
    #[case] seeds: std::ops::Range<usize>,
    #[values(Mode::Helm3, Mode::ClientSide, Mode::ServerSide)] mode: Mode,
) -> Result<()> {
    let played =
        seeds.map(async |seed| play(mode, seed).await.with_context(|| format!("seed {seed}")));
    stream::iter(played).buffer_unordered(2).try_collect().await
}
