//! Finds the next page of a list of tags.
//!
//! A list that silently ends early would hide the newest versions, and few registries page as the
//! OCI specification says. Some send a wrong `Link` header or none, and some ignore the parameter
//! `last`. This module either finds the rest of the list or reports it as incomplete.

use std::{
    borrow::Cow,
    collections::{BTreeMap, HashSet},
    hash::{BuildHasher as _, RandomState},
};

use http::{HeaderMap, header};
use reqwest::Url;
use serde::{Deserialize, Deserializer, de::IgnoredAny};

use super::{ResponseProblem, reply::Reply};

/// The largest page that ECR permits.
pub(super) const DEFAULT_PAGE_SIZE: usize = 1_000;
/// The largest page that Google permits. It has no second page, and cuts the first at the size that
/// was asked for.
const GOOGLE_MAX_PAGE_SIZE: usize = 10_000;
/// The limits of a whole list.
const MAX_PAGES: usize = 1_000;
const MAX_BYTES: usize = 32 << 20;
/// The size limit of a `Link` header, and of a tag in a query.
const MAX_LINK: usize = 4_096;

#[derive(Deserialize)]
#[expect(clippy::zero_sized_map_values, reason = "the JSON has an object, not a list")]
pub(super) struct TagPage<'a> {
    /// Null in a repository without tags. A response without this field is malformed.
    #[serde(borrow, deserialize_with = "null_as_empty")]
    pub(super) tags: Vec<BorrowedText<'a>>,
    /// Only Google has it: the repository's images, by digest.
    #[serde(borrow, default)]
    manifest: Option<BTreeMap<BorrowedText<'a>, IgnoredAny>>,
}

/// A string that borrows from the response where it can. serde copies every `Cow` in a collection.
#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BorrowedText<'a>(#[serde(borrow)] pub(super) Cow<'a, str>);

fn null_as_empty<'de: 'a, 'a, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<BorrowedText<'a>>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Why the current page was requested.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PageReason {
    /// It is the first page, or a link named it.
    FirstOrLinked,
    /// The page before it was full but had no link. Its tags had this hash.
    AfterFullPage(u64),
    /// The registry ignores `last`, so it was asked for all tags at once.
    Unpaged,
}

/// The progress through the pages of one list.
pub(super) struct Paging {
    /// The list's address, without parameters for paging.
    list_url: Url,
    pub(super) size: usize,
    reason: PageReason,
    /// The URLs that were requested, to detect a loop.
    requested: HashSet<String>,
    /// The total size of the pages so far.
    bytes: usize,
    hasher: RandomState,
}

impl Paging {
    /// Starts a list with pages of `size` tags.
    pub(super) fn new(list_url: Url, size: usize) -> Self {
        let mut paging = Self {
            list_url,
            size,
            reason: PageReason::FirstOrLinked,
            requested: HashSet::new(),
            bytes: 0,
            hasher: RandomState::new(),
        };
        paging.requested.insert(paging.first_page().into());
        paging
    }

    /// Whether only the first page has been requested so far.
    pub(super) fn is_at_start(&self) -> bool {
        self.requested.len() == 1
    }

    pub(super) fn first_page(&self) -> Url {
        let mut first = self.list_url.clone();
        first.query_pairs_mut().append_pair("n", &self.size.to_string());
        first
    }

    /// Returns the URL of the page after `reply`, or `None` if the list is complete. An error says
    /// why the list is incomplete.
    pub(super) fn next_page(
        &mut self,
        reply: &Reply,
        page: &TagPage<'_>,
    ) -> Result<Option<Url>, ResponseProblem> {
        let reason = std::mem::replace(&mut self.reason, PageReason::FirstOrLinked);
        let next = match next_link(&reply.headers)? {
            Some(link) => Some(self.follow_link(reply, link)?),
            None => self.next_without_link(page, reason)?,
        };
        let Some(next) = next else { return Ok(None) };

        self.bytes += reply.body.len();
        if self.bytes > MAX_BYTES || self.requested.len() >= MAX_PAGES {
            return Err(ResponseProblem::ListTooLong);
        }
        if !self.requested.insert(next.to_string()) {
            return Err(ResponseProblem::PagesInCircle);
        }
        Ok(Some(next))
    }

