//! Decides what enters the stores, so that they equal the API server once all has arrived.
//!
//! A kind's watch delivers its lists and events in order. The answers to the operator's own writes
//! and reads come on other connections, and may be early or late. A late one must not bring back an
//! object that the watch has reported as deleted. An early one must count, or the next reconcile
//! would repeat the write.
//!
//! So each kind remembers the resourceVersion that its watch has reached, which is called the mark:
//!
//! - An answer with an object counts only if it is newer than the mark and than the stored object.
//!   The watch has then yet to report that change, and will report every later one.
//! - A completed deletion or a `NotFound` for the object removes the uid that it is about, and
//!   nothing older brings that uid back.
//! - An event replaces a stored object that is not newer than the event.
//! - A list replaces everything that was stored before it was requested, and whatever else is not
//!   newer than the list. Once it is complete, it sets the mark. That may be a lower number than
//!   before, if etcd was restored from a backup.
//! - An object that cannot be read removes nothing. It counts as unreadable until the watch has
//!   delivered it again, or has shown that it is gone.

use std::sync::PoisonError;

use belay_adapters::cluster::watch::Unreadable;
use kube::api::ObjectMeta;

use super::{
    Kind, Object, Stores,
    progress::{Progress, Since},
    version::{Revision, Version},
};
use crate::key::NamespacedName;

/// What the API server has answered to one of the operator's own requests.
pub(crate) enum Answer {
    Object(Object),
    /// The object with this uid does not exist any more.
    Gone {
        kind: Kind,
        id: NamespacedName,
        uid: String,
    },
}

impl Answer {
    pub(crate) fn object(object: impl Into<Object>) -> Self {
        Self::Object(object.into())
    }

    /// Says that a stored object is gone.
    pub(crate) fn gone(kind: Kind, stored: &ObjectMeta) -> Self {
        let uid = stored.uid.clone().unwrap_or_default();
        Self::Gone { kind, id: NamespacedName::from_metadata(stored), uid }
    }
}

