//! Reads a repository: content first, then which repository it is.
//!
//! In that order a name that changes hands in between yields the content of the former repository
//! under the id of the new one, which nobody follows; the other way round it would be the content of a
//! stranger under the id that is trusted.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use belay_engine::selection::{GithubRelease, GithubReleases, is_backport};
use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;

use super::{
    Answer, AppKey, Budget, Client, Credential, ForgeError, Identity, Quota, Reading, ReleaseBody,
    RepoSlug, Unknown, Wants,
    installations::Installations,
    reading::{RepositoryBody, Requests, TagBody},
};
use crate::{clock::between, object::Object};

/// Releases a page: the first, and what a page that is too large or too slow is asked for instead.
const PER_PAGE: [u32; 3] = [100, 30, 10];
/// Pages that are read at most.
const PAGES: u32 = 10;
/// A name is looked up again at least so often, although nothing changed.
const RECHECK: Duration = Duration::from_hours(1);
/// A repository may be read by name, then by the id it moved to, then by the name that somebody
/// else took meanwhile.
const ATTEMPTS: u32 = 3;
/// What stands for itself in a path.
const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Reads repositories with one credential, and remembers where they went.
#[derive(Debug)]
pub struct Forge {
    client: Arc<Client>,
    installations: Installations,
    places: Mutex<HashMap<RepoSlug, Place>>,
}

/// What is remembered of a name.
#[derive(Debug, Clone, Default)]
struct Place {
    /// The repository has another name now and is read by its id.
    by_id: Option<u64>,
    identity: Option<Identity>,
    /// When the identity was looked up; none while content was read that it does not cover.
    verified: Option<Timestamp>,
    /// Index into [`PER_PAGE`], and since when it is used.
    size: Option<(usize, Timestamp)>,
    /// What answered 404 last time. Each 404 counts against the rate limit, so these are asked for less.
    is_hidden: bool,
    has_no_releases: bool,
    missing_tags: BTreeSet<String>,
    recent: Option<Arc<Recent>>,
    /// The latest release, once the first page has shown that it is no backport.
    no_backport: Option<String>,
}

/// The first page of releases, as it was read last.
#[derive(Debug)]
struct Recent {
    items: Vec<GithubRelease>,
    /// The latest release at that time.
    latest: Option<Part<GithubRelease>>,
    /// When GitHub sent the page again although no release had changed.
    repeated: Option<Timestamp>,
}

impl Place {
    /// Whether nothing has changed since a recent look at the identity.
    fn is_verified(&self, now: Timestamp) -> bool {
        self.verified.is_some_and(|at| between(at, now) < RECHECK)
    }

    /// The content of an answer, unless the repository has moved.
    fn take<T>(&mut self, answer: Answer<T>) -> Result<Part<super::Page<T>>, Again> {
        if matches!(answer, Answer::Found { fresh: true, .. } | Answer::Missing) {
            // Until the name was looked up, also if that fails now and the next content is a 304.
            self.verified = None;
        }
        Ok(match answer {
            Answer::Found { page, .. } => Ok(Some(page)),
            Answer::Missing => Ok(None),
            Answer::Moved(Some(id)) if self.by_id != Some(id) => {
                *self = Self { by_id: Some(id), size: self.size, ..Self::default() };
                return Err(Again);
            }
            Answer::Moved(_) => Err(elsewhere()),
            Answer::Unknown { why, .. } => Err(why),
        })
    }
}

/// The attempt must be made again, with what the place says now.
struct Again;

impl Forge {
    /// A forge that has read nothing yet.
    pub fn new(client: Client) -> Self {
        Self {
            client: Arc::new(client),
            installations: Installations::default(),
            places: Mutex::default(),
        }
    }

