//! Reads a GitHub repository: its content first, and its identity second.
//!
//! The order matters if the name changes owner in between. The old repository's content then gets
//! the new one's id, which no target trusts. In the reverse order, a stranger's content would get
//! the trusted id.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use belay_engine::selection::{ListedVersion, Versions, is_backport};
use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;

use super::{
    Answer, AppKey, Budget, Client, Credential, ForgeError, Identity, PollResult, Quota,
    ReleaseBody, RepoSlug, Unknown, Wants,
    installations::Installations,
    reading::{RepositoryBody, Requests, TagBody},
};
use crate::{clock::between, json_object::JsonObject};

/// Page sizes: the default, then the fallbacks for a page that is too large or too slow.
const PER_PAGE: [u32; 3] = [100, 30, 10];
/// The maximum number of pages in a list.
const MAX_PAGES: u32 = 10;
/// A name is looked up at least this often, even if nothing changed.
const RECHECK_INTERVAL: Duration = Duration::from_hours(1);
/// A read can go by name, then by the id after a rename, then by name again if someone has taken
/// it.
const MAX_ATTEMPTS: u32 = 3;
/// The characters to escape in a path segment.
const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Reads repositories with one credential, and remembers renames.
#[derive(Debug)]
pub struct Forge {
    client: Arc<Client>,
    installations: Installations,
    states: Mutex<HashMap<RepoSlug, RepoState>>,
}

/// The cached state of one repository name.
#[derive(Debug, Clone, Default)]
struct RepoState {
    /// Set if the repository was renamed and is read by its id.
    by_id: Option<u64>,
    identity: Option<Identity>,
    /// When the identity was looked up. It is `None` if content was read since then.
    verified: Option<Timestamp>,
    /// The smaller page size, if the default was too large or too slow.
    page_size: Option<PageSize>,
    /// This and the next two fields record what returned 404 last time. Each 404 counts against the
    /// rate limit, so these are requested less often.
    is_hidden: bool,
    has_no_releases: bool,
    missing_tags: BTreeSet<String>,
    recent: Option<Arc<FirstPage>>,
    /// The latest release, once the first page has shown that it is not a backport.
    no_backport: Option<String>,
}

#[derive(Debug, Clone, Copy)]
struct PageSize {
    /// An index into [`PER_PAGE`].
    index: usize,
    /// When this size was first used.
    since: Timestamp,
}

/// The cached first page of releases.
#[derive(Debug)]
struct FirstPage {
    items: Vec<ListedVersion>,
    /// The latest release when the page was read.
    latest: Option<Part<ListedVersion>>,
    /// When GitHub sent the page again although no release had changed.
    repeated: Option<Timestamp>,
}

impl RepoState {
    /// Whether the identity was checked recently and nothing has changed since.
    fn is_verified(&self, now: Timestamp) -> bool {
        self.verified.is_some_and(|at| between(at, now) < RECHECK_INTERVAL)
    }

    /// Extracts the content of a response, or asks for a retry if the repository was renamed.
    fn content_of<T>(&mut self, answer: Answer<T>) -> Result<Part<super::Page<T>>, Restart> {
        if matches!(answer, Answer::Found { fresh: true, .. } | Answer::Missing) {
            // It stays unset until a lookup succeeds, even if later reads are all 304s.
            self.verified = None;
        }
        Ok(match answer {
            Answer::Found { page, .. } => Ok(Some(page)),
            Answer::Missing => Ok(None),
            Answer::Moved(Some(id)) if self.by_id != Some(id) => {
                *self = Self { by_id: Some(id), page_size: self.page_size, ..Self::default() };
                return Err(Restart);
            }
            Answer::Moved(_) => Err(unfollowed_redirect()),
            Answer::Unknown { why, .. } => Err(why),
        })
    }
}

/// The cached state has changed, so the read must start over.
struct Restart;

