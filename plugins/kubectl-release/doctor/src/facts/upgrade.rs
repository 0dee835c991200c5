//! Forecasts which fields the next `helm upgrade` of a release conflicts on or resets, and suggests
//! one command that fixes them all.
//!
//! For example, an autoscaler has set `replicas` to 7 while the chart says 2. A plain upgrade would
//! reset that field or fail on it, and the user should learn this before the upgrade.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::{
    AnnotationPrefix, annotations::AnnotationKey, shell::ClusterFlags, target::StalledReason,
};
use belay_ownership::Identity;
use belay_plugin_core::facts::{
    helm::{ApplyMethod, ChartImage, ParsedRecord, Record, chart, review},
    live::{LiveContainer, LiveWorkload},
    snapshot::UnknownReason,
};
use belay_render_rules::{
    ApplyMode, Settings,
    chart::Workloads,
    chart_value::ChartValue,
    forecast::Drift,
    format_values,
    history::History,
    hooks, is_secret, jobs,
    message::{Prose, Wording},
    owners::{KeepField, is_controller},
    pod,
    replicas::{self, AutoscalerSearch},
    review::Topic,
};
use kube::{ResourceExt as _, api::DynamicObject};
use serde_json::{Value, json};

use super::{
    check::Check,
    finding::{Finding, Level},
    guard::Guards,
    next_upgrade::NextUpgrade,
    remedy::{DriftedField, Remedy, SuggestedUpgrade},
};

/// An object of a release that exists in the cluster.
#[derive(Debug)]
pub(crate) struct InstalledObject {
    pub live: DynamicObject,
    /// The fields that Helm would change, or why that is unknown.
    pub drift: Result<Vec<Drift>, UnknownReason>,
    /// Its autoscaler. It is looked up only for a workload whose `replicas` Helm would change.
    pub autoscaler: Option<AutoscalerSearch>,
}

/// A simulated upgrade that applies the newest revision's manifests again, by the same method.
#[derive(Debug)]
pub(crate) struct Upgrade<'a> {
    /// Helm's apply method, and `belay`'s defaults.
    pub settings: Settings,
    /// The objects of the newest revision.
    pub newest: &'a History,
    /// The objects of the deployed revision, if the newest one failed.
    deployed: History,
    /// Whether the newest revision passed through `belay`, as the next one then probably will.
    used_belay: bool,
    record: &'a ParsedRecord,
    prefix: &'a AnnotationPrefix,
    reported: &'a ReportedWorkloads,
}

/// What the checks of all containers share, so that it is parsed only once.
struct ParsedChart {
    workloads: Workloads,
    /// The hooks that get their image from the chart.
    hooks: Vec<Value>,
}

/// The workloads whose targets another check reports, by UID, each with its target's stall.
pub(crate) type ReportedWorkloads = BTreeMap<String, Option<StalledReason>>;

impl<'a> Upgrade<'a> {
    /// Prepares the simulation. `record` is the newest revision, and `deployed` the deployed one if
    /// that is different.
    pub(crate) fn new(
        record: &'a ParsedRecord,
        deployed: Option<&Record>,
        prefix: &'a AnnotationPrefix,
        reported: &'a ReportedWorkloads,
        cluster_flags: ClusterFlags,
    ) -> Self {
        let apply = match record.method {
            ApplyMethod::ServerSide => ApplyMode::ServerSide,
            ApplyMethod::ClientSide | ApplyMethod::Unspecified => ApplyMode::ClientSide,
        };
        let newest = record.history();
        let deployed = chart::to_history(&record.namespace, deployed);
        let settings = Settings { apply, cluster_flags, ..Settings::default() };
        let used_belay = chart::used_belay(record);
        Self { settings, newest, deployed, used_belay, record, prefix, reported }
    }