    /// What it asks with.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The client for an owner's repositories.
    pub(super) async fn client_of(&self, owner: &str) -> Result<Arc<Client>, Unknown> {
        let Credential::App(key @ AppKey { installation: None, .. }) =
            &self.client.settings.credential
        else {
            return Ok(self.client.clone());
        };
        let problem = self.installations.refresh(&self.client, key).await.err();
        self.installations.of(owner).ok_or_else(|| problem.unwrap_or_else(|| failed("the operator's GitHub App is installed nowhere; install it for the repository's owner")))
    }

    /// The rate limit that a repository's requests count against.
    pub(super) fn budget(&self, repo: &RepoSlug) -> Budget {
        self.installations.of(repo.owner()).as_ref().unwrap_or(&self.client).budget()
    }

    /// The rate limit of which least is left.
    pub fn lowest_quota(&self, now: Timestamp) -> Option<Quota> {
        let clients = self.installations.clients();
        let quotas = clients.iter().chain([&self.client]).filter_map(|one| one.budget().quota(now));
        quotas.min_by_key(|quota| quota.remaining)
    }

    /// Reads what is wanted of a repository. What could not be read is in the answer, as such.
    pub async fn read(&self, repo: &RepoSlug, wants: &Wants) -> Reading {
        let client = match self.client_of(repo.owner()).await {
            Ok(client) => client,
            Err(why) => return Reading::unknown(self.client.now(), wants, &why),
        };
        let mut place = self.places().get(repo).cloned().unwrap_or_default();
        let mut attempt = Attempt { client: &client, requests: Requests::default() };
        for _ in 0..ATTEMPTS {
            if let Ok(reading) = attempt.read(repo, wants, &mut place).await {
                self.places().insert(repo.clone(), place);
                return Reading { requests: attempt.requests, ..reading };
            }
        }
        let why = failed("GitHub redirects the repository again and again");
        Reading { requests: attempt.requests, ..Reading::unknown(self.client.now(), wants, &why) }
    }

    /// Forgets what is remembered of a name that nobody follows any more.
    pub fn forget(&self, repo: &RepoSlug) {
        self.places().remove(repo);
    }

    /// Makes the next reading list the recent releases, if it wants them.
    pub(super) fn expire(&self, repo: &RepoSlug) {
        if let Some(place) = self.places().get_mut(repo) {
            place.recent = None;
        }
    }

