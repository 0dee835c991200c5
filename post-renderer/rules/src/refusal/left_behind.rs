//! Refuses a chart that gives a followed image to a workload which Belay would not update.
//!
//! Such a worker would stay on the chart's version for ever, while the application and its data
//! move on. The very same image and tag are no guess, so this is more than a hint.

use belay_api::annotations::AnnotationKey;
use belay_workload::WorkloadKind;

use super::Refusal;
use crate::{
    chart::{ChartWorkload, Runs},
    review::application::{Application, ApplicationPart},
};

impl Application<'_> {
    /// Returns one refusal for all the parts that would stay behind.
    pub(crate) fn refuse_left_behind(&self) -> Option<Refusal> {
        let parts = self.parts.iter().filter(|part| self.stays_behind(part));
        let left: Vec<_> = parts.map(|part| part.workload).collect();
        if left.is_empty() {
            return None;
        }

        let source = self.chart.applier.source();
        let name = &self.main_workload.name;
        let out_of_reach: Vec<_> =
            left.iter().copied().filter(|workload| !self.can_update(workload)).collect();

        let mut steps = Vec::new();
        if out_of_reach.len() < left.len() {
            steps.push(self.how_to_group());
        }
        if !out_of_reach.is_empty() {
            steps.push(format!(
                "Belay cannot update {} with it, so add to {name}: {}",
                join_names(&out_of_reach),
                self.may_differ_line(&out_of_reach),
            ));
        }
        if out_of_reach.len() < left.len() {
            let line = self.may_differ_line(&left);
            steps.push(format!("If the versions may differ, add only this to {name}: {line}"));
        }

        Some(Refusal {
            object: self.main_workload.to_string(),
            problem: format!(
                "the {source} gives its image to {} too, which would stay on that version while \
                 Belay updates {name}",
                join_names(&left)
            ),
            fix: steps.join(". "),
        })
    }

    fn stays_behind(&self, part: &ApplicationPart<'_>) -> bool {
        let workload = part.workload;
        // The operator follows a CronJob only as a member of a group.
        let is_followed = workload.is_followable()
            && workload.setting(AnnotationKey::Repo).is_some()
            && (workload.kind != WorkloadKind::CronJob.as_str()
                || workload.setting(AnnotationKey::Group).is_some());

        part.has_followed_image
            && workload.runs == Runs::Always
            && !workload.is_suspended
            && !is_followed
            && !workload.is_same_object(self.main_workload)
    }

    /// The annotation that names these workloads beside those that it names already.
    fn may_differ_line(&self, workloads: &[&ChartWorkload]) -> String {
        let present = self.main_workload.setting(AnnotationKey::MayDiffer).map(str::to_owned);
        let added = workloads
            .iter()
            .map(|workload| format!("{}/{}", workload.kind.to_lowercase(), workload.name));
        let entries: Vec<_> = present.into_iter().chain(added).collect();
        self.chart.annotation_line(AnnotationKey::MayDiffer, &entries.join(","))
    }
}

fn join_names(workloads: &[&ChartWorkload]) -> String {
    workloads.iter().map(|workload| workload.short_name()).collect::<Vec<_>>().join(", ")
}
