//! The next `helm upgrade` of a release: what it conflicts on or resets, and what resolves that.

use std::collections::BTreeSet;

use belay_api::{
    AnnotationPrefix,
    annotations::{OwnAnnotation, TargetAnnotation},
};
use belay_engine::post_render::{
    Apply, Settings, Unread, forecast::Drift, is_secret, jobs, replicas, shown,
};
use belay_ownership::{FieldPath, Identity};
use serde_json::{Value, json};

use super::{Check, Finding, Level};
use crate::{
    facts::{
        helm::{ApplyMethod, ChartImage, Record, chart},
        live::{Live, LiveContainer},
    },
    read::helm_release::Installed,
};

/// An upgrade with the manifests of the newest revision, applied as that one was.
#[derive(Debug)]
pub struct Upgrade<'a> {
    /// How Helm applies, and `belay`'s defaults.
    pub settings: Settings,
    record: &'a Record,
    prefix: &'a AnnotationPrefix,
    told: &'a BTreeSet<String>,
}

impl<'a> Upgrade<'a> {
    /// `told` are the UIDs of workloads whose followed images another check tells about.
    pub fn of(
        record: &'a Record,
        prefix: &'a AnnotationPrefix,
        told: &'a BTreeSet<String>,
    ) -> Self {
        let apply = match record.method {
            ApplyMethod::ServerSide => Apply::ServerSide,
            ApplyMethod::ClientSide | ApplyMethod::Unsaid => Apply::ClientSide,
        };
        Self { settings: Settings { apply, ..Settings::default() }, record, prefix, told }
    }

    /// All findings, from the manifest's objects and what was read of each.
    pub fn findings(
        &self,
        objects: &[Value],
        installed: &[Result<Option<Installed>, String>],
        unreadable: &[String],
    ) -> Vec<Finding> {
        let unknown = |what: &str, why: &str| {
            self.finding(Check::Fields, Level::Warning, format!("{what}: unknown: {why}"))
        };
        let mut findings: Vec<_> =
            unreadable.iter().map(|why| unknown("a document of its manifest", why)).collect();
        let mut is_quiet = true;
        for (object, installed) in objects.iter().zip(installed) {
            let installed = match installed {
                Ok(Some(installed)) => installed,
                Ok(None) => continue,
                Err(why) => {
                    findings.push(unknown(&named(object), why));
                    continue;
                }
            };
            let live = Live::of(&installed.live, self.prefix);
            let kept = self.kept(&live);
            let is_told = installed.live.metadata.uid.iter().any(|uid| self.told.contains(uid));
            findings.extend(installed.drift.as_ref().err().map(|why| unknown(&named(object), why)));
            for drift in installed.drift.iter().flatten() {
                let is_it = |one: &&LiveContainer| {
                    drift.path == FieldPath::image(one.name.list(), &one.name.name)
                };
                is_quiet = false;
                if !(is_told && live.followed(&[], self.prefix).iter().any(is_it)) {
                    let fix = self.fix(drift, kept.iter().any(is_it), installed);
                    findings.push(self.field(&live, drift).fix(fix));
                }
            }
            findings.extend(kept.iter().flat_map(|container| self.hooks(&live, container)));
        }
        if is_quiet && findings.is_empty() {
            let revision = self.record.revision;
            let message = format!(
                "the manifests of revision {revision} conflict on no field, and reset none; \
                 if a post-renderer edited them, keep using it"
            );
            findings.push(self.finding(Check::Fields, Level::Ok, message));
        }
        findings
    }

    fn finding(&self, check: Check, level: Level, message: String) -> Finding {
        let Record { namespace, name, .. } = self.record;
        Finding::new(check, level, format!("{namespace}/{name}"), message)
    }