    fn places(&self) -> MutexGuard<'_, HashMap<RepoSlug, Place>> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Attempt<'a> {
    client: &'a Client,
    requests: Requests,
}

/// A part of a reading: a value, `None` for 404, or why it is not known.
type Part<T> = Result<Option<T>, Unknown>;

impl Attempt<'_> {
    async fn read(
        &mut self,
        repo: &RepoSlug,
        wants: &Wants,
        place: &mut Place,
    ) -> Result<Reading, Again> {
        let at = self.client.now();
        if place.is_hidden
            && let Err(why) = self.identity(repo, place, at).await?
        {
            return Ok(Reading::unknown(at, wants, &why));
        }
        let base = match place.by_id {
            Some(id) => format!("/repositories/{id}"),
            None => format!("/repos/{repo}"),
        };
        let latest = if wants.latest { Some(self.latest(&base, place).await?) } else { None };
        let list = if wants.list { Some(self.list(&base, place, PAGES).await?) } else { None };
        let recent = if wants.recent {
            Some(self.recent(&base, place, latest.as_ref()).await?)
        } else {
            None
        };
        let backport = match &latest {
            _ if !wants.backport => None,
            Some(Ok(Some(latest))) => {
                Some(self.backport(&base, place, latest, recent.clone()).await?)
            }
            _ => Some(Ok(Some(Vec::new()))),
        };
        let is_backport = matches!(&backport, Some(Ok(Some(page))) if !page.is_empty());
        if !(wants.list || wants.recent || is_backport) && place.recent.take().is_some() {
            self.client.forget_below(&format!("{base}/releases?"));
        }
        let is_unchanged = place.is_verified(at);
        place.missing_tags.retain(|tag| is_unchanged && wants.tags.contains(tag));
        let mut tags = BTreeMap::new();
        for tag in &wants.tags {
            let path = format!("{base}/releases/tags/{}", utf8_percent_encode(tag, SEGMENT));
            let part = match &latest {
                Some(Ok(Some(latest))) if latest.tag == *tag => Ok(Some(latest.clone())),
                _ if place.missing_tags.contains(tag) => Ok(None),
                _ => self.release(&path, place).await?,
            };
            if part == Ok(None) {
                place.missing_tags.insert(tag.clone());
            }
            tags.insert(tag.clone(), part);
        }
        let commits = if wants.commits {
            let single = latest.iter().chain(tags.values()).flatten().flatten();
            let listed = list.iter().flatten().flatten().flat_map(|listing| &listing.items);
            let page = recent.iter().chain(&backport).flatten().flatten().flatten();
            let all = single.chain(listed).chain(page);
            let wanted = all.filter(|one| !one.draft).map(|one| one.tag.clone()).collect();
            Some(self.commits(&base, place, wanted).await?)
        } else {
            None
        };
        let identity = self.identity(repo, place, at).await?;
        place.is_hidden = identity == Err(Unknown::Hidden);
        let settle = |part: Part<GithubRelease>| match (part, &identity) {
            (_, Err(Unknown::Hidden)) => Err(Unknown::Hidden),
            // 404 means "none" only where the repository itself can be read.
            (Ok(None), Err(why)) => Err(why.clone()),
            (part, _) => part,
        };
        Ok(Reading {
            at,
            latest: latest.map(&settle),
            list: list.map(|part| listed(part, &identity)),
            recent: recent.map(|part| listed(part, &identity)),
            backport: backport.map(|part| listed(part, &identity)),
            commits: commits.map(|part| listed(part, &identity)),
            tags: tags.into_iter().map(|(tag, part)| (tag, settle(part))).collect(),
            identity,
            requests: Requests::default(),
        })
    }

    /// After a 404 the list tells "no releases" from "no permission", and is free to poll while it is empty.
    async fn latest(
        &mut self,
        base: &str,
        place: &mut Place,
    ) -> Result<Part<GithubRelease>, Again> {
        let list = format!("{base}/releases?per_page=1");
        if place.has_no_releases {
            let page = place.take(self.get::<Vec<ReleaseBody>>(&list).await.into())?;
            if matches!(page, Ok(Some(page)) if page.value.is_empty()) {
                return Ok(Ok(None));
            }
            place.has_no_releases = false;
        }
        let latest = self.release(&format!("{base}/releases/latest"), place).await?;
        if latest != Ok(None) {
            return Ok(latest);
        }
        let page = place.take(self.get::<Vec<ReleaseBody>>(&list).await.into())?;
        Ok(page.and_then(|page| page.ok_or_else(no_permission)).map(|page| {
            place.has_no_releases = page.value.is_empty();
            None
        }))
    }

    async fn release(
        &mut self,
        path: &str,
        place: &mut Place,
    ) -> Result<Part<GithubRelease>, Again> {
        let part = place.take(self.get::<ReleaseBody>(path).await.into())?;
        Ok(part.map(|page| page.map(|page| page.value.0.clone())))
    }

    /// The first page of releases. Its entity tag changes with every download of an asset, so polling
    /// it can cost a request each time. Such a page is read once an hour, and when the latest changes.
    async fn recent(
        &mut self,
        base: &str,
        place: &mut Place,
        latest: Option<&Part<GithubRelease>>,
    ) -> Result<Part<Vec<GithubRelease>>, Again> {
        let now = self.client.now();
        let before = place.recent.clone().filter(|before| before.latest.as_ref() == latest);
        if let Some(before) = &before
            && before.repeated.is_some_and(|at| between(at, now) < RECHECK)
        {
            return Ok(Ok(Some(before.items.clone())));
        }
        let not_modified = self.requests.not_modified;
        let part = self.list(base, place, 1).await?.map(|found| found.map(|page| page.items));
        if let Ok(Some(items)) = &part {
            let is_repeated = self.requests.not_modified == not_modified
                && before.is_some_and(|before| before.items == *items);
            let (items, latest) = (items.clone(), latest.cloned());
            let repeated = is_repeated.then_some(now);
            place.recent = Some(Arc::new(Recent { items, latest, repeated }));
        }
        Ok(part)
    }

