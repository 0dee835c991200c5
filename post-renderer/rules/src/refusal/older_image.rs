//! Refuses to replace a running image with the chart's older one, where `belay` keeps none.
//!
//! `belay` keeps an image only from Belay's first update on, and only while Belay follows its
//! container. Before and after that time, the chart's tag may lag behind the running one as well.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, shell::quote};
use belay_workload::{ContainerName, image::has_same_repository, order::Order};

use super::{Downgrade, Refusal, how_to_name_running};
use crate::{Applier, ObjectName, Settings, history::ChartChange};

/// A container that exists, and that gets the chart's image.
#[derive(Debug, Clone)]
pub struct PassedImage<'a> {
    pub workload: ObjectName<'a>,
    pub container: ContainerName,
    pub chart: &'a str,
    pub running: &'a str,
    pub order: &'a Order,
    pub change: ChartChange,
    pub standing: Standing,
    /// Whether the operator has updated the workload.
    pub is_updated: bool,
    /// Whether the running image has no field manager, as `kubectl release leave` leaves it.
    pub is_unowned: bool,
    /// Whether the running image is the chart's from an upgrade that has failed.
    pub is_from_failed_upgrade: bool,
}

/// What Belay has to do with a container after this upgrade.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Standing {
    /// Belay will update it.
    Followed,
    /// It is no longer followed, while its workload still is.
    LeftOut,
    /// Its workload, which has this target, loses the annotation `repo`.
    Dropped { target: String },
    /// Belay only observes it, or does not follow it.
    Other,
}

impl PassedImage<'_> {
    /// Ask this only about an image that `--accept-image` has not accepted.
    pub fn refuse_older(&self, prefix: &AnnotationPrefix, settings: &Settings) -> Option<Refusal> {
        let downgrade = Downgrade::find(self.chart, self.running, self.order)?;
        if !self.is_unwanted(downgrade, settings) {
            return None;
        }

        let Downgrade { chart, running, .. } = downgrade;
        let source = settings.applier.source();
        let repo = prefix.key(AnnotationKey::Repo);
        let (cause, fix) = match &self.standing {
            Standing::Dropped { target } => {
                (format!("it loses {repo}"), self.how_to_stay_or_leave(target, running, settings))
            }
            Standing::LeftOut => (
                format!("Belay would no longer follow the container {}", self.container),
                self.how_to_keep_or_accept(running, settings),
            ),
            Standing::Followed => (
                "belay keeps an image only after Belay's first update".to_owned(),
                self.how_to_keep_or_accept(running, settings),
            ),
            Standing::Other => (
                format!("the {source} does not know that version"),
                self.how_to_keep_or_accept(running, settings),
            ),
        };
        Some(Refusal {
            object: self.workload.to_string(),
            problem: format!(
                "it would go back from {running} to the {source}'s {chart}, because {cause}"
            ),
            fix,
        })
    }

    fn is_unwanted(&self, downgrade: Downgrade<'_>, settings: &Settings) -> bool {
        let is_changed = self.change == ChartChange::Yes;
        let is_left_over = self.is_unowned && !is_changed;
        // The option decides about followed images one by one, and covers all others.
        let is_accepted = settings.accept_image.covers(self.workload.kind, self.workload.name);

        match self.standing {
            Standing::Followed => {
                let undoes_failure = self.is_from_failed_upgrade && self.change == ChartChange::No;
                let is_accepted_move =
                    settings.accept_repository && !has_same_repository(self.chart, self.running);
                (downgrade.has_order || is_left_over) && !undoes_failure && !is_accepted_move
            }
            // A new commit is no way back. Nor is a changed tag of a workload that Belay has never
            // updated, and now gives up.
            Standing::LeftOut | Standing::Dropped { .. } => {
                !is_accepted && (!is_changed || (downgrade.has_order && self.is_updated))
            }
            Standing::Other => !is_accepted && is_left_over,
        }
    }

    /// `kubectl release values` prints only what Belay follows now, so this names the tag.
    fn how_to_keep_or_accept(&self, running: &str, settings: &Settings) -> String {
        let needs_name = settings.has_several_images || self.change != ChartChange::Yes;
        format!(
            "To keep that version, {}. To go back, {}",
            how_to_name_running(running, None, settings),
            settings.applier.accept_advice(needs_name.then_some(self.workload.name)),
        )
    }

    fn how_to_stay_or_leave(&self, target: &str, running: &str, settings: &Settings) -> String {
        let namespace = self.workload.namespace;
        let how_to_keep = how_to_name_running(running, Some(namespace), settings);
        let command = |verb: &str| {
            let arguments = format!("release {verb} {} -n {}", quote(target), quote(namespace));
            settings.cluster_flags.kubectl(arguments)
        };

        // `kubectl release values` needs the target, so it comes before `leave`.
        let how_to_leave = match settings.applier {
            Applier::Helm => format!("{how_to_keep}. Just before that upgrade, run"),
            Applier::Kubectl => format!("{how_to_keep}, and run"),
        };
        format!(
            "Put that annotation back into {}, and use `{}` if you only want to stop the updates. \
             To leave Belay and keep that version, {how_to_leave} `{}`",
            settings.applier.place_of_settings(),
            command("hold"),
            command("leave"),
        )
    }
}
