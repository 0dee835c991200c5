//! Decides when a workload gets an [`UpgradeMark`]: only while the running Helm may write another
//! image than the live one. An ordinary upgrade therefore writes none.

use std::collections::BTreeSet;

use belay_workload::{ContainerName, LiveContainer, UpgradeMark};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

/// How long a mark counts if nobody renews or ends it, as when Helm's container is killed.
const LIFETIME: SignedDuration = SignedDuration::from_mins(1);

/// An image that Helm may write.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Stale {
    pub container: ContainerName,
    pub image: String,
    /// Whether the container ran it when the chart was rendered.
    pub was_live: bool,
}

/// An image of the chart that a person lets in.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Accepted {
    pub image: String,
    /// What a rollback of this upgrade may restore in its place.
    pub earlier: Option<String>,
}

/// A live workload.
#[derive(Debug, Clone)]
pub struct Sight<'a> {
    /// Each with the time of Helm's last write, if Helm owns the image.
    pub containers: Vec<(&'a LiveContainer, Option<Timestamp>)>,
    /// The annotation `release`, which changes with each move by the operator.
    pub release: Option<&'a str>,
    pub mark: Option<UpgradeMark>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Edit {
    Set(UpgradeMark),
    Remove,
}

/// What one run of Helm may do to one workload.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Exposure {
    stale: Vec<Stale>,
    accepted: Vec<Accepted>,
    release: Option<String>,
    has_moved: bool,
    /// The last mark of this run. Any other belongs to another run.
    own: Option<UpgradeMark>,
}

impl Exposure {
    pub fn new(stale: Vec<Stale>, accepted: Vec<Accepted>, release: Option<&str>) -> Self {
        Self { stale, accepted, release: release.map(str::to_owned), has_moved: false, own: None }
    }

    pub fn has_accepted(&self) -> bool {
        !self.accepted.is_empty()
    }

    /// Whether Helm is known to have an image that is not the live one.
    pub fn is_at_risk(&self) -> bool {
        self.has_moved || self.has_accepted() || self.stale.iter().any(|stale| !stale.was_live)
    }

    pub fn while_helm_runs(&mut self, sight: &Sight<'_>, now: Timestamp) -> Option<Edit> {
        self.notice(sight);
        // This machine's clock may be behind that of the API server.
        let writes = sight.containers.iter().filter_map(|(_, written)| *written);
        let now = writes.fold(now, Timestamp::max);
        let is_fresh = sight.mark == self.own
            && self.own.as_ref().is_some_and(|own| now.duration_until(own.until) > LIFETIME / 2);
        if is_fresh || !self.is_at_risk() {
            return None;
        }
        let until = Timestamp::from_second(now.as_second() + LIFETIME.as_secs()).ok()?;
        let images = self
            .accepted
            .iter()
            .flat_map(|accepted| accepted.earlier.iter().chain([&accepted.image]));
        self.own = Some(UpgradeMark { unguarded: images.cloned().collect(), ..self.mark(until) });
        self.own.clone().map(Edit::Set)
    }

    /// The mark stays only for an accident or an accepted image that the operator may not have seen
    /// yet, and then covers no later write.
    pub fn after_helm(&mut self, sight: &Sight<'_>) -> Option<Edit> {
        self.notice(sight);
        let news = sight.containers.iter().find_map(|(live, written)| {
            let is_outdated = self.stale.iter().any(|stale| {
                stale.container == live.name
                    && UpgradeMark::is_same(&stale.image, &live.image)
                    && (self.has_moved || !stale.was_live)
            });
            let mut accepted = self.accepted.iter();
            let is_accepted =
                accepted.any(|accepted| UpgradeMark::is_same(&accepted.image, &live.image));
            if is_outdated || is_accepted { *written } else { None }
        });
        match news {
            Some(written) => Some(Edit::Set(self.mark(written))),
            None if self.own.is_some() && sight.mark == self.own => Some(Edit::Remove),
            None => None,
        }
    }

    /// A replacing upgrade removes the annotation `release`, which is no move.
    fn notice(&mut self, sight: &Sight<'_>) {
        self.has_moved |= sight.release.is_some() && sight.release != self.release.as_deref();
    }

    fn mark(&self, until: Timestamp) -> UpgradeMark {
        UpgradeMark {
            images: self.stale.iter().map(|stale| stale.image.clone()).collect(),
            accepted: self.accepted.iter().map(|accepted| accepted.image.clone()).collect(),
            unguarded: BTreeSet::new(),
            until,
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// The second of a look, or `None` after Helm's end; the live image, and the second at which
    /// Helm wrote it; the annotation `release`; and the second until which a mark then counts.
    type Look = (Option<i64>, &'static str, Option<i64>, &'static str, Option<i64>);

    /// `till:2` ran as the Release `b` when the chart was rendered.
    #[rstest]
    #[case::an_ordinary_upgrade("till:2", &[
        (Some(0), "till:2", None, "b", None),
        (None, "till:2", Some(1), "b", None),
    ])]
    #[case::a_long_upgrade_that_succeeds("till:1", &[
        (Some(0), "till:2", None, "b", Some(60)),
        (Some(29), "till:2", None, "b", Some(60)),
        (Some(30), "till:2", None, "b", Some(90)),
        (None, "till:2", None, "b", None),
    ])]
    #[case::an_automatic_rollback("till:1", &[
        (Some(0), "till:2", None, "b", Some(60)),
        (None, "mirror.example/till:1", Some(7), "b", Some(7)),
    ])]
    #[case::an_update_during_a_hook("till:2", &[
        (Some(5), "till:3", None, "c", Some(65)),
        (None, "till:2", Some(9), "c", Some(9)),
    ])]
    #[case::an_update_between_two_looks("till:2", &[(None, "till:2", Some(1), "c", Some(1))])]
    #[case::a_slow_clock("till:1", &[(Some(0), "till:1", Some(900), "b", Some(960))])]
    fn a_mark_lasts_as_long_as_the_danger(#[case] image: &str, #[case] looks: &[Look]) {
        let at = |second| Timestamp::from_second(second).unwrap();
        let name: ContainerName = "app".parse().unwrap();
        let stale =
            Stale { container: name.clone(), image: image.to_owned(), was_live: image == "till:2" };
        let mut exposure = Exposure::new(vec![stale], Vec::new(), Some("b"));
        let mut mark = None;
        for &(now, image, written, release, until) in looks {
            let live = LiveContainer { name: name.clone(), image: image.to_owned() };
            let containers = vec![(&live, written.map(at))];
            let sight = Sight { containers, release: Some(release), mark: mark.clone() };
            let edit = match now {
                Some(now) => exposure.while_helm_runs(&sight, at(now)),
                None => exposure.after_helm(&sight),
            };
            match edit {
                Some(Edit::Set(new)) => mark = Some(new),
                Some(Edit::Remove) => mark = None,
                None => {}
            }
            assert_eq!(mark.as_ref().map(|mark| mark.until), until.map(at), "at {now:?}");
        }
    }
}
