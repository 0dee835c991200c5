//! The tags of a repository, by the paging rules of the OCI distribution specification.

use std::{borrow::Cow, collections::HashSet, time::Duration};

use belay_engine::selection::{Shortlist, TagFilter, Versions};
use http::{HeaderMap, Method, StatusCode, header};
use reqwest::Url;
use serde::{Deserialize, Deserializer};

use super::{
    Access, Image, PullCredential, Registry, RegistryError, Stage,
    exchange::{Ask, Reply, name},
    own::{Credentials, Tried},
};
use crate::object::Object;

const STAGE: Stage = Stage::Tags;
/// The largest page that ECR permits.
const PAGE: usize = 1_000;
const MAX_PAGES: usize = 1_000;
const MAX_BYTES: usize = 32 << 20;
const MAX_LINK: usize = 4_096;
const TIMEOUT: Duration = Duration::from_mins(5);

#[derive(Deserialize)]
struct Page<'a> {
    /// Null in a repository without tags. A response without this field is malformed.
    #[serde(borrow, deserialize_with = "nullable")]
    tags: Vec<Tag<'a>>,
}

#[derive(Deserialize)]
struct Tag<'a>(#[serde(borrow)] Cow<'a, str>);

fn nullable<'de: 'a, 'a, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Tag<'a>>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

impl Registry {
    /// Lists the repository of `image` once, and returns each filter's shortlist, or `None` if the
    /// repository does not exist. An incomplete list is an error.
    ///
    /// # Errors
    /// One of the operator's credentials is unavailable, and the tags could not be listed without
    /// it.
    pub async fn tags(
        &self,
        image: &Image,
        credentials: Credentials,
        filters: &[TagFilter],
    ) -> Result<Tried<Vec<Versions>>, String> {
        let list = |credential: Option<PullCredential>| async move {
            let pages = self.list(image, credential.as_ref(), filters);
            tokio::time::timeout(TIMEOUT, pages).await.unwrap_or_else(|_| {
                let (host, seconds) = (image.host().to_owned(), TIMEOUT.as_secs());
                Err(RegistryError::Deadline { host, seconds })
            })
        };
        self.with_credentials(image, credentials, list).await
    }

    async fn list(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
        filters: &[TagFilter],
    ) -> Result<Option<Vec<Versions>>, RegistryError> {
        let base = self.base(image.host(), STAGE)?;
        let mut access = Access::anonymous(&base, credential);
        let mut first = image.url(&base, "tags", "list");
        first.query_pairs_mut().append_pair("n", &PAGE.to_string());
        let mut shortlists: Vec<_> = filters.iter().map(Shortlist::new).collect();
        let (mut url, mut seen, mut bytes) = (first.clone(), HashSet::new(), 0);
        let incomplete =
            |problem| RegistryError::Unreadable { host: name(&base), stage: STAGE, problem };
        loop {
            if !seen.insert(url.to_string()) {
                return Err(incomplete("its pages lead in a circle, so the list is incomplete"));
            }
            let page = self.page(&base, url, image, credential, &mut access);
            let reply = self.timed(image.host(), page).await?;
            if reply.status == StatusCode::NOT_FOUND && seen.len() == 1 {
                return Ok(None);
            }
            let reply = reply.ok()?;
            let Ok(Object(Page { tags })) = serde_json::from_slice(&reply.body) else {
                return Err(incomplete("the answer is no list of tags"));
            };
            for chunk in tags.chunks(PAGE) {
                for shortlist in &mut shortlists {
                    for Tag(tag) in chunk {
                        shortlist.add(tag);
                    }
                }
                // Some registries send all tags at once, and reconciles share this thread.
                tokio::task::yield_now().await;
            }
            let Some(next) = next_page(&first, &reply, &tags).map_err(incomplete)? else {
                return Ok(Some(shortlists.into_iter().map(Shortlist::finish).collect()));
            };
            bytes += reply.body.len();
            if bytes > MAX_BYTES || seen.len() >= MAX_PAGES {
                return Err(incomplete("the list is longer than 1,000 pages or 32 MiB"));
            }
            url = next;
        }
    }