impl Forge {
    pub fn new(client: Client) -> Self {
        Self {
            client: Arc::new(client),
            installations: Installations::default(),
            states: Mutex::default(),
        }
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the client for an owner's repositories.
    pub(super) async fn client_of(&self, owner: &str) -> Result<Arc<Client>, Unknown> {
        let Credential::App(key @ AppKey { installation: None, .. }) =
            &self.client.settings.credential
        else {
            return Ok(self.client.clone());
        };

        let problem = self.installations.refresh(&self.client, key).await.err();
        if let Some(client) = self.installations.of(owner) {
            return Ok(client);
        }
        Err(problem.unwrap_or_else(|| {
            failed(
                "the operator's GitHub App is installed nowhere; install it for the repository's \
                 owner",
            )
        }))
    }

    /// The rate limit that a repository's requests count against.
    pub(super) fn budget(&self, repo: &RepoSlug) -> Budget {
        self.installations.of(repo.owner()).as_ref().unwrap_or(&self.client).budget()
    }

    /// Returns the quota with the fewest remaining requests.
    pub fn lowest_quota(&self, now: Timestamp) -> Option<Quota> {
        let clients = self.installations.clients();
        let quotas =
            clients.iter().chain([&self.client]).filter_map(|client| client.budget().quota(now));
        quotas.min_by_key(|quota| quota.remaining)
    }

    /// Reads the requested parts of a repository. Failures are reported in the result, part by
    /// part.
    pub async fn read(&self, repo: &RepoSlug, wants: &Wants) -> PollResult {
        let client = match self.client_of(repo.owner()).await {
            Ok(client) => client,
            Err(why) => return PollResult::unknown(self.client.now(), wants, &why),
        };

        let mut state = self.states().get(repo).cloned().unwrap_or_default();
        let mut attempt = Attempt { client: &client, requests: Requests::default() };
        for _ in 0..MAX_ATTEMPTS {
            if let Ok(reading) = attempt.read(repo, wants, &mut state).await {
                self.states().insert(repo.clone(), state);
                return PollResult { requests: attempt.requests, ..reading };
            }
        }

        let why = failed("GitHub redirects the repository again and again");
        PollResult {
            requests: attempt.requests,
            ..PollResult::unknown(self.client.now(), wants, &why)
        }
    }

    /// Drops the cached state of a name that has no followers left.
    pub fn forget(&self, repo: &RepoSlug) {
        self.states().remove(repo);
    }

    /// Drops the cached first page, so that the next read fetches it.
    pub(super) fn expire(&self, repo: &RepoSlug) {
        if let Some(state) = self.states().get_mut(repo) {
            state.recent = None;
        }
    }

    fn states(&self) -> MutexGuard<'_, HashMap<RepoSlug, RepoState>> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One read of a repository, which counts its requests.
struct Attempt<'a> {
    client: &'a Client,
    requests: Requests,
}

/// One part of a result: a value, `None` for 404, or the reason why it is unknown.
type Part<T> = Result<Option<T>, Unknown>;

impl Attempt<'_> {
    async fn read(
        &mut self,
        repo: &RepoSlug,
        wants: &Wants,
        state: &mut RepoState,
    ) -> Result<PollResult, Restart> {
        let at = self.client.now();
        if state.is_hidden
            && let Err(why) = self.identity(repo, state, at).await?
        {
            return Ok(PollResult::unknown(at, wants, &why));
        }

        let base = match state.by_id {
            Some(id) => format!("/repositories/{id}"),
            None => format!("/repos/{repo}"),
        };
        let latest = if wants.latest { Some(self.latest(&base, state).await?) } else { None };
        let list = if wants.list { Some(self.list(&base, state, MAX_PAGES).await?) } else { None };
        let recent = if wants.recent {
            Some(self.recent(&base, state, latest.as_ref()).await?)
        } else {
            None
        };
        let backport = if !wants.backport {
            None
        } else if let Some(Ok(Some(latest))) = &latest {
            Some(self.backport(&base, state, latest, recent.clone()).await?)
        } else {
            Some(Ok(Some(Vec::new())))
        };

        // Pages of releases are large, so they are cached only while somebody needs them.
        let is_backport = matches!(&backport, Some(Ok(Some(page))) if !page.is_empty());
        let needs_pages = wants.list || wants.recent || is_backport;
        if !needs_pages && state.recent.take().is_some() {
            self.client.forget_below(&format!("{base}/releases?"));
        }

        let tags = self.tags(&base, state, wants, latest.as_ref(), at).await?;

        let commits = if wants.commits {
            let single = latest.iter().chain(tags.values()).flatten().flatten();
            let listed = list.iter().flatten().flatten().flat_map(|listing| &listing.items);
            let page = recent.iter().chain(&backport).flatten().flatten().flatten();
            let releases = single.chain(listed).chain(page);
            let published = releases.filter(|release| !release.draft);
            let wanted = published.map(|release| release.tag.to_string()).collect();
            Some(self.commits(&base, state, wanted).await?)
        } else {
            None
        };

        let identity = self.identity(repo, state, at).await?;
        state.is_hidden = identity == Err(Unknown::Hidden);
        Ok(PollResult {
            at,
            latest: latest.map(|part| release_result(part, &identity)),
            list: list.map(|part| list_result(part, &identity)),
            recent: recent.map(|part| list_result(part, &identity)),
            backport: backport.map(|part| list_result(part, &identity)),
            commits: commits.map(|part| list_result(part, &identity)),
            tags: tags
                .into_iter()
                .map(|(tag, part)| (tag, release_result(part, &identity)))
                .collect(),
            identity,
            requests: Requests::default(),
        })
    }

