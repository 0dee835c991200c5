//! Asks the engine about the image of each container, and collects the images that are kept.

use std::cmp::Ordering;

use belay_api::{TargetName, annotations::AnnotationKey};
use belay_render_rules::{
    Decision, Followed, Live, Question, Role, Settings, Verdict,
    history::Change,
    kept::{self, Following, KeptImage},
    memo::Memo,
};
use belay_workload::{ContainerName, image::ImageRef};

use crate::{
    cluster::Outlook,
    program::{Context, followed::FollowedContainers, observe::Observed, signature},
    scan::{Container, Manifest, Target},
};

/// The index of a target, and of a container in it.
pub(super) type ContainerIndex = (usize, usize);

pub(super) type Verdicts = Vec<(ContainerIndex, Verdict)>;

/// The containers of a manifest, and their live state.
#[derive(Clone, Copy)]
pub(super) struct Images<'a> {
    pub(super) context: &'a Context,
    pub(super) manifest: &'a Manifest<'a>,
    pub(super) observed: &'a Observed,
    /// One for each target of the manifest.
    pub(super) followed: &'a [FollowedContainers],
}

impl<'a> Images<'a> {
    pub(super) fn at(self, (target, container): ContainerIndex) -> (&'a Target, &'a Container) {
        let target = &self.manifest.targets[target];
        (target, &target.containers[container])
    }

    pub(super) fn decide(self, settings: &Settings) -> Verdicts {
        let targets = self.manifest.targets.iter().enumerate();
        let places = targets
            .filter(|(_, target)| self.observed.covers(target))
            .flat_map(|(index, target)| (0..target.containers.len()).map(move |at| (index, at)));
        let mut verdicts: Verdicts = places
            .map(|at| (at, belay_render_rules::decide(&self.question(at), settings)))
            .collect();
        if !settings.offline && verdicts.iter().any(|(at, _)| self.group(*at).is_some()) {
            let kept = self.kept(&verdicts);
            for (at, verdict) in verdicts.iter_mut().filter(|it| it.1.decision == Decision::PASS) {
                let leader = self.leader(*at, &kept);
                if let Some(joining) = leader
                    .and_then(|it| kept::joining(&self.question(*at), self.is_new_member(*at), it))
                {
                    *verdict = joining;
                }
            }
        }
        for pod in verdicts.chunk_by_mut(|(one, _), (next, _)| one.0 == next.0) {
            self.align(pod);
        }
        if settings.accept_image {
            for (at, verdict) in &mut verdicts {
                if let Some(accepted) =
                    kept::accepted(&self.question(*at), verdict, self.following(*at))
                {
                    *verdict = accepted;
                }
            }
        }
        verdicts
    }

    /// Gives the containers of one pod the image that is kept in place of theirs.
    fn align(self, pod: &mut [(ContainerIndex, Verdict)]) {
        let kept = |(at, verdict): &(ContainerIndex, Verdict)| {
            let live = verdict.decision.image().filter(|_| self.following(*at) != Following::No)?;
            Some((self.at(*at).1.image.as_deref()?, live.to_owned()))
        };
        let kept: Vec<_> = pod.iter().filter_map(kept).collect();
        for (at, verdict) in pod {
            if !matches!(verdict.decision, Decision::Pass { .. }) || verdict.is_accepted {
                continue;
            }
            let container = self.at(*at).1;
            let same = kept.iter().find(|(chart, _)| container.image.as_deref() == Some(chart));
            let Some(leader) =
                same.map(|(_, live)| live.as_str()).or_else(|| self.predecessor(*at))
            else {
                continue;
            };
            let is_init = container.full_name().is_init;
            if let Some(beside) =
                kept::beside(&self.question(*at), self.following(*at), is_init, leader)
            {
                *verdict = beside;
            }
        }
    }

