//! Reads what the questions about one repository need: its tags, digests and images.

use std::collections::BTreeSet;

use belay_engine::selection::build_date::is_plausible;
use belay_registry::{Content, Image, PullCredential, Registry, RegistryError};
use futures::future::join_all;
use jiff::Timestamp;
use tokio::sync::Semaphore;

use super::{
    Deadline, Obstacle,
    logins::{LoginSource, Logins},
    obstacle::describe,
};
use crate::facts::{ImageContent, ImageUse, Question, RepositoryFacts, TagDigests};

/// How many repositories of one registry may be at each step at a time. This only limits the
/// memory, because the client limits the requests.
const CONCURRENT_REPOSITORIES: usize = 128;

/// The turns at each step for the repositories of one registry. A registry that hangs thus does
/// not delay the others, and a limit on pulls does not keep any repository from being listed.
pub(super) struct Turns {
    lists: Semaphore,
    digests: Semaphore,
    contents: Semaphore,
}

impl Default for Turns {
    fn default() -> Self {
        let turns = || Semaphore::new(CONCURRENT_REPOSITORIES);
        Self { lists: turns(), digests: turns(), contents: turns() }
    }
}

pub(super) struct RepositoryReader<'a> {
    client: &'a Registry,
    logins: &'a Logins<'a>,
    image: Image,
    uses: Vec<&'a ImageUse>,
    /// The credential that has worked last, unless anonymous access has.
    credential: Option<PullCredential>,
    obstacles: BTreeSet<Obstacle>,
}

impl<'a> RepositoryReader<'a> {
    pub(super) fn new(
        client: &'a Registry,
        logins: &'a Logins<'a>,
        image: Image,
        uses: Vec<&'a ImageUse>,
    ) -> Self {
        Self { client, logins, image, uses, credential: None, obstacles: BTreeSet::new() }
    }

    /// Returns what is known by the deadline.
    pub(super) async fn read(
        mut self,
        turns: &Turns,
        deadline: Deadline,
        reads_images: bool,
    ) -> (RepositoryFacts, BTreeSet<Obstacle>) {
        let mut questions = Vec::new();
        for question in self.uses.iter().filter_map(|used| used.question.as_ref()) {
            if !questions.contains(&question) {
                questions.push(question);
            }
        }

        let mut filters = Vec::new();
        for filter in questions.iter().flat_map(|question| question.filters()) {
            if !filters.contains(&filter) {
                filters.push(filter);
            }
        }

        let mut facts = RepositoryFacts::default();
        if !filters.is_empty() {
            let client = self.client;
            let image = self.image.clone();
            let list = |credential| client.list_tags_with(&image, credential, &filters);
            let read = in_turn(&turns.lists, deadline, || self.with_any_login("repository", list));
            match read.await {
                Ok(lists) => facts.lists = filters.into_iter().zip(lists).collect(),
                Err(why) => facts.list_failure = Some(why),
            }
        }

        for question in questions.iter().filter(|question| question.may_move()) {
            let tag = question.tag();
            if !facts.digests.contains_key(tag) {
                let digests = in_turn(&turns.digests, deadline, || self.read_digests(tag)).await;
                facts.digests.insert(tag.to_owned(), digests);
            }
        }

        if reads_images {
            let _turn = turns.contents.acquire().await;
            self.read_contents(&questions, &mut facts, deadline).await;
        }
        (facts, self.obstacles)
    }

    async fn read_digests(&mut self, tag: &str) -> Result<TagDigests, String> {
        let client = self.client;
        let image = self.image.with_tag(tag);
        let find = |credential| client.find_digest(&image, credential);
        let (digest, access) = self.with_any_login("tag", find).await?;

        // Reading the platforms counts as a pull, so it is done only if a pod has another digest.
        let is_everywhere = self
            .uses
            .iter()
            .filter(|used| used.question.as_ref().is_some_and(|question| question.tag() == tag))
            .flat_map(|used| used.pod_digests.iter().flatten())
            .all(|pulled| *pulled == digest);
        if is_everywhere {
            return Ok(vec![digest]);
        }
        let members = client.read_members(&image, &digest, &access).await;
        let members = members.map_err(|error| self.record(&error))?;
        Ok([digest].into_iter().chain(members.into_iter().map(|member| member.digest)).collect())
    }