    /// The containers whose image `belay` keeps.
    fn kept<'l>(&self, live: &'l Live) -> Vec<&'l LiveContainer> {
        let has_release = live.annotations.contains_key(&self.prefix.key(OwnAnnotation::Release));
        match (has_release, live.annotation(self.prefix, TargetAnnotation::Repo)) {
            (true, Some(_)) => live.followed(&[], self.prefix),
            (true, None) => Vec::new(),
            _ => live.containers.iter().filter(|one| one.is_owned_by(&live.operator)).collect(),
        }
    }

    fn field(&self, object: &Live, drift: &Drift) -> Finding {
        let (Live { kind, name, .. }, Drift { path, chart, live, .. }) = (object, drift);
        let owners: Vec<_> = drift.owners.iter().map(Identity::manager).collect();
        let (outcome, verb) =
            if drift.conflicts { ("Conflicts", "conflicts on") } else { ("Resets", "resets") };
        let message = format!(
            "next `helm upgrade` {verb} {kind} {name} {path}: chart {}, live {} ({})",
            shown(kind, chart),
            shown(kind, live),
            if owners.is_empty() { "no owner".to_owned() } else { owners.join(", ") },
        );
        let told = |value| Some(value).filter(|_| !is_secret(kind));
        let field = json!({
            "kind": kind, "name": name, "path": path.to_string(), "outcome": outcome,
            "chartValue": told(chart), "liveValue": told(live), "owners": owners,
        });
        Finding { field: Some(field), ..self.finding(Check::Fields, Level::Warning, message) }
    }

    fn fix(&self, drift: &Drift, is_kept_image: bool, installed: &Installed) -> String {
        let Record { namespace, name, .. } = self.record;
        let helm = format!("helm upgrade {name} CHART -n {namespace}");
        let belay = format!("{helm} --post-renderer belay");
        let all = format!("{belay} --post-renderer-args=--fields=all");
        let mut controller = drift.controller(&self.settings);
        if drift.path == replicas::path()
            && let Some(autoscaler) = &installed.autoscaler
        {
            match autoscaler {
                Ok(Some(_)) => return belay,
                Err(Unread::Forbidden(why) | Unread::Failed(why)) => {
                    return format!("if an autoscaler targets it (unknown: {why}): {belay}");
                }
                Ok(None) if replicas::is_left_over(&drift.owners, autoscaler) => controller = None,
                Ok(None) => {}
            }
        }
        match controller {
            _ if is_kept_image => belay,
            Some((_, true)) => all,
            Some((owner, false)) => {
                let listed = self.settings.keep_owners.join(",");
                // A manager's name is any text, and this line is pasted into a shell.
                let owner = owner.replace('\'', r"'\''");
                format!("{all} --post-renderer-args='--keep-owner={listed},{owner}'")
            }
            None if drift.conflicts => format!(
                "put the live value into the chart, or overwrite it: {belay} --force-conflicts"
            ),
            None => {
                format!("to keep the live value, put it into the chart: {helm} --set KEY=VALUE")
            }
        }
    }

    /// The hooks that run another version than this container. Helm 4 shows its hooks to `belay`.
    fn hooks(&self, live: &Live, container: &LiveContainer) -> Vec<Finding> {
        if self.record.method != ApplyMethod::Unsaid {
            return Vec::new();
        }
        let rendered = match ChartImage::of(self.record, chart::Container::of(live, container)) {
            ChartImage::Sets(image) => Some(image),
            _ => None,
        };
        let skewed = |hook: Value| {
            let image = jobs::images(&hook).into_iter().map(|one| one.image).find(|image| {
                jobs::is_skewed(image, rendered.as_deref(), &container.image)
                    && chart::is_the_charts(self.record, image)
            })?;
            let message = format!(
                "the hook {} runs {image} while {} {} runs {}: Helm 3 hides hooks from post-renderers",
                named(&hook),
                live.kind,
                live.name,
                container.tag(),
            );
            let fix = "include \"belay-image.image\" in the hook's template, or upgrade with Helm 4 \
                       and --post-renderer belay";
            Some(self.finding(Check::Hooks, Level::Warning, message).fix(fix))
        };
        self.record
            .hooks
            .iter()
            .flat_map(|hook| chart::objects(hook).0)
            .filter_map(skewed)
            .collect()
    }
}

fn named(object: &Value) -> String {
    let text = |at| object.pointer(at).and_then(Value::as_str).unwrap_or("(no name)");
    format!("{} {}", text("/kind"), text("/metadata/name"))
}
