//! Warns of an upgrade that breaks the rollback to the deployed revision, or refuses it if Helm is
//! to roll back by itself.

use belay_api::annotations::AnnotationKey;
use belay_render_rules::{
    Apply,
    history::Previous,
    hooks::is_hook,
    jobs,
    kept::KeptImage,
    way_back::{self, LeftBehind, Upgrade},
};
use belay_workload::WorkloadKind;
use memchr::memmem::Finder;
use serde_json::json;

use crate::{
    cluster::{Located, Reference},
    helm::Command,
    program::{
        decide::Decisions,
        read::{Connection, Reader, Run},
    },
    report::Report,
    scan::Manifest,
    split::split,
};

/// The field manager of a dry run that the chart's `helmGuard` judges as if Helm had written it.
const ROLLBACK_CHECK: &str = "belay-rollback-check";

pub(super) struct Check<'a> {
    pub(super) run: &'a Run<'a>,
    pub(super) reader: &'a Reader,
    pub(super) decisions: &'a Decisions<'a>,
}

impl Check<'_> {
    /// `output` is what Helm is about to apply.
    pub(super) fn output(&self, output: &[u8], report: &mut Report) -> Result<(), String> {
        let Run { context, observed, revisions, settings, is_helm_4, .. } = self.run;
        let helm = context.parent.helm();
        let may_be_an_upgrade = match helm {
            Some(helm) => helm.command == Command::Upgrade,
            None => *is_helm_4 && self.reader.connection.is_some(),
        };
        if !may_be_an_upgrade || context.cli.offline || context.cli.live.is_some() {
            return Ok(());
        }

        let is_automatic = helm.is_some_and(|helm| helm.rollback_on_failure);
        let history = match (&revisions.restored, &revisions.history) {
            (Some(restored), _) if is_automatic => restored,
            (_, Ok(history)) => history,
            (_, Err(why)) => {
                let may_break = settings.apply == Apply::ServerSide
                    || is_automatic && (*is_helm_4 || !self.decisions.kept.is_empty());
                if may_break && !observed.is_new() {
                    report.warn([format!(
                        "whether a rollback of this upgrade would work is unknown: {why}"
                    )]);
                }
                return Ok(());
            }
        };
        let deployed = || {
            let objects = history.current();
            objects.filter(|object| matches!(&*object.record().status, "deployed" | "superseded"))
        };
        let stripped: Vec<_> =
            deployed().filter(|it| !way_back::stripped(*it).is_empty()).collect();
        if let Some(last) =
            deployed().next().filter(|_| self.decisions.strips() && stripped.is_empty())
        {
            let first = way_back::FIRST_STRIP.to_owned();
            // Such a rollback is one flag away only for a release that was applied client-side.
            if last.record().apply == Apply::ClientSide {
                report.warn([first]);
            } else {
                report.notes.push(first);
            }
        }
        let references: Vec<_> =
            stripped.iter().map(|it| Reference::of(it.object(), &observed.namespace)).collect();
        let words: Vec<_> =
            references.iter().map(|it| [it.kind, it.name].map(Finder::new)).collect();
        let output = Manifest {
            input: output,
            documents: split(output),
            targets: Vec::new(),
            prefix: "".into(),
        };
        let (mut next, _) = output
            .objects(|body| words.iter().any(|both| both.iter().all(|it| it.find(body).is_some())));
        // Helm deletes an object that has become a hook.
        next.retain(|object| !is_hook(&object.value));
        let memos: Vec<_> = self.decisions.memos.iter().map(|(_, memo)| memo).collect();
        let mut refusals = Vec::new();
        for (&previous, live) in stripped.iter().zip(self.reader.objects(observed, &references)) {
            let upgrade = Upgrade {
                previous,
                live: live.as_ref().map(|live| live.as_ref().map(|live| &live.value)),
                next: next
                    .iter()
                    .map(|it| &it.value)
                    .find(|it| history.is_same(it, previous.object())),
                rolls_back_client_side: settings.apply == Apply::ClientSide
                    && (is_automatic || settings.force || !is_helm_4),
            };
            let path = live.as_ref().ok().and_then(|live| live.as_ref()?.path.as_deref());
            let left =
                upgrade.left_behind(&memos, settings).filter(|it| self.is_in_the_way(path, it));
            report.warn(left.map(|it| it.sentence));
            match upgrade.danger(settings) {
                Some(danger) if danger.is_certain && is_automatic => refusals.push(danger.sentence),
                Some(danger) => {
                    let record = previous.record();
                    let advice = way_back::advice(record);
                    // An accepted image cannot arrive in any other way, so the fields do not
                    // matter.
                    let mut images = self.decisions.pods.iter().flat_map(|pod| &pod.verdicts);
                    if images.any(|verdict| verdict.is_accepted) {
                        let revision = record.revision;
                        report.hint([format!(
                            "a rollback to revision {revision} may fail; {advice}"
                        )]);
                    } else {
                        report.warn([format!("{}; {advice}", danger.sentence)]);
                    }
                }
                None => {}
            }
        }
        if let Some(first) = stripped.first().filter(|_| !refusals.is_empty()) {
            return Err(format!(
                "--rollback-on-failure (--atomic) is refused, and nothing was changed: {}. Upgrade \
                 once without that flag; {}",
                refusals.join("; "),
                way_back::advice(first.record()),
            ));
        }
        if is_automatic {
            report.warn(deployed().filter_map(|object| self.outdated_image(object)));
        }
        Ok(())
    }

    fn is_in_the_way(&self, path: Option<&str>, left: &LeftBehind) -> bool {
        let Some((Connection { cluster, runtime }, path)) =
            self.reader.connection.as_ref().zip(path)
        else {
            return false;
        };
        let accepts = |object| runtime.block_on(cluster.accepts(path, object, &left.manager));
        accepts(&left.with) == Some(false) && accepts(&left.without) == Some(true)
    }

    /// Whether admission refuses a dry run of the image that the revision has in place of a kept one.
    fn is_refused(&self, previous: Previous<'_>, kept: &KeptImage) -> bool {
        let reference = Reference::of(previous.object(), &self.run.observed.namespace);
        let Some(Ok(Some(Located { path: Some(path), .. }))) =
            self.reader.objects(self.run.observed, &[reference]).pop()
        else {
            return false;
        };
        let images = jobs::images(previous.object());
        let stored = images.iter().find(|image| image.container == kept.container);
        let (Some(stored), Some(Connection { cluster, runtime }), Ok(kind)) =
            (stored, &self.reader.connection, reference.kind.parse::<WorkloadKind>())
        else {
            return false;
        };
        let pod = json!({ stored.list: [{ "name": stored.container, "image": stored.image }] });
        let mut object = kind.with_pod_spec(pod);
        object["apiVersion"] = reference.api_version.into();
        object["kind"] = reference.kind.into();
        object["metadata"] = json!({ "name": reference.name });
        runtime.block_on(cluster.accepts(&path, &object, ROLLBACK_CHECK)) == Some(false)
    }

    /// Returns a warning if the revision has an image that is no longer the live one, unless
    /// Helm can write it and the operator then repairs that.
    fn outdated_image(&self, previous: Previous<'_>) -> Option<String> {
        let Reference { kind, namespace, name, .. } =
            Reference::of(previous.object(), &self.run.observed.namespace);
        let workload = format!("{kind} {namespace}/{name}");
        let mut kept = self.decisions.kept.iter().filter(|it| it.workload() == workload);
        let images = jobs::images(previous.object());
        let is_outdated = |kept: &KeptImage| {
            images.iter().any(|it| it.container == kept.container && it.image != kept.live)
        };
        let outdated = kept.find(|kept| is_outdated(kept))?;
        let conflicts =
            self.run.settings.apply == Apply::ServerSide && !self.run.settings.force_conflicts;
        let annotations = &previous.object()["metadata"]["annotations"];
        let repo = self.run.context.cli.annotation_prefix.key(AnnotationKey::Repo);
        let is_repaired = outdated.target.is_some() || annotations.get(repo).is_some();
        let harm = match (is_repaired, conflicts) {
            (true, false) if self.is_refused(previous, outdated) => {
                "be refused by an admission policy, such as helmGuard=deny, and leave the new values \
                 live. Install Belay's chart with helmGuard=keep, or make this upgrade without \
                 --rollback-on-failure (--atomic)"
            }
            (true, false) => return None,
            (true, true) => {
                "conflict and leave the new values live. Add --force-conflicts: the rollback then \
                 works, and the operator puts the image right"
            }
            (false, _) => {
                "conflict or reset it. Make this upgrade without --rollback-on-failure (--atomic)"
            }
        };
        Some(format!(
            "Helm rolls back on failure, without belay: revision {} has another image for \
             {workload}, so that rollback would {harm}",
            previous.record().revision
        ))
    }
}
