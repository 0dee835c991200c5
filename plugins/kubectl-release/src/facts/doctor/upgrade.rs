//! Forecasts which fields the next `helm upgrade` of a release conflicts on or resets, and suggests
//! one command that fixes them all.
//!
//! For example, an autoscaler has set `replicas` to 7 while the chart says 2. A plain upgrade would
//! reset that field or fail on it, and the user should learn this before the upgrade.

use std::collections::BTreeSet;

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, shell::quote};
use belay_ownership::Identity;
use belay_render_rules::{
    Apply, Settings,
    chart::Chart,
    chart_value::ChartValue,
    forecast::Drift,
    history::History,
    is_secret, jobs,
    owners::{KeepField, is_controller},
    replicas,
    review::Topic,
    shown,
};
use serde_json::{Value, json};

use super::{Check, Finding, Level};
use crate::{
    facts::{
        helm::{ApplyMethod, ChartImage, Record, chart, review},
        live::{Live, LiveContainer},
    },
    read::helm_release::Installed,
};

/// A simulated upgrade that applies the newest revision's manifests again, by the same method.
#[derive(Debug)]
pub struct Upgrade<'a> {
    /// Helm's apply method, and `belay`'s defaults.
    pub settings: Settings,
    /// The objects of the newest revision.
    pub newest: History,
    /// The objects of the deployed revision, if the newest one failed.
    deployed: History,
    /// Whether the newest revision passed through `belay`, as the next one then probably will.
    used_belay: bool,
    record: &'a Record,
    prefix: &'a AnnotationPrefix,
    /// The UIDs of the workloads whose followed images another check reports.
    reported: &'a BTreeSet<String>,
}

/// How the suggested command handles a field.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Remedy {
    /// `belay` keeps it with its default options.
    Kept,
    /// `--fields all` keeps it.
    KeptWithAll,
    /// The chart renders a new value each time, so it needs this `--keep-field`.
    KeptByName(String),
    /// `--fields all` keeps it. The last upgrade also had this `--keep-field`, but the record does
    /// not show whether that is still needed.
    OnceKeptByName(String),
    /// `--owner` keeps this image.
    KeptByOwner,
    /// The chart has changed it since the deployed revision.
    Delivered,
    /// No controller owns the live value, so the chart's value wins.
    Overwritten,
}

impl Remedy {
    /// The end of a finding's message, which says what the suggested command does to the field.
    /// `is_refused` is set if the API server refuses the chart's value.
    fn advice(&self, is_refused: bool) -> String {
        let advice = match self {
            Self::Delivered | Self::Overwritten if is_refused => {
                "; put the live value into the chart first"
            }
            Self::Delivered => "; the chart has changed it, and the fix delivers that",
            Self::Overwritten => "; the fix overwrites it, unless you put it into the chart",
            Self::KeptByName(_) => {
                "; the chart renders a random value, so the fix has --keep-field, which keeps the \
                 live value and ignores every later change of the chart to this field"
            }
            Self::OnceKeptByName(field) => &format!(
                "; the last upgrade had --keep-field={}, which ignores every change of the chart \
                 to this field: add it again only if the chart renders a random value",
                quote(field)
            ),
            Self::KeptByOwner => {
                "; the fix has --owner, which keeps the live image and ignores every later change \
                 of the chart to it"
            }
            Self::Kept | Self::KeptWithAll => "",
        };
        advice.to_owned()
    }
}

/// A field that differs from the chart, as far as the suggested command needs to know it.
struct DriftedField {
    remedy: Remedy,
    conflicts: bool,
}

impl<'a> Upgrade<'a> {
    /// Skips the followed images of the workloads with these UIDs, which another check reports.
    pub fn of(
        record: &'a Record,
        deployed: Option<&Record>,
        prefix: &'a AnnotationPrefix,
        reported: &'a BTreeSet<String>,
    ) -> Self {
        let apply = match record.method {
            ApplyMethod::ServerSide => Apply::ServerSide,
            ApplyMethod::ClientSide | ApplyMethod::Unspecified => Apply::ClientSide,
        };
        let newest = chart::history(&record.namespace, Some(record));
        let deployed = chart::history(&record.namespace, deployed);
        let settings = Settings { apply, ..Settings::default() };
        let used_belay = chart::used_belay(record);
        Self { settings, newest, deployed, used_belay, record, prefix, reported }
    }