    /// Returns the URL for a `Link`. Only the link's query is used, because Artifactory leaves out
    /// a part of the path, and Nexus adds one or loses the port.
    fn follow_link(&self, reply: &Reply, link: &str) -> Result<Url, ResponseProblem> {
        let target = reply.url.join(link).map_err(|_| ResponseProblem::MalformedLink)?;
        // A link without a query names the page by its path, so it is used whole.
        if target.query().is_none() {
            if target.origin() != reply.url.origin() {
                return Err(ResponseProblem::LinkToOtherHost);
            }
            return Ok(target);
        }

        let mut next = reply.url.clone();
        next.set_query(target.query());
        // A mirror needs the parameter `ns`, which names the upstream registry, with each page.
        for (name, value) in self.list_url.query_pairs() {
            if target.query_pairs().all(|(other, _)| other != name) {
                next.query_pairs_mut().append_pair(&name, &value);
            }
        }
        Ok(next)
    }

    /// Returns the URL of the page after one without a `Link`. That header is optional, so a full
    /// page may have a successor.
    fn next_without_link(
        &mut self,
        page: &TagPage<'_>,
        reason: PageReason,
    ) -> Result<Option<Url>, ResponseProblem> {
        let count = page.tags.len();
        if let Some(images) = &page.manifest {
            return self.next_at_google(count.max(images.len()));
        }

        if reason == PageReason::Unpaged {
            // The whole list has at least as many tags as the full page before. With fewer, the
            // registry has cut it at a page size of its own.
            let is_whole = count >= self.size;
            return if is_whole { Ok(None) } else { Err(ResponseProblem::NoSecondPage) };
        }

        // A shorter page is the last one. A longer one shows that the registry ignores the size,
        // and has sent all tags.
        if count != self.size {
            return Ok(None);
        }
        // The page is full, so it always has more than two tags.
        let [.., BorrowedText(second_to_last), _] = &page.tags[..] else { return Ok(None) };

        // The same page again means that the registry ignores `last`. The hash ignores the order,
        // because some registries send the same tags in another order each time.
        let hashes = page.tags.iter().map(|BorrowedText(tag)| self.hasher.hash_one(tag));
        let hash = hashes.fold(0, u64::wrapping_add);
        if reason == PageReason::AfterFullPage(hash) {
            self.reason = PageReason::Unpaged;
            return Ok(Some(self.list_url.clone()));
        }

        self.reason = PageReason::AfterFullPage(hash);
        // The pages overlap by one tag: asked for what follows its very last tag,
        // go-containerregistry starts again with the first.
        let mut next = self.first_page();
        next.query_pairs_mut()
            .append_pair("last", &belay_api::limits::clip(second_to_last, MAX_LINK));
        Ok(Some(next))
    }

    /// If Google may have cut its list of `count` tags or images, asks once more for its largest
    /// page.
    fn next_at_google(&mut self, count: usize) -> Result<Option<Url>, ResponseProblem> {
        if count < self.size {
            return Ok(None);
        }
        if self.size == GOOGLE_MAX_PAGE_SIZE {
            return Err(ResponseProblem::ListCutByGoogle);
        }

        self.size = GOOGLE_MAX_PAGE_SIZE;
        Ok(Some(self.first_page()))
    }
}

/// The target of the link with `rel="next"` (RFC 8288).
fn next_link(headers: &HeaderMap) -> Result<Option<&str>, ResponseProblem> {
    for value in headers.get_all(header::LINK) {
        let value = value.to_str().map_err(|_| ResponseProblem::MalformedLink)?;
        if value.len() > MAX_LINK {
            return Err(ResponseProblem::MalformedLink);
        }

        // The header has the form `<TARGET>; rel="next", <TARGET>; …`.
        let mut links = value.split('<');
        if links.next().is_some_and(|before| !before.trim().is_empty()) {
            return Err(ResponseProblem::MalformedLink);
        }
        for link in links {
            let (target, parameters) =
                link.split_once('>').ok_or(ResponseProblem::MalformedLink)?;
            if parameters.split([';', ',']).any(is_rel_next) {
                return Ok(Some(target));
            }
        }
    }
    Ok(None)
}

/// Whether a parameter of a link is `rel`, and has `next` among its relations.
fn is_rel_next(parameter: &str) -> bool {
    let Some((name, relations)) = parameter.split_once('=') else { return false };
    name.trim().eq_ignore_ascii_case("rel")
        && relations.split(['"', ' ']).any(|relation| relation.eq_ignore_ascii_case("next"))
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
    #[case(r#"/a; rel="next""#, Err(ResponseProblem::MalformedLink))]
    #[case(r#"</a; rel="next""#, Err(ResponseProblem::MalformedLink))]
    fn the_next_link_is_found(
        #[case] link: &str,
        #[case] expected: Result<Option<&str>, ResponseProblem>,
    ) {
        let headers = HeaderMap::from_iter([(header::LINK, link.parse().unwrap())]);
        assert_eq!(next_link(&headers), expected);
    }
}