    /// The first page if `latest` is a backport, else no releases. The usual answer, no, holds until
    /// another release is the latest, so it costs nothing at rest.
    async fn backport(
        &mut self,
        base: &str,
        place: &mut Place,
        latest: &GithubRelease,
        page: Option<Part<Vec<GithubRelease>>>,
    ) -> Result<Part<Vec<GithubRelease>>, Again> {
        if place.no_backport.as_ref() != Some(&latest.tag) {
            let page = match page {
                Some(page) => page,
                None => self.recent(base, place, Some(&Ok(Some(latest.clone())))).await?,
            };
            if !matches!(&page, Ok(Some(items)) if !is_backport(latest, items)) {
                return Ok(page);
            }
            place.no_backport = Some(latest.tag.clone());
        }
        Ok(Ok(Some(Vec::new())))
    }

    /// The commits of the `wanted` tags. A release names only the branch that its tag was made from.
    async fn commits(
        &mut self,
        base: &str,
        place: &mut Place,
        wanted: BTreeSet<String>,
    ) -> Result<Part<BTreeMap<String, String>>, Again> {
        let mut commits = BTreeMap::new();
        for number in 1..=PAGES {
            let path = format!("{base}/tags?per_page=100&page={number}");
            let page = match place.take(self.get::<Vec<Object<TagBody>>>(&path).await.into())? {
                Ok(Some(page)) => page,
                other => return Ok(other.map(|_| None)),
            };
            for Object(TagBody { name, commit: Object(commit) }) in page.value.iter() {
                let is_hash = matches!(commit.sha.len(), 40 | 64)
                    && commit.sha.bytes().all(|byte| byte.is_ascii_hexdigit());
                if is_hash && wanted.contains(name) {
                    commits.insert(name.clone(), commit.sha.clone());
                }
            }
            if !page.more || commits.len() == wanted.len() {
                break;
            }
        }
        Ok(Ok(Some(commits)))
    }

