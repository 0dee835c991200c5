//! Reads what the questions about one repository need: its tags, digests and images.

use std::{collections::BTreeSet, time::Duration};

use belay_connect::error_chain;
use belay_engine::selection::build_date::is_plausible;
use belay_registry::{
    Content, Image, PullCredential, Registry, RegistryError, support::clock::between,
};
use jiff::Timestamp;

use super::{
    Obstacles,
    logins::{LoginSource, Logins},
};
use crate::facts::outdated::{ImageContent, ImageUse, RepositoryFacts, TagDigests};

/// How long one request waits for rate limits altogether. After that, its answer is unknown.
const PATIENCE: Duration = Duration::from_secs(15);

pub(super) struct RepositoryReader<'a> {
    client: &'a Registry,
    logins: &'a Logins<'a>,
    image: Image,
    uses: Vec<&'a ImageUse>,
    /// The credential that has worked last, unless anonymous access has.
    credential: Option<PullCredential>,
    obstacles: Obstacles,
}

impl<'a> RepositoryReader<'a> {
    pub(super) fn new(
        client: &'a Registry,
        logins: &'a Logins<'a>,
        image: Image,
        uses: Vec<&'a ImageUse>,
    ) -> Self {
        Self { client, logins, image, uses, credential: None, obstacles: Obstacles::default() }
    }

    pub(super) async fn read(mut self, reads_images: bool) -> (RepositoryFacts, Obstacles) {
        let questions: Vec<_> =
            self.uses.iter().filter_map(|used| used.question.as_ref()).collect();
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
            match self.with_any_login("repository", list).await {
                Ok(lists) => facts.lists = filters.into_iter().zip(lists).collect(),
                Err(why) => facts.list_failure = Some(why),
            }
        }

        for question in questions {
            let tag = question.tag();
            if question.is_fixed_tag() && !facts.digests.contains_key(tag) {
                facts.digests.insert(tag.to_owned(), self.read_digests(tag).await);
            }
            while reads_images && let Some(tag) = question.next_unread_tag(&facts, Timestamp::now())
            {
                // The tag is listed, so it still counts if its image cannot be read.
                let content = patiently(|| self.read_content(&tag)).await;
                facts.contents.insert(tag, content.unwrap_or(ImageContent::Unread));
            }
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
        let members = patiently(|| client.read_members(&image, &digest, &access)).await;
        let members = members.map_err(|error| self.describe(&error))?;
        Ok([digest].into_iter().chain(members.into_iter().map(|member| member.digest)).collect())
    }

    async fn read_content(&self, tag: &str) -> Result<ImageContent, RegistryError> {
        let image = self.image.with_tag(tag);
        let found = self.client.find_digest(&image, self.credential.clone()).await?;
        let Some((digest, access)) = found else { return Ok(ImageContent::Unread) };

        let with_date = true;
        Ok(match self.client.read_content(&image, &digest, &access, with_date).await? {
            Content::Image { built, .. } => ImageContent::Image {
                built: built.filter(|built| is_plausible(*built, Timestamp::now())),
            },
            Content::Other { .. } => ImageContent::NoImage,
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
        for source in LoginSource::ALL {
            for credential in self.logins.find(source, &self.image, &self.uses, &mut problems).await
            {
                if tried.contains(&credential) {
                    continue;
                }
                match patiently(|| attempt(credential.clone())).await {
                    Ok(Some(answer)) => {
                        self.credential = credential;
                        return Ok(answer);
                    }
                    Ok(None) => is_missing = true,
                    Err(RegistryError::Denied { .. }) => {}
                    Err(error) => return Err(self.describe(&error)),
                }
                tried.push(credential);
            }
        }

        self.obstacles.login_problems.extend(problems);
        if is_missing {
            return Err(format!("the registry has no such {subject}"));
        }
        self.obstacles.denying_registries.insert(self.image.registry().to_owned());
        let has_login = tried.iter().any(Option::is_some);
        Err(if has_login {
            "the registry refuses the login"
        } else {
            "the registry asks for a login"
        }
        .to_owned())
    }

    fn describe(&mut self, error: &RegistryError) -> String {
        match error {
            RegistryError::NotAllowed { host, refusal, .. } => {
                self.obstacles.refused_hosts.insert(host.clone());
                refusal.to_string()
            }
            RegistryError::RealmRefused { realm, .. } => {
                self.obstacles.refused_hosts.insert(realm.clone());
                format!("its token server {realm} does not belong to the registry")
            }
            // The innermost cause is the one that a person can act on.
            RegistryError::Transport { source, .. } => {
                let causes =
                    std::iter::successors(Some(source as &dyn std::error::Error), |cause| {
                        cause.source()
                    });
                format!("{error}: {}", causes.last().unwrap_or(source))
            }
            _ => error_chain(error),
        }
    }
}

/// Repeats a request after the delay that a rate limit asks for, if that is short.
async fn patiently<T, F>(request: impl Fn() -> F) -> Result<T, RegistryError>
where
    F: Future<Output = Result<T, RegistryError>>,
{
    let mut waited = Duration::ZERO;
    loop {
        let result = request().await;
        let Err(RegistryError::Throttled { until, .. }) = &result else { return result };
        let pause = between(Timestamp::now(), *until).max(Duration::from_secs(1));
        waited += pause;
        if waited > PATIENCE {
            return result;
        }
        #[expect(clippy::disallowed_methods, reason = "the wait that the registry asks for")]
        tokio::time::sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use belay_registry::RequestKind;
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::a_short_delay(2, 1, Ok(2))]
    #[case::a_long_delay(60, 1, Err(1))]
    #[case::again_and_again(6, 9, Err(3))]
    #[tokio::test(start_paused = true)]
    async fn a_rate_limit_is_waited_for_only_briefly(
        #[case] seconds: u64,
        #[case] refusals: u32,
        #[case] expected_requests: Result<u32, u32>,
    ) {
        let requests = Cell::new(0);
        let request = || async {
            if requests.replace(requests.get() + 1) == refusals {
                return Ok(requests.get());
            }
            Err(RegistryError::Throttled {
                host: "registry.example".to_owned(),
                kind: RequestKind::Tags,
                until: Timestamp::now() + Duration::from_secs(seconds),
                was_sent: true,
                is_anonymous: true,
            })
        };

        assert_eq!(patiently(request).await.map_err(|_| requests.get()), expected_requests);
    }
}