    /// Any page may be challenged, because a token can expire during a long list.
    async fn page(
        &self,
        base: &Url,
        url: Url,
        image: &Image,
        credential: Option<&PullCredential>,
        access: &mut Access,
    ) -> Result<Reply, RegistryError> {
        let reply = self.get_page(url.clone(), access).await?;
        if reply.status != StatusCode::UNAUTHORIZED {
            return Ok(reply);
        }
        *access = self.authenticate(base, reply, image, credential).await?;
        self.get_page(url, access).await
    }

    async fn get_page(&self, url: Url, access: &Access) -> Result<Reply, RegistryError> {
        let (stage, method, accept) = (STAGE, Method::GET, "application/json");
        self.ask(Ask { stage, method, url, accept, access, follow: true }).await
    }
}

/// The address of the page after `reply`; `None` if that was the last one.
fn next_page(first: &Url, reply: &Reply, tags: &[Tag<'_>]) -> Result<Option<Url>, &'static str> {
    if let Some(link) = next_link(&reply.headers)? {
        let next = reply.url.join(link).map_err(|_| BAD_LINK)?;
        if next.origin() != first.origin() && next.origin() != reply.url.origin() {
            return Err("its Link header leads to another host, so the list is incomplete");
        }
        return Ok(Some(next));
    }
    // A `Link` is optional, so a full page may have a successor. The pages overlap by one tag: asked
    // for what follows its very last tag, go-containerregistry starts again with the first.
    let ([.., Tag(last), _], PAGE) = (tags, tags.len()) else { return Ok(None) };
    let mut next = first.clone();
    next.query_pairs_mut().append_pair("last", &belay_api::limits::clip(last, MAX_LINK));
    Ok(Some(next))
}

const BAD_LINK: &str = "its Link header cannot be read, so the list may be incomplete";

/// The target of the link with `rel="next"` (RFC 8288).
fn next_link(headers: &HeaderMap) -> Result<Option<&str>, &'static str> {
    for value in headers.get_all(header::LINK) {
        let value = value.to_str().ok().filter(|text| text.len() <= MAX_LINK).ok_or(BAD_LINK)?;
        let mut links = value.split('<');
        if links.next().is_some_and(|before| !before.trim().is_empty()) {
            return Err(BAD_LINK);
        }
        for link in links {
            let (target, parameters) = link.split_once('>').ok_or(BAD_LINK)?;
            let mut parameters = parameters.split([';', ',']).filter_map(|one| one.split_once('='));
            let is_next = parameters.any(|(name, relations)| {
                let mut relations = relations.split(['"', ' ']);
                name.trim().eq_ignore_ascii_case("rel")
                    && relations.any(|one| one.eq_ignore_ascii_case("next"))
            });
            if is_next {
                return Ok(Some(target));
            }
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case(r#"</v2/a/tags/list?n=2&last=b>; rel="next""#, Ok(Some("/v2/a/tags/list?n=2&last=b")))]
    #[case(r#"</a>; rel="prev", </b?x=1,2>;REL=Next"#, Ok(Some("/b?x=1,2")))]
    #[case(r#"</a>; type="x"; rel="next last""#, Ok(Some("/a")))]
    #[case(r#"</a>; rel="prev"; title="next""#, Ok(None))]
    #[case("", Ok(None))]
    #[case(r#"/a; rel="next""#, Err(BAD_LINK))]
    #[case(r#"</a; rel="next""#, Err(BAD_LINK))]
    fn the_next_link_is_found(#[case] link: &str, #[case] expected: Result<Option<&str>, &str>) {
        let headers = HeaderMap::from_iter([(header::LINK, link.parse().unwrap())]);
        assert_eq!(next_link(&headers), expected);
    }
}