/// What a kind's list-and-watch loop has done or received.
pub(crate) enum Watched<'a> {
    ListRequested,
    /// An object on a page of the list, and the resourceVersion of that list.
    Listed(Object, &'a str),
    /// The list with this resourceVersion is complete.
    ListEnded(&'a str),
    Changed(Object),
    ListedUnreadable(&'a Unreadable),
    BecameUnreadable(&'a Unreadable),
    Deleted(&'a ObjectMeta),
}

impl Stores {
    /// Takes an answer in, unless the stores know better. Answers have no other way in.
    pub(crate) fn accept(&self, answer: Answer) {
        match answer {
            Answer::Object(object) => {
                self.with_progress(object.kind(), |progress| self.accept_object(progress, object));
            }
            Answer::Gone { kind, id, uid } => self.with_progress(kind, |progress| {
                if self.revision(kind, &id).is_some_and(|stored| stored.uid == uid) {
                    self.remove(kind, &id);
                    progress.removed.insert(uid, Since::Later);
                }
            }),
        }
    }

    /// Takes in the answer to a list of some objects of a kind. `known` are those that the stores
    /// had before the request. Only they can be gone, because any other may be newer than the list.
    pub(crate) fn accept_list<'a>(
        &self,
        kind: Kind,
        known: impl IntoIterator<Item = &'a ObjectMeta>,
        listed: impl IntoIterator<Item: Into<Object>>,
    ) {
        let listed: Vec<Object> = listed.into_iter().map(Into::into).collect();
        for stored in known {
            if listed.iter().all(|object| object.metadata().uid != stored.uid) {
                self.accept(Answer::gone(kind, stored));
            }
        }
        for object in listed {
            self.accept(Answer::Object(object));
        }
    }

    /// Takes in what the watch of a kind reports.
    pub(crate) fn follow(&self, kind: Kind, watched: Watched<'_>) {
        self.with_progress(kind, |progress| match watched {
            Watched::ListRequested => self.begin_list(kind, progress),
            Watched::Listed(object, list) => {
                let id = object.id();
                self.take_listed(progress, object, Version::parse(list));
                self.forget_unreadable(kind, &id);
            }
            Watched::ListEnded(list) => self.end_list(kind, progress, Version::parse(list)),
            Watched::Changed(object) => self.take_change(progress, object),
            Watched::ListedUnreadable(object) => {
                if let Some(unlisted) = &mut progress.unlisted {
                    unlisted.remove(&NamespacedName::from_metadata(&object.metadata));
                }
                self.put_unreadable(kind, object);
            }
            Watched::BecameUnreadable(object) => {
                progress.mark = Revision::of(&object.metadata).version;
                self.put_unreadable(kind, object);
            }
            Watched::Deleted(metadata) => self.take_deletion(kind, progress, metadata),
        });
    }

    /// Holds a lock during `work`, so that nothing arrives between a comparison and its effect.
    pub(super) fn with_progress<T>(&self, kind: Kind, work: impl FnOnce(&mut Progress) -> T) -> T {
        work(self.progress.lock().unwrap_or_else(PoisonError::into_inner).entry(kind).or_default())
    }

    fn accept_object(&self, progress: &mut Progress, object: Object) {
        let id = object.id();
        let arrived = Revision::of(object.metadata());
        if arrived.version.is_at_most(progress.mark) || progress.removed.contains_key(&arrived.uid)
        {
            return;
        }
        let stored = self.revision(object.kind(), &id);
        if stored.is_some_and(|stored| arrived.version.is_at_most(stored.version)) {
            return;
        }

        // The answer may be older than the running list, so the list gets the last word.
        if let Some(unlisted) = &mut progress.unlisted {
            unlisted.insert(id, Since::Later);
        }
        self.put(object);
    }

    fn take_change(&self, progress: &mut Progress, object: Object) {
        let kind = object.kind();
        let id = object.id();
        let arrived = Revision::of(object.metadata());
        progress.mark = arrived.version;

        let is_outdated = progress.removed.contains_key(&arrived.uid)
            || self.has_newer(kind, &id, arrived.version);
        if !is_outdated {
            self.put(object);
        }
        self.forget_unreadable(kind, &id);
    }

    fn take_deletion(&self, kind: Kind, progress: &mut Progress, metadata: &ObjectMeta) {
        let id = NamespacedName::from_metadata(metadata);
        let deleted = Revision::of(metadata);
        progress.mark = deleted.version;

        progress.removed.remove(&deleted.uid);
        if !self.has_newer(kind, &id, deleted.version) {
            self.remove(kind, &id);
        }
        self.forget_unreadable(kind, &id);
    }

    fn begin_list(&self, kind: Kind, progress: &mut Progress) {
        let stored = self.names(kind).into_iter().chain(self.unreadable_names(kind));
        progress.unlisted = Some(stored.map(|id| (id, Since::BeforeList)).collect());
        for since in progress.removed.values_mut() {
            *since = Since::BeforeList;
        }
    }

    /// Each object is stored as soon as its page arrives, because all pages would not fit into the
    /// memory.
    fn take_listed(&self, progress: &mut Progress, object: Object, list: Version) {
        let id = object.id();
        if progress.removed.get(&Revision::of(object.metadata()).uid) == Some(&Since::Later) {
            return;
        }

        let since = progress.unlisted.as_mut().and_then(|unlisted| unlisted.remove(&id));
        if !self.outlasts_list(object.kind(), &id, since, list) {
            self.put(object);
        }
    }

    fn end_list(&self, kind: Kind, progress: &mut Progress, list: Version) {
        for (id, since) in progress.unlisted.take().unwrap_or_default() {
            if !self.outlasts_list(kind, &id, Some(since), list) {
                self.remove(kind, &id);
            }
            self.forget_unreadable(kind, &id);
        }
        progress.removed.retain(|_, since| *since == Since::Later);
        progress.mark = list;

        if kind == Kind::Release {
            self.finish_release_list();
        }
    }

    /// Whether an answer has stored something that is newer than the running list.
    fn outlasts_list(
        &self,
        kind: Kind,
        id: &NamespacedName,
        since: Option<Since>,
        list: Version,
    ) -> bool {
        since == Some(Since::Later) && self.has_newer(kind, id, list)
    }

    fn has_newer(&self, kind: Kind, id: &NamespacedName, version: Version) -> bool {
        self.revision(kind, id).is_some_and(|stored| stored.version.is_newer_than(version))
    }
}
