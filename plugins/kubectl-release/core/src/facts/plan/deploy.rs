//! Previews a request of `deploy`, and reads the requests that the workloads carry.

use std::{cell::OnceCell, collections::BTreeMap};

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::{
    annotations::annotation,
    observed::Observed,
    plan::{Choice, HelmForecast, foresee_deploy, foresee_helm_deploy, why_request_is_closed},
    settings::Settings,
    stored::deploy::{DeployRequest, Refusal},
};
use jiff::Timestamp;

use crate::facts::{live::LiveWorkload, snapshot::Snapshot};

/// The targets that a request is for: one, or all members of a group.
#[derive(Clone, Copy)]
pub struct Members<'a> {
    pub all: &'a [Snapshot],
    pub is_frozen: bool,
    pub prefix: &'a AnnotationPrefix,
    pub now: Timestamp,
}

impl<'a> Members<'a> {
    /// The target, and those members of its group that were read with it.
    pub fn of(snapshot: &'a Snapshot, prefix: &'a AnnotationPrefix, now: Timestamp) -> Self {
        Self { all: snapshot.known_members(), is_frozen: snapshot.is_frozen, prefix, now }
    }

    /// The member that every command writes first, so that its request decides between two jobs.
    pub fn first(self) -> Option<&'a Snapshot> {
        self.all.iter().min_by_key(|member| &member.name)
    }

    pub fn live(self, member: &Snapshot) -> Option<LiveWorkload> {
        member.live(self.prefix)
    }

    /// Prepares to ask the operator's rules about any of the members.
    pub fn foresight(self) -> Foresight<'a> {
        Foresight { members: self, input: OnceCell::new() }
    }

    /// Predicts what the operator will make of the tag `typed` for each member.
    pub fn preview_all(self, typed: &str) -> Result<Vec<Choice>, Refusal> {
        let foresight = self.foresight();
        self.all.iter().map(|member| foresight.preview(member, typed)).collect()
    }

    pub fn request_on(self, member: &Snapshot) -> Option<DeployRequest> {
        DeployRequest::parse(annotation(
            &member.workload()?.metadata,
            self.prefix,
            AnnotationKey::Deploy,
        )?)
    }
}

/// Asks the operator's rules about the members. Their objects are converted once for all of them.
pub struct Foresight<'a> {
    members: Members<'a>,
    input: OnceCell<Result<EngineInput, Refusal>>,
}

struct EngineInput {
    observed: BTreeMap<String, Observed>,
    settings: Settings,
}

impl Foresight<'_> {
    /// Predicts what the operator will make of the tag `typed` for one member.
    pub fn preview(&self, member: &Snapshot, typed: &str) -> Result<Choice, Refusal> {
        let (observed, settings) = self.engine_input(member)?;
        foresee_deploy(observed, settings, self.members.now, typed)
    }

    /// Checks the tag `typed` for one member, before Helm deploys it.
    pub fn preview_for_helm(&self, member: &Snapshot, typed: &str) -> HelmForecast {
        match self.engine_input(member) {
            Ok((observed, settings)) => {
                foresee_helm_deploy(observed, settings, self.members.now, typed)
            }
            Err(refusal) => HelmForecast::Refused(refusal),
        }
    }

    /// Why the request with this `id` will not begin an update on the member.
    pub fn why_closed(&self, member: &Snapshot, id: &str) -> Option<&'static str> {
        let (observed, settings) = self.engine_input(member).ok()?;
        why_request_is_closed(observed, settings, self.members.now, id)
    }

    fn engine_input(&self, member: &Snapshot) -> Result<(&Observed, &Settings), Refusal> {
        let members = self.members;
        let input = self.input.get_or_init(|| {
            let stored = members.stored(member).map_err(|why| Refusal::other(why.to_string()))?;
            Ok(EngineInput {
                observed: stored.observe_all(members.now),
                settings: stored.settings(),
            })
        });

        let input = input.as_ref().map_err(Clone::clone)?;
        let unreadable =
            || Refusal::other(format!("the workload of {} cannot be read", member.name));
        Ok((input.observed.get(&member.name).ok_or_else(unreadable)?, &input.settings))
    }
}