    /// Reads the release of each wanted tag. A tag that had none is not requested again until the
    /// repository changes or its identity is due for a check.
    async fn tags(
        &mut self,
        base: &str,
        state: &mut RepoState,
        wants: &Wants,
        latest: Option<&Part<ListedVersion>>,
        now: Timestamp,
    ) -> Result<BTreeMap<String, Part<ListedVersion>>, Restart> {
        let is_unchanged = state.is_verified(now);
        state.missing_tags.retain(|tag| is_unchanged && wants.tags.contains(tag));

        let mut tags = BTreeMap::new();
        for tag in &wants.tags {
            let path = format!("{base}/releases/tags/{}", utf8_percent_encode(tag, SEGMENT));
            let part = match latest {
                Some(Ok(Some(latest))) if latest.tag == *tag => Ok(Some(latest.clone())),
                _ if state.missing_tags.contains(tag) => Ok(None),
                _ => self.release(&path, state).await?,
            };
            if part == Ok(None) {
                state.missing_tags.insert(tag.clone());
            }
            tags.insert(tag.clone(), part);
        }
        Ok(tags)
    }

    /// Reads the latest release. After a 404, the list distinguishes "no releases" from "no
    /// permission". Polling the list costs no rate limit while it stays empty.
    async fn latest(
        &mut self,
        base: &str,
        state: &mut RepoState,
    ) -> Result<Part<ListedVersion>, Restart> {
        let list = format!("{base}/releases?per_page=1");
        if state.has_no_releases {
            let page = state.content_of(self.get::<Vec<ReleaseBody>>(&list).await.into())?;
            if matches!(page, Ok(Some(page)) if page.value.is_empty()) {
                return Ok(Ok(None));
            }
            state.has_no_releases = false;
        }

        let latest = self.release(&format!("{base}/releases/latest"), state).await?;
        if latest != Ok(None) {
            return Ok(latest);
        }

        let page = state.content_of(self.get::<Vec<ReleaseBody>>(&list).await.into())?;
        Ok(match page {
            Ok(Some(page)) => {
                state.has_no_releases = page.value.is_empty();
                Ok(None)
            }
            Ok(None) => Err(no_permission()),
            Err(why) => Err(why),
        })
    }

    async fn release(
        &mut self,
        path: &str,
        state: &mut RepoState,
    ) -> Result<Part<ListedVersion>, Restart> {
        let part = state.content_of(self.get::<ReleaseBody>(path).await.into())?;
        Ok(part.map(|page| page.map(|page| page.value.0.clone())))
    }