    /// Returns the findings for the manifest's `objects`. `installed` has the live state of each,
    /// and `parse_errors` has the errors of the manifest's malformed documents.
    pub(crate) fn findings(
        &self,
        objects: &[Value],
        installed: &[Result<Option<InstalledObject>, UnknownReason>],
        parse_errors: &[String],
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        for why in parse_errors {
            findings.push(self.report_unknown("a document of its manifest", why));
        }

        let mut suggestion = SuggestedUpgrade {
            fields: Vec::new(),
            image_owners: BTreeSet::new(),
            is_all_read: parse_errors.is_empty() && installed.iter().all(Result::is_ok),
        };
        let existing = installed.iter().filter_map(|read| read.as_ref().ok()?.as_ref());
        let live: Vec<_> =
            existing.map(|object| LiveWorkload::from_object(&object.live, self.prefix)).collect();
        let hooks = self.record.hooks_with_chart_image.iter();
        let chart = ParsedChart {
            workloads: review::chart_workloads(self.record, &Vec::from_iter(&live), self.prefix),
            hooks: hooks.flat_map(|hook| chart::readable_objects(hook)).collect(),
        };

        for (object, installed) in objects.iter().zip(installed) {
            match installed {
                Ok(Some(installed)) => {
                    findings.extend(self.check_object(&chart, object, installed, &mut suggestion));
                }
                Ok(None) => {}
                Err(why) => {
                    findings.push(self.report_unknown(&kind_and_name(object), why.describe()));
                }
            }
        }

        // Sort the field findings last, so that their shared command is printed once.
        findings.sort_by_key(|finding| finding.field.is_some());
        let command = suggestion.command(self.record, &self.settings.image_owners)
            + self.settings.cluster_flags.for_helm();
        for finding in findings.iter_mut().filter(|finding| finding.field.is_some()) {
            finding.fix = Some(command.clone());
        }

        if suggestion.fields.is_empty() && findings.is_empty() {
            let revision = self.record.revision;
            let message = format!(
                "the manifests of revision {revision} conflict on no field, and reset none; \
                 if a post-renderer edited them, keep using it"
            );
            findings.push(self.finding(Check::Fields, Level::Ok, message));
        }
        findings.extend(self.check_chart(&chart.workloads, installed));
        findings
    }

    /// Returns the findings for one object, and adds what its fields need to `suggestion`.
    fn check_object(
        &self,
        chart: &ParsedChart,
        object: &Value,
        installed: &InstalledObject,
        suggestion: &mut SuggestedUpgrade,
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        if let Err(why) = &installed.drift {
            findings.push(self.report_unknown(&kind_and_name(object), why.describe()));
        }

        let live = LiveWorkload::from_object(&installed.live, self.prefix);
        let kept = self.containers_with_kept_image(&live);
        let reported_elsewhere = match &installed.live.metadata.uid {
            Some(uid) if self.reported.contains_key(uid) => {
                live.followed_by_annotations(self.prefix)
            }
            _ => Vec::new(),
        };
        suggestion.image_owners.extend(self.controllers_of_changed_images(&live));

        for drift in installed.drift.iter().flatten() {
            let has_controller = drift.owners.iter().any(|owner| is_controller(owner.manager()));
            let remedy = if kept.iter().any(|container| is_image_of(drift, &live, container)) {
                Remedy::KeptByDefault
            } else if has_controller
                && live.containers.iter().any(|container| is_image_of(drift, &live, container))
            {
                Remedy::KeptByOwner
            } else {
                self.choose_remedy(object, &live, drift, installed)
            };

            // Another check reports this image, but the suggested command must still allow for it.
            if !reported_elsewhere.iter().any(|container| is_image_of(drift, &live, container)) {
                findings.push(self.report_drift(&live, drift, &remedy));
            }
            suggestion.fields.push(DriftedField { remedy, conflicts: drift.conflicts });
        }

        findings
            .extend(kept.iter().flat_map(|container| self.check_hooks(chart, &live, container)));
        findings
    }

    /// The controllers that own an image which differs from the chart's. A controller that has only
    /// written the chart's image again, as a restore does, is left out, because `--owner` would
    /// then keep the chart from ever changing that image.
    fn controllers_of_changed_images(&self, live: &LiveWorkload) -> Vec<String> {
        let changed = live.containers.iter().filter(|container| {
            ChartImage::infer(self.record, chart::ContainerId::new(live, container))
                != ChartImage::Sets(container.image.clone())
        });
        let managers = changed.flat_map(|container| &container.owners).map(Identity::manager);
        managers.filter(|manager| is_controller(manager)).map(str::to_owned).collect()
    }