    async fn list(
        &mut self,
        base: &str,
        place: &mut Place,
        pages: u32,
    ) -> Result<Part<GithubReleases>, Again> {
        // A smaller size is remembered only if it helps: in an outage every size fails. It is tried again
        // later, because short pages show fewer releases.
        let now = self.client.now();
        place.size.take_if(|(_, since)| between(*since, now) >= RECHECK);
        let (mut size, since) = place.size.unwrap_or((0, now));
        'size: loop {
            let per_page = PER_PAGE.get(size).copied().unwrap_or(10);
            let mut listing = GithubReleases::default();
            for number in 1..=pages {
                let path = format!("{base}/releases?per_page={per_page}&page={number}");
                let answer = self.get::<Vec<ReleaseBody>>(&path).await;
                let too_large = matches!(answer, Err(ForgeError::TooLarge { .. }))
                    || answer.as_ref().is_ok_and(Answer::took_too_long);
                if too_large && size + 1 < PER_PAGE.len() {
                    size += 1;
                    continue 'size;
                }
                match place.take(answer.into())? {
                    Ok(Some(page)) => {
                        listing.items.extend(page.value.iter().map(|body| body.0.clone()));
                        listing.truncated = page.more;
                        if !page.more {
                            break;
                        }
                    }
                    Ok(None) => return Ok(Ok(None)),
                    Err(why) => return Ok(Err(why)),
                }
            }
            place.size = (size > 0).then_some((size, since));
            return Ok(Ok(Some(listing)));
        }
    }

    /// Which repository it is: from memory while nothing changed, else by its name.
    async fn identity(
        &mut self,
        repo: &RepoSlug,
        place: &mut Place,
        now: Timestamp,
    ) -> Result<Result<Identity, Unknown>, Again> {
        if let (true, Some(identity)) = (place.is_verified(now), &place.identity) {
            return Ok(Ok(identity.clone()));
        }
        let by_name = self.get::<Object<RepositoryBody>>(&format!("/repos/{repo}")).await.into();
        let found = match by_name {
            Answer::Found { page, .. } => {
                if place.by_id.is_some_and(|id| id != page.value.0.id) {
                    // Somebody else has the name now. What was read by the id is not theirs.
                    *place = Place { size: place.size, ..Place::default() };
                    return Err(Again);
                }
                place.by_id = None;
                Ok(identity(&page.value.0, false))
            }
            Answer::Moved(Some(id)) if place.by_id != Some(id) => {
                *place = Place { by_id: Some(id), size: place.size, ..Place::default() };
                return Err(Again);
            }
            Answer::Moved(None) => Err(elsewhere()),
            Answer::Moved(Some(id)) => self.by_id(id).await,
            Answer::Missing => match place.by_id {
                Some(id) => self.by_id(id).await,
                None => Err(Unknown::Hidden),
            },
            Answer::Unknown { why, .. } => Err(why),
        };
        let Ok(identity) = &found else {
            return Ok(found);
        };
        let before = place.identity.replace(identity.clone());
        if before.is_some_and(|before| before.id != identity.id) {
            // The content may be the former repository's.
            (place.recent, place.no_backport) = (None, None);
            return Err(Again);
        }
        place.verified = Some(now);
        Ok(found)
    }

    async fn by_id(&mut self, id: u64) -> Result<Identity, Unknown> {
        match self.get::<Object<RepositoryBody>>(&format!("/repositories/{id}")).await.into() {
            Answer::Found { page, .. } if page.value.0.id == id => {
                Ok(identity(&page.value.0, true))
            }
            Answer::Found { .. } => Err(failed("GitHub has another repository under the id")),
            Answer::Missing => Err(Unknown::Hidden),
            Answer::Moved(_) => Err(elsewhere()),
            Answer::Unknown { why, .. } => Err(why),
        }
    }

    async fn get<T>(&mut self, path: &str) -> Result<Answer<T>, ForgeError>
    where
        T: DeserializeOwned + Send + Sync + 'static,
    {
        let answer = self.client.get(path).await;
        let asked = !matches!(answer, Ok(Answer::Unknown { asked: false, .. }));
        self.requests.all += u32::from(asked);
        let unchanged = matches!(answer, Ok(Answer::Found { fresh: false, .. }));
        self.requests.not_modified += u32::from(unchanged);
        answer
    }
}

/// A repository that can be read has its lists, even if they are empty.
fn listed<T>(part: Part<T>, identity: &Result<Identity, Unknown>) -> Result<T, Unknown> {
    match (part, identity) {
        (_, Err(Unknown::Hidden)) => Err(Unknown::Hidden),
        (Ok(Some(listing)), _) => Ok(listing),
        (Err(why), _) => Err(why),
        (Ok(None), Err(why)) => Err(why.clone()),
        (Ok(None), Ok(_)) => Err(no_permission()),
    }
}

fn identity(body: &RepositoryBody, moved: bool) -> Identity {
    let full_name = belay_api::limits::clip(&body.full_name, belay_api::limits::PRINCIPAL);
    Identity { id: body.id, full_name, private: body.private, moved }
}

fn failed(why: &str) -> Unknown {
    Unknown::Failed { why: why.to_owned(), category: "unexpected" }
}

fn no_permission() -> Unknown {
    failed("GitHub has the repository and not its releases; give the token `Contents: read`")
}

fn elsewhere() -> Unknown {
    failed("GitHub redirects the repository to a place that is not followed")
}