    /// Returns the findings for the manifest's `objects`. `installed` has the live state of each.
    pub fn findings(
        &self,
        objects: &[Value],
        installed: &[Result<Option<Installed>, String>],
        unreadable: &[String],
    ) -> Vec<Finding> {
        let mut findings: Vec<_> =
            unreadable.iter().map(|why| self.unknown("a document of its manifest", why)).collect();
        let mut fields = Vec::new();
        let mut image_owners = BTreeSet::new();

        for (object, installed) in objects.iter().zip(installed) {
            let installed = match installed {
                Ok(Some(installed)) => installed,
                Ok(None) => continue,
                Err(why) => {
                    findings.push(self.unknown(&named(object), why));
                    continue;
                }
            };
            if let Err(why) = &installed.drift {
                findings.push(self.unknown(&named(object), why));
            }

            let live = Live::of(&installed.live, self.prefix);
            let kept = self.kept(&live);
            let is_reported =
                installed.live.metadata.uid.iter().any(|uid| self.reported.contains(uid));
            image_owners.extend(self.controllers_of_changed_images(&live));

            for drift in installed.drift.iter().flatten() {
                let is_its_image = |container: &&LiveContainer| {
                    drift.path == live.layout().image_path(&container.name)
                };
                let remedy = if kept.iter().any(is_its_image) {
                    Remedy::Kept
                } else if live.containers.iter().any(|container| is_its_image(&container))
                    && drift.owners.iter().any(|owner| is_controller(owner.manager()))
                {
                    Remedy::KeptByOwner
                } else {
                    self.remedy(object, &live, drift, installed)
                };

                if !(is_reported && live.followed(&[], self.prefix).iter().any(is_its_image)) {
                    findings.push(self.field(&live, drift, &remedy));
                }
                fields.push(DriftedField { remedy, conflicts: drift.conflicts });
            }
            findings.extend(kept.iter().flat_map(|container| self.hooks(&live, container)));
        }

        let is_all_read = unreadable.is_empty() && installed.iter().all(Result::is_ok);
        let command = self.command(&fields, image_owners, is_all_read);
        // Sort the field findings last, so that their shared command is printed once.
        findings.sort_by_key(|finding| finding.field.is_some());
        for finding in findings.iter_mut().filter(|finding| finding.field.is_some()) {
            finding.fix = Some(command.clone());
        }

        if fields.is_empty() && findings.is_empty() {
            let revision = self.record.revision;
            let message = format!(
                "the manifests of revision {revision} conflict on no field, and reset none; \
                 if a post-renderer edited them, keep using it"
            );
            findings.push(self.finding(Check::Fields, Level::Ok, message));
        }
        findings.extend(self.review(installed));
        findings
    }

    /// The controllers that own an image which differs from the chart's. A controller that has only
    /// written the chart's image again, as a restore does, is left out, because `--owner` would
    /// then keep the chart from ever changing that image.
    fn controllers_of_changed_images(&self, live: &Live) -> Vec<String> {
        let changed = live.containers.iter().filter(|container| {
            ChartImage::of(self.record, chart::ContainerId::of(live, container))
                != ChartImage::Sets(container.image.clone())
        });
        let managers = changed.flat_map(|container| &container.owners).map(Identity::manager);
        managers.filter(|manager| is_controller(manager)).map(str::to_owned).collect()
    }

    fn unknown(&self, what: &str, why: &str) -> Finding {
        self.finding(Check::Fields, Level::Warning, format!("{what}: unknown: {why}"))
    }