    fn report_unknown(&self, subject: &str, why: &str) -> Finding {
        self.finding(Check::Fields, Level::Warning, format!("{subject}: unknown: {why}"))
    }

    /// Returns the hints that `belay` prints at an install. Those about unsupported kinds and
    /// skipped hooks are left out, because other checks report them in more detail.
    fn check_chart(
        &self,
        workloads: &Workloads,
        installed: &[Result<Option<InstalledObject>, UnknownReason>],
    ) -> Vec<Finding> {
        let chart = review::to_chart(self.record, workloads, self.prefix);

        // The operator has found the invalid settings of these, and the target's finding has them.
        let stalled: Vec<_> = installed
            .iter()
            .filter_map(|read| Some(&read.as_ref().ok()?.as_ref()?.live))
            .filter(|live| {
                let stall = live.uid().and_then(|uid| *self.reported.get(&uid)?);
                stall == Some(StalledReason::InvalidConfig)
            })
            .map(|live| LiveWorkload::from_object(live, self.prefix))
            .filter_map(|live| review::find_workload(workloads, &live).map(ToString::to_string))
            .collect();

        let wording = Wording { settings: &self.settings, prefix: self.prefix };
        chart
            .find_hints()
            .into_iter()
            .filter(|hint| hint.topic != Topic::InvalidSetting || !stalled.contains(&hint.workload))
            .filter(|hint| !matches!(hint.topic, Topic::Kind | Topic::SkippedHook))
            .map(|hint| {
                let prose = wording.to_prose(&hint.problem);
                if hint.is_refused {
                    return self.report_refusal(Check::Chart, prose);
                }

                let message = format!("{}: {}", prose.object, prose.problem);
                let level = if hint.is_note { Level::Note } else { Level::Warning };
                self.finding(Check::Chart, level, message).with_fix(prose.fix)
            })
            .collect()
    }

    fn report_refusal(&self, check: Check, mut refusal: Prose) -> Finding {
        let Record { namespace, name, .. } = &**self.record;
        refusal.problem = format!("{}: {}", refusal.object, refusal.problem);
        Finding::refusal(check, format!("{namespace}/{name}"), refusal)
    }

    fn finding(&self, check: Check, level: Level, message: String) -> Finding {
        let Record { namespace, name, .. } = &**self.record;
        Finding::new(check, level, format!("{namespace}/{name}"), message)
    }