    /// Reads the images of all candidates at once, until none raises another question.
    async fn read_contents(
        &mut self,
        questions: &[&Question],
        facts: &mut RepositoryFacts,
        deadline: Deadline,
    ) {
        loop {
            let unread = questions.iter().map(|asked| asked.unread_tags(facts, Timestamp::now()));
            let tags: BTreeSet<_> = unread.flatten().collect();
            if tags.is_empty() {
                return;
            }

            let reads = tags.iter().map(|tag| deadline.limit(Box::pin(self.read_content(tag))));
            let contents = join_all(reads).await;
            for (tag, content) in tags.into_iter().zip(contents) {
                let content = content.map(|read| read.map_err(|error| self.record(&error)));
                // The tag is listed, so it still counts if its image cannot be read.
                let content = content.ok().and_then(Result::ok).unwrap_or(ImageContent::Unread);
                facts.contents.insert(tag, content);
            }
        }
    }

    async fn read_content(&self, tag: &str) -> Result<ImageContent, RegistryError> {
        let image = self.image.with_tag(tag);
        Ok(match self.client.read_tag(&image, self.credential.as_ref()).await? {
            Some(Content::Image { built, .. }) => ImageContent::Image {
                built: built.filter(|built| is_plausible(*built, Timestamp::now())),
            },
            Some(Content::Other { .. }) => ImageContent::NoImage,
            None => ImageContent::Unread,
        })
    }

    /// Tries one credential after the other, and returns the answer or why there is none. It also
    /// goes on after a 404, because some registries hide what a credential may not read.
    async fn with_any_login<T, F>(
        &mut self,
        subject: &str,
        attempt: impl Fn(Option<PullCredential>) -> F,
    ) -> Result<T, String>
    where
        F: Future<Output = Result<Option<T>, RegistryError>>,
    {
        let mut tried = Vec::new();
        let mut problems = BTreeSet::new();
        let mut is_missing = false;
        let mut refused_realm = None;
        for source in LoginSource::ALL {
            for credential in self.logins.find(source, &self.image, &self.uses, &mut problems).await
            {
                if tried.contains(&credential) {
                    continue;
                }
                if self.is_refused(credential.as_ref()) {
                    tried.push(credential);
                    continue;
                }

                match attempt(credential.clone()).await {
                    Ok(Some(answer)) => {
                        self.credential = credential;
                        return Ok(answer);
                    }
                    Ok(None) => is_missing = true,
                    Err(_) if self.is_refused(credential.as_ref()) => {}
                    Err(RegistryError::Denied { .. }) => {}
                    // That server gets no password, but it may give a token without one.
                    Err(error @ RegistryError::RealmRefused { .. }) => refused_realm = Some(error),
                    Err(error) => return Err(self.record(&error)),
                }
                tried.push(credential);
            }
        }

        self.obstacles.extend(problems.into_iter().map(Obstacle::UnreadLogin));
        if let Some(error) = refused_realm {
            return Err(self.record(&error));
        }
        if is_missing {
            return Err(format!("the registry has no such {subject}"));
        }
        Err(self.record_denial(&tried).to_owned())
    }

    /// Whether the registry has refused this password, which is then kept as an obstacle.
    fn is_refused(&mut self, credential: Option<&PullCredential>) -> bool {
        let Some(credential) = credential else { return false };
        let Some(status) = self.client.login_refusal(&self.image, credential) else { return false };

        let registry = self.image.registry().to_owned();
        let source = Logins::describe_source(credential);
        self.obstacles.insert(Obstacle::RefusedLogin { registry, source, status });
        true
    }

    /// Says why none of the credentials that were tried has worked.
    fn record_denial(&mut self, tried: &[Option<PullCredential>]) -> &'static str {
        let mut logins = tried.iter().flatten();
        // Logging in again cannot help then.
        if logins.clone().any(|login| self.client.login_refusal(&self.image, login).is_none()) {
            return "the registry accepts the login, but does not let it read this repository";
        }

        self.obstacles.insert(Obstacle::NeedsLogin { registry: self.image.registry().to_owned() });
        if logins.next().is_some() {
            "the registry refuses the login"
        } else {
            "the registry asks for a login"
        }
    }

    /// Keeps what the user can do about an error, and describes it.
    fn record(&mut self, error: &RegistryError) -> String {
        self.obstacles.extend(Obstacle::from_error(error, &self.image));
        describe(error, self.image.registry())
    }
}

/// Waits for a turn and then reads, both only until the deadline. The read is built only then,
/// because it is large, and thousands of repositories may wait.
async fn in_turn<T, F>(
    turns: &Semaphore,
    deadline: Deadline,
    read: impl FnOnce() -> F,
) -> Result<T, String>
where
    F: Future<Output = Result<T, String>>,
{
    let _turn = turns.acquire().await;
    deadline.limit(Box::pin(read())).await.map_err(|time_is_up| time_is_up.to_string())?
}