    /// Reads the first page of releases. Its ETag changes with every asset download, so every poll
    /// can cost a request. A page that behaves like that is read only once an hour, and when the
    /// latest release changes.
    async fn recent(
        &mut self,
        base: &str,
        state: &mut RepoState,
        latest: Option<&Part<ListedVersion>>,
    ) -> Result<Part<Vec<ListedVersion>>, Restart> {
        let now = self.client.now();
        let cached = state.recent.clone().filter(|cached| cached.latest.as_ref() == latest);
        if let Some(cached) = &cached
            && cached.repeated.is_some_and(|at| between(at, now) < RECHECK_INTERVAL)
        {
            return Ok(Ok(Some(cached.items.clone())));
        }

        let not_modified = self.requests.not_modified;
        let part = self.list(base, state, 1).await?.map(|list| list.map(|page| page.items));
        if let Ok(Some(items)) = &part {
            let is_repeated = self.requests.not_modified == not_modified
                && cached.is_some_and(|cached| cached.items == *items);
            state.recent = Some(Arc::new(FirstPage {
                items: items.clone(),
                latest: latest.cloned(),
                repeated: is_repeated.then_some(now),
            }));
        }
        Ok(part)
    }

    /// Returns the first page of releases if `latest` is a backport, and otherwise an empty list.
    /// Once a release is known not to be a backport, it is not checked again, so the check costs no
    /// requests while nothing changes.
    async fn backport(
        &mut self,
        base: &str,
        state: &mut RepoState,
        latest: &ListedVersion,
        page: Option<Part<Vec<ListedVersion>>>,
    ) -> Result<Part<Vec<ListedVersion>>, Restart> {
        if state.no_backport.as_deref() == Some(&latest.tag) {
            return Ok(Ok(Some(Vec::new())));
        }

        let page = match page {
            Some(page) => page,
            None => self.recent(base, state, Some(&Ok(Some(latest.clone())))).await?,
        };
        match &page {
            Ok(Some(items)) if !is_backport(latest, items) => {
                state.no_backport = Some(latest.tag.to_string());
                Ok(Ok(Some(Vec::new())))
            }
            _ => Ok(page),
        }
    }

