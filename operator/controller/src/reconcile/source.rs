//! What a target needs from its source, and what the pollers have for it.

use belay_adapters::forge::View;
use belay_engine::{
    Timestamp,
    observed::{Fact, SourceAnswer},
    selection::{Query, ReleaseQuery},
};

use super::schedule::image_check;
use crate::{
    forge::{self, RepoAccess},
    images::PullIdentity,
    key::Key,
    operator::Operator,
    stores::Snapshot,
    tags::TagRequest,
};

pub(crate) enum SourceRequest {
    /// The target has no workload, or invalid annotations.
    None,
    NotAllowed,
    /// The query, and the namespace of the target that makes it.
    Releases(ReleaseQuery, String),
    Tags(Box<TagRequest>),
}

impl Operator {
    pub(crate) fn request(&self, key: &Key, snapshot: &Snapshot) -> SourceRequest {
        let Some(workload) = &snapshot.workload else { return SourceRequest::None };
        let releases = snapshot.releases.iter().map(|one| &**one);
        let latest = |repo: &_| self.poller.view(repo)?.reading.latest_version();
        let request =
            match Query::of(&workload.facts, releases, &self.settings, latest, self.clock.now()) {
                None => return SourceRequest::None,
                Some(Query::Releases(query)) => {
                    let query = query.with_group(&snapshot.group);
                    Some(SourceRequest::Releases(query, key.namespace().to_owned()))
                }
                Some(Query::Tags(mut query)) => {
                    let checked = self.memory.with(key, |state| state.images.answers().len());
                    let checked = checked.filter(|_| query.fixed_tag.is_none());
                    query.filter = query.filter.after_checks(checked.unwrap_or_default());
                    image_check(snapshot, query.repository.spelled())
                        .filter(|check| self.images.permits(check))
                        .map(|_| TagRequest { query, identity: PullIdentity::of(workload) })
                        .map(|request| SourceRequest::Tags(Box::new(request)))
                }
            };
        request.unwrap_or(SourceRequest::NotAllowed)
    }

    /// GitHub redirects a repository's old name, even after a transfer to another team. So a rule must
    /// cover both the annotated name and the present one.
    fn access(&self, namespace: &str, query: &ReleaseQuery, view: &View) -> RepoAccess {
        let present = view.reading.identity.iter().map(|identity| &*identity.full_name);
        let mut names = present.chain([query.repo.as_str()]);
        RepoAccess {
            private: names.all(|name| self.allow.may_follow(namespace, name, true)),
            is_anonymous: self.poller.forge().client().is_anonymous(),
        }
    }

    /// When the source last gave a complete list.
    pub(crate) fn source_read(&self, request: &SourceRequest) -> Option<Timestamp> {
        match request {
            SourceRequest::None | SourceRequest::NotAllowed => None,
            // Hide the time from a namespace that may not follow the repository, because it would reveal
            // that a private repository exists.
            SourceRequest::Releases(query, namespace) => {
                let (read, is_private) = self.poller.last_read(&query.repo)?;
                let access = self.access(namespace, query, &*self.poller.view(&query.repo)?);
                (access.private || !is_private).then_some(read)
            }
            SourceRequest::Tags(request) => self.tags.last_read(request),
        }
    }

    /// `None` while the answer is pending. Its poller queues the target when it arrives.
    pub(crate) fn source_answer(&self, request: &SourceRequest) -> Option<Fact<SourceAnswer>> {
        let read = self.clock.now();
        match request {
            SourceRequest::None => {
                Some(Fact::Unknown { why: "no repository is followed".to_owned(), read })
            }
            SourceRequest::NotAllowed => Some(Fact::known(SourceAnswer::NotAllowed, read)),
            SourceRequest::Releases(query, namespace) => {
                let view = self.poller.view(&query.repo)?;
                forge::fact(&view, query, self.access(namespace, query, &view))
            }
            SourceRequest::Tags(request) => self.tags.answer(request),
        }
    }
}