    /// Returns the hints that `belay` prints at an install. Those about unsupported kinds and
    /// skipped hooks are left out, because other checks report them in more detail.
    fn review(&self, installed: &[Result<Option<Installed>, String>]) -> Vec<Finding> {
        let live = installed.iter().flatten().flatten();
        let live: Vec<_> = live.map(|object| Live::of(&object.live, self.prefix)).collect();
        let workloads = review::workloads(self.record, &Vec::from_iter(&live), self.prefix);
        let chart =
            Chart { workloads: &workloads, prefix: self.prefix, release: Some(&self.record.name) };

        let hints = chart.hints().into_iter();
        hints
            .filter(|hint| !matches!(hint.topic, Topic::Kind | Topic::SkippedHook))
            .map(|hint| {
                let message = format!("{}: {}", hint.workload, hint.problem);
                let level = if hint.is_note { Level::Note } else { Level::Warning };
                self.finding(Check::Chart, level, message).fix(hint.fix)
            })
            .collect()
    }

    fn finding(&self, check: Check, level: Level, message: String) -> Finding {
        let Record { namespace, name, .. } = self.record;
        Finding::new(check, level, format!("{namespace}/{name}"), message)
    }

    /// The containers whose image `belay` keeps.
    fn kept<'l>(&self, live: &'l Live) -> Vec<&'l LiveContainer> {
        let has_release = live.annotations.contains_key(&self.prefix.key(AnnotationKey::Release));
        match (has_release, live.annotation(self.prefix, AnnotationKey::Repo)) {
            (true, Some(_)) => live.followed(&[], self.prefix),
            (true, None) => Vec::new(),
            _ => live
                .containers
                .iter()
                .filter(|container| container.is_owned_by(&live.operator))
                .collect(),
        }
    }

    fn field(&self, object: &Live, drift: &Drift, remedy: &Remedy) -> Finding {
        let Live { kind, name, .. } = object;
        let Drift { path, chart, live, .. } = drift;
        let owners: Vec<_> = drift.owners.iter().map(Identity::manager).collect();
        let (outcome, verb) = match (drift.conflicts, drift.is_refused) {
            (true, true) => ("Conflicts", "fails on"),
            (false, true) => ("Fails", "fails on"),
            (true, false) => ("Conflicts", "conflicts on"),
            (false, false) => ("Resets", "resets"),
        };
        let refusal = match drift.is_refused {
            true if kind == "PersistentVolumeClaim" => "; the volume has grown and cannot shrink",
            true => "; the API server refuses the chart's value",
            false => "",
        };
        let advice = remedy.advice(drift.is_refused);

        let [shown_chart, shown_live] = shown(kind, [chart, live]);
        let shown_owners =
            if owners.is_empty() { "no owner".to_owned() } else { owners.join(", ") };
        let message = format!(
            "next `helm upgrade` {verb} {kind} {name} {path}: chart {shown_chart}, \
             live {shown_live} ({shown_owners}){refusal}{advice}"
        );

        let visible = |value| if is_secret(kind) { None } else { Some(value) };
        let field = json!({
            "kind": kind, "name": name, "path": path.to_string(), "outcome": outcome,
            "chartValue": visible(chart), "liveValue": visible(live), "owners": owners,
        });

        let is_safe = *remedy == Remedy::Kept && self.used_belay;
        let finding = if is_safe {
            self.finding(
                Check::Fields,
                Level::Ok,
                format!("{message}; the post-renderer prevents that"),
            )
        } else {
            self.finding(Check::Fields, Level::Warning, message)
        };
        Finding { field: Some(field), ..finding }
    }

    fn remedy(&self, object: &Value, live: &Live, drift: &Drift, installed: &Installed) -> Remedy {
        let autoscaler = installed.autoscaler.as_ref().filter(|_| drift.path == replicas::path());
        let newest = self.newest.of(object);
        let is_changed = self.deployed.of(object).ok().zip(newest.clone().ok()).is_some_and(
            |(deployed, newest)| drift.is_changed_since(deployed, newest, &self.settings),
        );

        match autoscaler {
            Some(Ok(Some(_))) if is_changed && drift.chart == 0 => return Remedy::Delivered,
            Some(Ok(Some(scaler))) if drift.chart == 0 && !scaler.is_keda => {
                return Remedy::Overwritten;
            }
            Some(Ok(Some(_))) => return Remedy::Kept,
            Some(search) if replicas::is_left_over(&drift.owners, search) => {
                return Remedy::Overwritten;
            }
            _ => {}
        }
        if !drift.owners.iter().any(|owner| self.settings.keeps(owner)) {
            return Remedy::Overwritten;
        }

        let field = KeepField::new(&live.kind, &live.name, &drift.path).to_string();
        let chart_value =
            newest.as_ref().ok().and_then(|newest| newest.chart_values().get(&drift.path));
        if newest.is_ok_and(|newest| newest.is_random(&drift.path)) {
            Remedy::KeptByName(field)
        } else if chart_value.is_some_and(ChartValue::is_always_kept) {
            Remedy::OnceKeptByName(field)
        } else if is_changed {
            Remedy::Delivered
        } else if chart_value.is_none()
            && self.record.status == "failed"
            && self.deployed.of(object).is_err()
            && !drift.owners.iter().any(|owner| self.settings.always_kept(owner))
        {
            // `belay` cannot know whether the failed revision delivered the value.
            Remedy::Overwritten
        } else {
            Remedy::KeptWithAll
        }
    }

    /// Builds the suggested `helm upgrade`. `--force-conflicts` is safe only with options that keep
    /// everything that controllers wrote, so it is suggested only if every object could be read.
    fn command(
        &self,
        fields: &[DriftedField],
        mut image_owners: BTreeSet<String>,
        is_all_read: bool,
    ) -> String {
        let mut options = Vec::new();
        if fields.iter().any(|field| field.remedy != Remedy::Kept) {
            options.push("--fields=all".to_owned());
        }
        image_owners.extend(self.settings.owners.clone());
        if image_owners.len() > self.settings.owners.len() {
            options.push(format!("--owner={}", Vec::from_iter(image_owners).join(",")));
        }

        let mut force = "";
        for DriftedField { remedy, conflicts } in fields {
            match remedy {
                Remedy::KeptByName(field) => options.push(format!("--keep-field={field}")),
                Remedy::Delivered | Remedy::Overwritten if *conflicts && is_all_read => {
                    force = " --force-conflicts";
                }
                _ => {}
            }
        }

        let options: String = options
            .iter()
            .map(|option| [" --post-renderer-args=", &quote(option)].concat())
            .collect();
        let name = quote(&self.record.name);
        let namespace = quote(&self.record.namespace);
        format!("helm upgrade {name} CHART -n {namespace} --post-renderer belay{options}{force}")
    }

    /// Finds hooks that run a different version than this container. Only Helm 3 is affected,
    /// because Helm 4 passes hooks to `belay`.
    fn hooks(&self, live: &Live, container: &LiveContainer) -> Vec<Finding> {
        if self.record.method != ApplyMethod::Unspecified {
            return Vec::new();
        }

        let rendered = match ChartImage::of(self.record, chart::ContainerId::of(live, container)) {
            ChartImage::Sets(image) => Some(image),
            _ => None,
        };

        let mut findings = Vec::new();
        for hook in self.record.hooks.iter().flat_map(|hook| chart::objects(hook).0) {
            let mut images = jobs::images(&hook).into_iter().map(|container| container.image);
            let skewed = images.find(|image| {
                jobs::is_skewed(image, rendered.as_deref(), &container.image)
                    && chart::is_from_chart(self.record, image)
            });
            let Some(image) = skewed else { continue };

            let message = format!(
                "the hook {} runs {image} while {} {} runs {}: Helm 3 hides hooks from \
                 post-renderers",
                named(&hook),
                live.kind,
                live.name,
                container.tag(),
            );
            let fix = "include \"belay-image.image\" in the hook's template, or upgrade with \
                       Helm 4 and --post-renderer belay";
            findings.push(self.finding(Check::Hooks, Level::Warning, message).fix(fix));
        }
        findings
    }
}

fn named(object: &Value) -> String {
    let text = |pointer| object.pointer(pointer).and_then(Value::as_str).unwrap_or("(no name)");
    format!("{} {}", text("/kind"), text("/metadata/name"))
}
