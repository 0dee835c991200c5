//! What a target needs from its source, and what the pollers have for it.

use std::collections::BTreeSet;

use belay_adapters::forge::View;
use belay_engine::{
    Timestamp,
    observed::{Fact, SourceAnswer},
    selection::{Query, ReleaseQuery},
};

use crate::{
    forge::{self, RepoAccess},
    images::{ImageCheck, PullIdentity},
    key::Key,
    operator::Operator,
    stores::Snapshot,
    tags::TagRequest,
};

/// What a target wants to read from its source.
pub(crate) enum SourceRequest {
    /// The target has no workload, or invalid annotations.
    None,
    /// The administrator's rules do not allow the target to use its registry.
    NotAllowed,
    /// The query, and the namespace of the target that makes it.
    Releases(ReleaseQuery, String),
    Tags(Box<TagRequest>),
}

impl Operator {
    pub(crate) fn source_request(&self, key: &Key, snapshot: &Snapshot) -> SourceRequest {
        let Some(workload) = &snapshot.workload else { return SourceRequest::None };
        let releases = snapshot.releases.iter().map(|release| &**release);
        let latest = |repo: &_| self.poller.view(repo)?.reading.latest_version();
        match Query::of(&workload.facts, releases, &self.settings, latest, self.clock.now()) {
            None => SourceRequest::None,
            Some(Query::Releases(query)) => {
                let query = query.with_group(&snapshot.group);
                SourceRequest::Releases(query, key.namespace().to_owned())
            }
            Some(Query::Tags(mut query)) => {
                let checked = self.memory.with(key, |state| state.images.answers().len());
                let checked =
                    if query.fixed_tag.is_some() { 0 } else { checked.unwrap_or_default() };
                query.filter = query.filter.after_checks(checked);

                let check = image_check(snapshot, query.repository.spelled());
                if !check.is_some_and(|check| self.images.permits(&check)) {
                    return SourceRequest::NotAllowed;
                }
                let identity = PullIdentity::of(workload);
                SourceRequest::Tags(Box::new(TagRequest { query, identity }))
            }
        }
    }

    /// Returns what a namespace may learn about a repository. GitHub redirects a repository's old
    /// name, even after a transfer to another team, so a rule must cover both the annotated name
    /// and the present one.
    fn access(&self, namespace: &str, query: &ReleaseQuery, view: &View) -> RepoAccess {
        let present = view.reading.identity.iter().map(|identity| &*identity.full_name);
        let mut names = present.chain([query.repo.as_str()]);
        RepoAccess {
            may_be_private: names.all(|name| self.allow.may_follow(namespace, name, true)),
            is_anonymous: self.poller.forge().client().is_anonymous(),
        }
    }

    /// When the source last gave a complete list.
    pub(crate) fn source_read(&self, request: &SourceRequest) -> Option<Timestamp> {
        match request {
            SourceRequest::None | SourceRequest::NotAllowed => None,
            // Hide the time from a namespace that may not follow the repository, because it would
            // reveal that a private repository exists.
            SourceRequest::Releases(query, namespace) => {
                let (read, is_private) = self.poller.last_read(&query.repo)?;
                let access = self.access(namespace, query, &*self.poller.view(&query.repo)?);
                if is_private && !access.may_be_private { None } else { Some(read) }
            }
            SourceRequest::Tags(request) => self.tags.last_read(request),
        }
    }

    /// Returns the source's answer, or `None` while it is pending. The poller queues the target
    /// when it arrives.
    pub(crate) fn source_answer(&self, request: &SourceRequest) -> Option<Fact<SourceAnswer>> {
        let read = self.clock.now();
        match request {
            SourceRequest::None => {
                Some(Fact::Unknown { why: "no repository is followed".to_owned(), read })
            }
            SourceRequest::NotAllowed => Some(Fact::known(SourceAnswer::NotAllowed, read)),
            SourceRequest::Releases(query, namespace) => {
                let view = self.poller.view(&query.repo)?;
                forge::source_fact(&view, query, self.access(namespace, query, &view))
            }
            SourceRequest::Tags(request) => self.tags.answer(request),
        }
    }
}

/// Builds a check without platforms, which needs only a HEAD request.
pub(super) fn image_check(snapshot: &Snapshot, image: &str) -> Option<ImageCheck> {
    let workload = snapshot.workload.clone()?;
    // An admission webhook may have rewritten Belay's images to another registry. The registry that
    // Belay wrote must stay allowed.
    let is_live = |stored: &String| {
        workload.facts.containers.iter().any(|container| container.live.image == *stored)
    };

    let statuses = snapshot.releases.iter().filter_map(|release| release.status.as_ref());
    let applied_images = statuses
        .flat_map(|status| &status.images)
        .filter(|image| image.stored.as_ref().is_some_and(is_live))
        .map(|image| image.asked.clone())
        .collect();
    Some(ImageCheck {
        workload,
        image: image.to_owned(),
        applied_images,
        platforms: BTreeSet::new(),
        with_date: false,
    })
}