    /// The containers whose image `belay` keeps.
    fn containers_with_kept_image<'l>(&self, live: &'l LiveWorkload) -> Vec<&'l LiveContainer> {
        // The operator writes the annotation `release` with each image. Without it, an image
        // belongs to Helm unless the operator owns it. That happens after `helm upgrade --force`,
        // which removes the annotation.
        if live.annotation(self.prefix, AnnotationKey::Release).is_none() {
            let containers = live.containers.iter();
            return containers
                .filter(|container| container.is_owned_by(&live.operator_manager))
                .collect();
        }

        // A workload with `release` but without `repo` is not followed any more.
        if live.annotation(self.prefix, AnnotationKey::Repo).is_none() {
            return Vec::new();
        }
        live.followed_by_annotations(self.prefix)
    }

    fn report_drift(&self, object: &LiveWorkload, drift: &Drift, remedy: &Remedy) -> Finding {
        let LiveWorkload { kind, name, .. } = object;
        let Drift { path, chart, live, .. } = drift;
        let owners: Vec<_> = drift.owners.iter().map(Identity::manager).collect();

        // A field can both conflict and be refused. `outcome` then names the conflict, which is
        // what a plain upgrade reports. The message names the refusal, which force does not avoid.
        let outcome = if drift.conflicts {
            "Conflicts"
        } else if drift.is_refused {
            "Fails"
        } else {
            "Resets"
        };
        let verb = if drift.is_refused {
            "fails on"
        } else if drift.conflicts {
            "conflicts on"
        } else {
            "resets"
        };
        let refusal = if !drift.is_refused {
            ""
        } else if kind == "PersistentVolumeClaim" {
            "; the volume has grown and cannot shrink"
        } else {
            "; the API server refuses the chart's value"
        };
        let advice = remedy.advice(drift.is_refused);

        let [shown_chart, shown_live] = format_values(kind, [chart, live]);
        let shown_owners =
            if owners.is_empty() { "no owner".to_owned() } else { owners.join(", ") };
        let message = format!(
            "next `helm upgrade` {verb} {kind} {name} {path}: chart {shown_chart}, \
             live {shown_live} ({shown_owners}){refusal}{advice}"
        );

        let (chart_value, live_value) =
            if is_secret(kind) { (None, None) } else { (Some(chart), Some(live)) };
        let field = json!({
            "kind": kind, "name": name, "path": path.to_string(), "outcome": outcome,
            "chartValue": chart_value, "liveValue": live_value, "owners": owners,
        });

        let is_safe = *remedy == Remedy::KeptByDefault && self.used_belay;
        let finding = if is_safe {
            let message = format!(
                "the post-renderer keeps {kind} {name} {path}: chart {shown_chart}, live {shown_live}"
            );
            self.finding(Check::Fields, Level::Ok, message)
        } else {
            self.finding(Check::Fields, Level::Warning, message)
        };
        Finding { field: Some(field), ..finding }
    }

    /// Predicts how `belay` treats a field other than an image. `object` is from the manifest.
    fn choose_remedy(
        &self,
        object: &Value,
        live: &LiveWorkload,
        drift: &Drift,
        installed: &InstalledObject,
    ) -> Remedy {
        let newest = self.newest.find(object);
        let has_chart_changed = match (self.deployed.find(object), newest.clone()) {
            (Ok(deployed), Ok(newest)) => drift.is_changed_since(deployed, newest, &self.settings),
            _ => false,
        };

        if let Some(remedy) = remedy_for_replicas(drift, installed, has_chart_changed) {
            return remedy;
        }

        // `belay` keeps only the fields of some managers, such as controllers.
        if !drift.owners.iter().any(|owner| self.settings.keeps_fields_of(owner)) {
            return Remedy::Overwritten;
        }

        let keep_field = KeepField::new(&live.kind, &live.name, &drift.path).to_string();
        // The chart's own value, if `belay` has kept the field and recorded that in a comment.
        let chart_value =
            newest.as_ref().ok().and_then(|newest| newest.chart_values().get(&drift.path));
        if newest.is_ok_and(|newest| newest.is_random(&drift.path)) {
            Remedy::KeptByName(keep_field)
        } else if chart_value.is_some_and(ChartValue::is_always_kept) {
            Remedy::OnceKeptByName(keep_field)
        } else if has_chart_changed {
            Remedy::Delivered
        } else if chart_value.is_none()
            && self.record.status == "failed"
            && self.deployed.find(object).is_err()
            && !drift.owners.iter().any(|owner| self.settings.is_kept_in_doubt(owner))
        {
            // The failed revision has no comment on the field, and no deployed one can be compared.
            // So `belay` cannot know whether it delivered the value.
            Remedy::Overwritten
        } else {
            Remedy::KeptWithAll
        }
    }

    /// Finds hooks that run a different version than this container. Only Helm 3 is affected,
    /// because Helm 4 passes hooks to `belay`.
    fn check_hooks(
        &self,
        parsed: &ParsedChart,
        live: &LiveWorkload,
        container: &LiveContainer,
    ) -> Vec<Finding> {
        // Only a record that Helm 3 wrote names no apply method.
        if self.record.method != ApplyMethod::Unspecified {
            return Vec::new();
        }

        let next = NextUpgrade::new(
            self.record,
            &parsed.workloads,
            live,
            self.prefix,
            &self.settings.cluster_flags,
        );
        if let Some(refusal) = next.hidden_hook(container) {
            return vec![self.report_refusal(Check::Hooks, refusal)];
        }

        let rendered =
            match ChartImage::infer(self.record, chart::ContainerId::new(live, container)) {
                ChartImage::Sets(image) => Some(image),
                _ => None,
            };

        let mut findings = Vec::new();
        for hook in parsed.hooks.iter().filter(|hook| !runs_only_at_install(hook)) {
            let mut images = pod::images(hook).into_iter().map(|container| container.image);
            let skewed = images.find(|image| {
                jobs::is_skewed(image, rendered.as_deref(), &container.image)
                    && chart::is_from_chart(self.record, image)
            });
            let Some(image) = skewed else { continue };

            let message = format!(
                "the hook {} runs {image} while {} {} runs {}: Helm 3 hides hooks from \
                 post-renderers",
                kind_and_name(hook),
                live.kind,
                live.name,
                container.version(),
            );
            let fix = "include \"belay-image.image\" in the hook's template, or upgrade with \
                       Helm 4 and --post-renderer belay";
            findings.push(self.finding(Check::Hooks, Level::Warning, message).with_fix(fix));
        }
        findings
    }
}