    /// The live image of a followed container that the chart drops, and that has the repository and
    /// variant of this one. That is how a renamed container looks.
    pub(super) fn predecessor(self, at: ContainerIndex) -> Option<&'a str> {
        let (target, container) = self.at(at);
        let found = self.observed.found(target).filter(|_| self.following(at) != Following::No)?;
        found.annotation(AnnotationKey::Release)?;
        let chart: ImageRef = container.image.as_deref()?.trim().parse().ok()?;
        let is_dropped = |name: &&ContainerName| {
            target.containers.iter().all(|other| other.full_name() != **name)
        };
        let dropped = self.followed[at.0].now.iter().filter(is_dropped);
        dropped.filter_map(|name| found.image(name)).find(|live| {
            live.parse::<ImageRef>().is_ok_and(|live| {
                live.repository().is_copy_of(chart.repository()) && !live.is_other_variant(&chart)
            })
        })
    }

    pub(super) fn following(self, at: ContainerIndex) -> Following {
        self.followed[at.0].following(&self.at(at).1.full_name())
    }

    fn outlook(self, at: ContainerIndex) -> Outlook {
        let (target, container) = self.at(at);
        if self.following(at) != Following::No {
            Outlook::Followed {
                is_followed_now: self.followed[at.0].now.contains(&container.full_name()),
            }
        } else if self.observed.upcoming(self.context, target, AnnotationKey::Repo).is_some() {
            Outlook::LeftOut
        } else {
            Outlook::NoRepo
        }
    }

    pub(super) fn question(self, at: ContainerIndex) -> Question<'a> {
        let (target, container) = self.at(at);
        Question {
            kind: target.kind.as_str(),
            namespace: self.observed.namespace_of(target),
            name: target.name.as_deref().unwrap_or("(no name)"),
            container: container.name.as_deref().unwrap_or("(no name)"),
            role: if target.hook { Role::Hook } else { Role::Workload },
            chart_image: container.image.as_deref(),
            has_image: container.has_image,
            chart_annotation: target.annotations.get("image").map(String::as_str),
            live: if target.hook || self.context.cli.offline {
                Live::NotFound
            } else {
                self.observed.live(self.context, target, container, self.outlook(at))
            },
        }
    }

    /// The group in which Belay follows this container after the upgrade.
    fn group(self, at: ContainerIndex) -> Option<&'a str> {
        let upcoming = |key| self.observed.upcoming(self.context, self.at(at).0, key);
        if self.following(at) == Following::No || upcoming(AnnotationKey::Mode) == Some("observe") {
            return None;
        }
        upcoming(AnnotationKey::Group)
    }

    fn is_new_member(self, at: ContainerIndex) -> bool {
        self.observed.found(self.at(at).0).is_none_or(|live| {
            live.annotation(AnnotationKey::Repo).is_none()
                || live.annotation(AnnotationKey::Group) != self.group(at)
        })
    }

    /// A followed member of the container's group that has the same image in the chart.
    fn leader(self, at: ContainerIndex, kept: &[KeptImage]) -> Option<&KeptImage> {
        let ((target, container), group) = (self.at(at), self.group(at)?);
        let namespace = self.observed.namespace_of(target);
        let members = kept.iter().filter(|it| {
            it.target.is_some() && it.namespace == namespace && it.group.as_deref() == Some(group)
        });
        kept::leader(container.image.as_deref()?, namespace, members)
    }

    pub(super) fn kept(self, verdicts: &Verdicts) -> Vec<KeptImage> {
        let all = verdicts.iter().filter(|(at, _)| !self.at(*at).0.hook);
        let (places, mut kept): (Vec<_>, Vec<_>) = all
            .filter_map(|(at, it)| Some((*at, self.keeping(*at, it.decision.image()?)?)))
            .unzip();
        // A new member or container has no earlier image, and shares the news of the others.
        for (index, at) in places.into_iter().enumerate() {
            let (target, container) = self.at(at);
            match self.observed.found(target) {
                None => {
                    let leader = self.leader(at, &kept);
                    kept[index].change =
                        leader.map(|leader| leader.change.clone()).unwrap_or_default();
                }
                Some(found) if found.image(&container.full_name()).is_none() => {
                    let previous =
                        self.observed.previous(self.context, &self.observed.named(target));
                    let was_rendered = |name: &ContainerName| {
                        let path = target.kind.image_path(name);
                        previous.as_ref().is_ok_and(|previous| {
                            previous.change_of(&path, &kept[index].chart) == Change::No
                        })
                    };
                    if self.followed[at.0].now.iter().any(was_rendered) {
                        kept[index].change = Change::No;
                    }
                }
                Some(_) => {}
            }
        }
        kept
    }

    fn keeping(self, at: ContainerIndex, live: &str) -> Option<KeptImage> {
        let (Self { context, observed, .. }, (target, container)) = (self, self.at(at));
        let (kind, name, chart) =
            (target.kind.as_str(), target.name.clone()?, container.image.clone()?);
        let is_followed = matches!(self.question(at).live, Live::Found(object) if object.followed == Followed::Yes);
        let target_name = || match observed.upcoming(context, target, AnnotationKey::Target) {
            Some(given) => Some(given.to_owned()),
            None => TargetName::default_for(kind, &name).ok().map(|name| name.to_string()),
        };
        let change = if chart == live {
            Change::No
        } else if !context.is_deploying() && observed.newest_record(context).is_err() {
            // Without Helm, there may never be a revision to compare with. Only a higher version is surely news.
            let is_higher = kept::compare(&chart, live) == Some(Ordering::Greater);
            if is_higher { Change::Yes } else { Change::No }
        } else {
            match observed.previous(context, &observed.named(target)) {
                Ok(it) => it.change_of(&target.kind.image_path(&container.full_name()), &chart),
                Err(why) => Change::Unknown(why.to_string()),
            }
        };
        Some(KeptImage {
            kind: kind.to_owned(),
            namespace: observed.namespace_of(target).to_owned(),
            container: container.name.clone()?,
            live: live.to_owned(),
            target: is_followed.then(target_name).flatten(),
            group: self.group(at).map(str::to_owned),
            name,
            chart,
            change,
        })
    }

    /// The comments that record the chart's images, each with the index of its document. Output that
    /// belongs to no Helm release gets none.
    pub(super) fn memos(self, verdicts: &Verdicts) -> Vec<(usize, Memo)> {
        let Self { context, observed, .. } = self;
        let may_be_stored = || {
            context.is_deploying()
                || signature::is_due(context)
                || observed.newest_record(context).is_ok()
        };
        let memo = |(at, verdict): &(ContainerIndex, Verdict)| {
            let (target, container) = self.at(*at);
            let chart = container.image.as_deref().filter(|_| !target.hook)?;
            let is_edited = verdict.decision.image()? != chart
                || matches!(verdict.decision, Decision::Strip { .. });
            let (name, path) =
                (target.name.as_ref()?, target.kind.image_path(&container.full_name()));
            (is_edited && may_be_stored()).then(|| {
                (target.document, Memo::new(target.kind.as_str(), name, &path, &chart.into()))
            })
        };
        verdicts.iter().filter_map(memo).collect()
    }
}