    /// Reads the commits of the `wanted` tags. A release names only the branch that its tag was
    /// made from.
    async fn commits(
        &mut self,
        base: &str,
        state: &mut RepoState,
        wanted: BTreeSet<String>,
    ) -> Result<Part<BTreeMap<String, String>>, Restart> {
        let mut commits = BTreeMap::new();
        for number in 1..=MAX_PAGES {
            let path = format!("{base}/tags?per_page=100&page={number}");
            let page =
                match state.content_of(self.get::<Vec<JsonObject<TagBody>>>(&path).await.into())? {
                    Ok(Some(page)) => page,
                    Ok(None) => return Ok(Ok(None)),
                    Err(why) => return Ok(Err(why)),
                };
            for JsonObject(TagBody { name, commit: JsonObject(commit) }) in page.value.iter() {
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

    /// Reads up to `pages` pages of releases. If a page is too large or too slow, it starts again
    /// with smaller pages.
    async fn list(
        &mut self,
        base: &str,
        state: &mut RepoState,
        pages: u32,
    ) -> Result<Part<Versions>, Restart> {
        // Remember a smaller page size only if it helps, because in an outage every size fails. Go
        // back to the default after a while, because smaller pages cover fewer releases.
        let now = self.client.now();
        state.page_size.take_if(|size| between(size.since, now) >= RECHECK_INTERVAL);
        let mut size = state.page_size.unwrap_or(PageSize { index: 0, since: now });

        'size: loop {
            let per_page = PER_PAGE.get(size.index).copied().unwrap_or(10);
            let mut listing = Versions::default();
            for number in 1..=pages {
                let path = format!("{base}/releases?per_page={per_page}&page={number}");
                let answer = self.get::<Vec<ReleaseBody>>(&path).await;
                let too_large = matches!(answer, Err(ForgeError::TooLarge { .. }))
                    || answer.as_ref().is_ok_and(Answer::took_too_long);
                if too_large && size.index + 1 < PER_PAGE.len() {
                    size.index += 1;
                    continue 'size;
                }
                match state.content_of(answer.into())? {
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
            state.page_size = if size.index > 0 { Some(size) } else { None };
            return Ok(Ok(Some(listing)));
        }
    }

    /// Returns the cached identity if nothing has changed, and otherwise looks the name up.
    async fn identity(
        &mut self,
        repo: &RepoSlug,
        state: &mut RepoState,
        now: Timestamp,
    ) -> Result<Result<Identity, Unknown>, Restart> {
        if state.is_verified(now)
            && let Some(identity) = &state.identity
        {
            return Ok(Ok(identity.clone()));
        }

        let by_name =
            self.get::<JsonObject<RepositoryBody>>(&format!("/repos/{repo}")).await.into();
        let looked_up = match by_name {
            Answer::Found { page, .. } => {
                if state.by_id.is_some_and(|id| id != page.value.0.id) {
                    // Someone else has the name now, so the content that was read by id is not
                    // theirs.
                    *state = RepoState { page_size: state.page_size, ..RepoState::default() };
                    return Err(Restart);
                }
                state.by_id = None;
                Ok(identity(&page.value.0, false))
            }
            Answer::Moved(Some(id)) if state.by_id != Some(id) => {
                *state = RepoState {
                    by_id: Some(id),
                    page_size: state.page_size,
                    ..RepoState::default()
                };
                return Err(Restart);
            }
            Answer::Moved(None) => Err(unfollowed_redirect()),
            Answer::Moved(Some(id)) => self.by_id(id).await,
            Answer::Missing => match state.by_id {
                Some(id) => self.by_id(id).await,
                None => Err(Unknown::Hidden),
            },
            Answer::Unknown { why, .. } => Err(why),
        };

        let Ok(identity) = &looked_up else {
            return Ok(looked_up);
        };
        let previous = state.identity.replace(identity.clone());
        if previous.is_some_and(|previous| previous.id != identity.id) {
            // The content may belong to the previous repository.
            state.recent = None;
            state.no_backport = None;
            return Err(Restart);
        }
        state.verified = Some(now);
        Ok(looked_up)
    }

    async fn by_id(&mut self, id: u64) -> Result<Identity, Unknown> {
        match self.get::<JsonObject<RepositoryBody>>(&format!("/repositories/{id}")).await.into() {
            Answer::Found { page, .. } if page.value.0.id == id => {
                Ok(identity(&page.value.0, true))
            }
            Answer::Found { .. } => Err(failed("GitHub has another repository under the id")),
            Answer::Missing => Err(Unknown::Hidden),
            Answer::Moved(_) => Err(unfollowed_redirect()),
            Answer::Unknown { why, .. } => Err(why),
        }
    }

    async fn get<T>(&mut self, path: &str) -> Result<Answer<T>, ForgeError>
    where
        T: DeserializeOwned + Send + Sync + 'static,
    {
        let answer = self.client.get(path).await;
        let was_sent = !matches!(answer, Ok(Answer::Unknown { asked: false, .. }));
        self.requests.all += u32::from(was_sent);
        let unchanged = matches!(answer, Ok(Answer::Found { fresh: false, .. }));
        self.requests.not_modified += u32::from(unchanged);
        answer
    }
}

/// Interprets the response for a single release. A 404 means that there is no such release only if
/// the repository itself is readable.
fn release_result(
    part: Part<ListedVersion>,
    identity: &Result<Identity, Unknown>,
) -> Part<ListedVersion> {
    match (part, identity) {
        (_, Err(Unknown::Hidden)) => Err(Unknown::Hidden),
        (Ok(None), Err(why)) => Err(why.clone()),
        (part, _) => part,
    }
}

/// Interprets the response for a list. A readable repository always has its lists, even if they are
/// empty, so a 404 means a missing permission.
fn list_result<T>(part: Part<T>, identity: &Result<Identity, Unknown>) -> Result<T, Unknown> {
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
    failed("the repository is readable, but its releases are not; give the token `Contents: read`")
}

fn unfollowed_redirect() -> Unknown {
    failed("GitHub redirects the repository to a place that is not followed")
}
