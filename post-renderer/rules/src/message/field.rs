//! The words for a replica count, a Job's image and any other field.

use belay_api::{annotations::AnnotationKey, shell::quote};

use super::{
    WayOut, Wording,
    harm::{shorten, shorten_hash},
    way::quote_all,
};
use crate::{
    helm::history::UnknownPrevious,
    problem::{Effect, FieldHarm, FieldWay},
    settings::Applier,
};

impl Wording<'_> {
    pub(super) fn describe_field_harm(self, harm: &FieldHarm) -> String {
        let applier = self.settings.applier;
        let source = applier.source();

        match harm {
            FieldHarm::StaysStopped => {
                "it stays at 0 replicas, because belay keeps the live count".to_owned()
            }
            FieldHarm::StoppedByFailedRevision => {
                "it stays at 0 replicas from a failed revision, because the chart sets no count"
                    .to_owned()
            }
            FieldHarm::NotStopped { .. } => format!(
                "it keeps its live count in place of 0, because the {source}'s earlier count is \
                 unknown"
            ),
            FieldHarm::CountReset { live, .. } => format!(
                "it gets the {source}'s count instead of {live}, because its autoscalers could not \
                 be listed"
            ),

            FieldHarm::JobStays { versions } => {
                let (running, chart) = shorten(versions);
                format!(
                    "it stays on {running} although the {source} says {chart}, because a Job \
                     cannot change"
                )
            }
            FieldHarm::JobStaysOld { versions } => {
                let (running, chart) = shorten(versions);
                format!(
                    "it cannot change from {running} to {chart}, and if a hook deletes it, it runs \
                     again with that old image"
                )
            }
            FieldHarm::JobNamedAfterVersion { versions, workload, .. } => {
                let (running, chart) = shorten(versions);
                format!(
                    "it stays on {chart}, which is in its name, while {workload} runs {running}"
                )
            }
            FieldHarm::JobGetsRunningImage { versions, workload } => {
                let (running, chart) = shorten(versions);
                format!("it gets {running} instead of the {source}'s {chart}, as {workload} does")
            }
            FieldHarm::JobBetweenVersions { version, workload, other } => {
                let (version, other) = (shorten_hash(version), shorten_hash(other));
                format!("it gets {version}, but {workload} runs {other}")
            }
            FieldHarm::JobNotUpdated { version, .. } => {
                let version = shorten_hash(version);
                format!("it may not run {version}, because the Job could not be read")
            }

            FieldHarm::KeptInDoubt { path, .. } => {
                format!(
                    "{path} keeps its live value, because the {source}'s earlier one is unknown"
                )
            }
            FieldHarm::ResetInDoubt { path, manager, .. } => format!(
                "{path} is left to {} although {manager} set it, as the {source} may have changed \
                 it",
                applier.name()
            ),
            FieldHarm::InvalidValue { path, manager } => format!(
                "{path} gets the {source}'s value, because the API server refuses the one from \
                 {manager}"
            ),
            FieldHarm::NoDryRun => {
                "its dry run failed, so its managedFields alone decide".to_owned()
            }
            FieldHarm::RecordTooLarge { path, kibibytes } => format!(
                "with its live {path}, this revision takes about {kibibytes} KiB, and Helm can \
                 store only 1024"
            ),
            FieldHarm::SecretInOutput { path } => {
                format!("the output has the live value of {path}")
            }
            FieldHarm::SetByHand { key, effect, chart, live } => {
                self.describe_setting(*key, *effect, chart, live)
            }

            FieldHarm::UnknownAutoscalers { .. } => {
                "its replicas could be reset, because its autoscalers could not be listed"
                    .to_owned()
            }
            FieldHarm::UnknownJob { .. } => {
                "belay cannot choose its image, because the Job could not be read".to_owned()
            }
            FieldHarm::UnlocatedConflict { field, manager } => {
                format!("{manager} owns {field}, which cannot be found in the manifest")
            }
            FieldHarm::NotText { path, manager } => {
                format!("{path} cannot keep its live value, because that of {manager} is not text")
            }
        }
    }

    fn describe_setting(
        self,
        key: AnnotationKey,
        effect: Effect,
        chart: &str,
        live: &str,
    ) -> String {
        let applier = self.settings.applier;
        let source = applier.source();
        let name = self.prefix.key(key);

        match effect {
            Effect::Replaces => {
                format!("the {source}'s {name}: {chart:?} replaces {live:?}, which was set by hand")
            }
            Effect::Keeps if key == AnnotationKey::Hold => format!(
                "{name}: {live:?} stays, because an {} never ends a person's hold",
                applier.command()
            ),
            Effect::Keeps => format!(
                "{name}: {live:?} was set by hand, and stays until the {source} changes its \
                 {chart:?}"
            ),
            Effect::Restores => {
                format!("the {source} brings back {name}: {chart:?}, which was removed by hand")
            }
            Effect::Removes => format!(
                "the {source} drops {name}, so {} also removes {live:?}, which was set by hand",
                applier.name()
            ),
        }
    }

    pub(super) fn describe_field_way(self, way: &FieldWay) -> WayOut {
        let applier = self.settings.applier;
        let source = applier.source();
        let place = applier.place_of_settings();

        match way {
            FieldWay::Start { count, namespace, workloads } => {
                let arguments = format!("scale {} --replicas={count}", quote_all(workloads));
                WayOut::command("to start it", self.kubectl(&arguments, namespace))
            }
            FieldWay::Stop { why, namespace, workload } => {
                let arguments = format!("scale {} --replicas=0", quote(workload));
                let advice = self.after_doubt(why, "if it should stop, run");
                WayOut::command(advice, self.kubectl(&arguments, namespace))
            }
            FieldWay::DeleteJobs { namespace, jobs } => WayOut::command(
                format!("to run it again, {} once more after", applier.command()),
                self.kubectl(&format!("delete {}", quote_all(jobs)), namespace),
            ),
            FieldWay::Keep { field, why, is_once } => {
                let start = self.after_doubt(why, "if the live value is right");
                let option = format!("--keep-field={field}");
                if *is_once {
                    return self.run_once_with(&start, &option);
                }
                WayOut::command(format!("{start}, add"), self.option(&option))
            }
            FieldWay::SetChartValue => {
                WayOut::advice(format!("if the {source}'s value is right, set it with kubectl"))
            }
            FieldWay::TakeOutOfChart => {
                WayOut::advice(format!("take that field out of the {source}"))
            }
            FieldWay::NarrowOwners => WayOut::advice(
                "if the live value may be reset, leave its owner out of --keep-owner",
            ),
            FieldWay::RenderUnderData => WayOut::advice("render that field under data"),
            FieldWay::KeepOutOfLogs => WayOut::advice("keep the output out of logs"),
            FieldWay::AdoptSetting { key, value } => WayOut::command(
                format!("to keep it for good, put into {place}"),
                self.yaml(*key, value),
            ),
            FieldWay::DropSetting => {
                WayOut::advice(format!("to remove it for good, take it out of {place}"))
            }
        }
    }

    /// Puts the reason for a doubt before some advice.
    fn after_doubt(self, why: &UnknownPrevious, advice: &str) -> String {
        match self.settings.applier {
            Applier::Helm => format!("{why}, so {advice}"),
            // The reason is always that there is no Helm release.
            Applier::Kubectl => advice.to_owned(),
        }
    }
}