/// Such a hook has ended before the first update.
fn runs_only_at_install(hook: &Value) -> bool {
    let phases = hook["metadata"]["annotations"][hooks::ANNOTATION].as_str().unwrap_or_default();
    phases.split(',').all(|phase| phase.trim().ends_with("-install"))
}

impl Guards {
    /// Adds what the admission policy `helmGuard` does to a Helm release's findings about the
    /// followed images of `workload`. If it keeps an image, that finding is no longer a problem.
    pub(crate) fn add_to_findings(
        &self,
        findings: &mut [Finding],
        workload: &DynamicObject,
        prefix: &AnnotationPrefix,
    ) {
        let live = LiveWorkload::from_object(workload, prefix);
        if live.annotation(prefix, AnnotationKey::Repo).is_none() {
            return;
        }

        let namespace = workload.namespace().unwrap_or_default();
        for container in live.followed_by_annotations(prefix) {
            let path = live.workload_kind().image_path(&container.name).to_string();
            for finding in
                findings.iter_mut().filter(|finding| finding.is_about_field(&live, &path))
            {
                let guard = self.guard_for(&namespace, &live, container, prefix);
                if guard.protects() {
                    finding.message = format!("{} {} {path}", live.kind, live.name);
                }
                if guard.lets_plain_helm_succeed() {
                    finding.level = Level::Ok;
                    finding.fix = None;
                }
                finding.message = format!("{}; {}", finding.message, guard.describe());
                finding.guard = Some(guard);
            }
        }
    }
}

/// Predicts how `belay` treats `replicas`, if the search for an autoscaler settles that.
/// `has_chart_changed` says whether the chart has changed the field since the deployed revision.
fn remedy_for_replicas(
    drift: &Drift,
    installed: &InstalledObject,
    has_chart_changed: bool,
) -> Option<Remedy> {
    if drift.path != replicas::path() {
        return None;
    }

    let search = installed.autoscaler.as_ref()?;
    match search {
        // A chart that changes the number to 0 stops the workload in spite of its autoscaler.
        Ok(Some(_)) if has_chart_changed && drift.chart == 0 => Some(Remedy::Delivered),
        // Only KEDA starts a workload from 0 by itself. Under any other autoscaler, the chart's 0
        // stops the workload again, even if the chart has not changed.
        Ok(Some(scaler)) if drift.chart == 0 && !scaler.is_keda => Some(Remedy::Overwritten),
        Ok(Some(_)) => Some(Remedy::KeptByDefault),
        _ if replicas::is_left_over(&drift.owners, search) => Some(Remedy::Overwritten),
        _ => None,
    }
}

fn is_image_of(drift: &Drift, live: &LiveWorkload, container: &LiveContainer) -> bool {
    drift.path == live.workload_kind().image_path(&container.name)
}

fn kind_and_name(object: &Value) -> String {
    let kind = object["kind"].as_str().unwrap_or("(no name)");
    let name = object["metadata"]["name"].as_str().unwrap_or("(no name)");
    format!("{kind} {name}")
}
