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

use super::exchange::Reply;

/// The largest page that ECR permits.
pub(super) const PAGE: usize = 1_000;
/// Google has no second page. It cuts the first at the size that was asked for, or at this one.
const GOOGLE_PAGE: usize = 10_000;
const MAX_PAGES: usize = 1_000;
const MAX_BYTES: usize = 32 << 20;
const MAX_LINK: usize = 4_096;

#[derive(Deserialize)]
#[expect(clippy::zero_sized_map_values, reason = "the JSON has an object, not a list")]
pub(super) struct TagPage<'a> {
    /// Null in a repository without tags. A response without this field is malformed.
    #[serde(borrow, deserialize_with = "nullable")]
    pub(super) tags: Vec<Text<'a>>,
    /// Only Google has it: the repository's images, by digest.
    #[serde(borrow, default)]
    manifest: Option<BTreeMap<Text<'a>, IgnoredAny>>,
}

#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Text<'a>(#[serde(borrow)] pub(super) Cow<'a, str>);

fn nullable<'de: 'a, 'a, D: Deserializer<'de>>(from: D) -> Result<Vec<Text<'a>>, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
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
    list: Url,
    pub(super) size: usize,
    reason: PageReason,
    /// The URLs that were requested, to detect a loop.
    seen: HashSet<String>,
    /// The total size of the pages so far.
    bytes: usize,
    hasher: RandomState,
}

impl Paging {
    /// Starts a list with pages of `size` tags. Also returns the URL of the first page.
    pub(super) fn start(list: Url, size: usize) -> (Self, Url) {
        let mut paging = Self {
            list,
            size,
            reason: PageReason::FirstOrLinked,
            seen: HashSet::new(),
            bytes: 0,
            hasher: RandomState::new(),
        };
        let first = paging.first();
        paging.seen.insert(first.to_string());
        (paging, first)
    }

    pub(super) fn is_at_start(&self) -> bool {
        self.seen.len() == 1
    }

    fn first(&self) -> Url {
        let mut first = self.list.clone();
        first.query_pairs_mut().append_pair("n", &self.size.to_string());
        first
    }

    /// Returns the URL of the page after `reply`, or `None` if the list is complete. An error says
    /// why the list is incomplete.
    pub(super) fn next(
        &mut self,
        reply: &Reply,
        page: &TagPage<'_>,
    ) -> Result<Option<Url>, &'static str> {
        let reason = std::mem::replace(&mut self.reason, PageReason::FirstOrLinked);
        let next = match next_link(&reply.headers)? {
            Some(link) => Some(self.linked(reply, link)?),
            None => self.unlinked(page, reason)?,
        };
        let Some(next) = next else { return Ok(None) };

        self.bytes += reply.body.len();
        if self.bytes > MAX_BYTES || self.seen.len() >= MAX_PAGES {
            return Err("the list is longer than 1,000 pages or 32 MiB");
        }
        if !self.seen.insert(next.to_string()) {
            return Err("its pages lead in a circle, so the list is incomplete");
        }
        Ok(Some(next))
    }

    /// Returns the URL for a `Link`. Only the link's query is used, because Artifactory leaves out
    /// a part of the path, and Nexus adds one or loses the port.
    fn linked(&self, reply: &Reply, link: &str) -> Result<Url, &'static str> {
        let target = reply.url.join(link).map_err(|_| BAD_LINK)?;
        if target.query().is_none() {
            if target.origin() != reply.url.origin() {
                return Err("its Link header leads to another host, so the list is incomplete");
            }
            return Ok(target);
        }

        let mut next = reply.url.clone();
        next.set_query(target.query());
        // A mirror needs `ns` with each page.
        for (name, value) in self.list.query_pairs() {
            if target.query_pairs().all(|(other, _)| other != name) {
                next.query_pairs_mut().append_pair(&name, &value);
            }
        }
        Ok(next)
    }

    /// Returns the URL of the page after one without a `Link`. That header is optional, so a full
    /// page may have a successor.
    fn unlinked(
        &mut self,
        page: &TagPage<'_>,
        reason: PageReason,
    ) -> Result<Option<Url>, &'static str> {
        let count = page.tags.len();
        if let Some(images) = &page.manifest {
            // This is Google. If it may have cut the list, ask once more for its largest page.
            if count.max(images.len()) < self.size {
                return Ok(None);
            }
            if std::mem::replace(&mut self.size, GOOGLE_PAGE) == GOOGLE_PAGE {
                return Err(
                    "Google cuts a list at 10,000 images or tags, so it may be incomplete; \
                            delete old images",
                );
            }
            return Ok(Some(self.first()));
        }

        if reason == PageReason::Unpaged {
            let is_whole = count >= self.size;
            return if is_whole { Ok(None) } else { Err("it has no way to ask for a second page") };
        }

        if count != self.size {
            return Ok(None);
        }
        let [.., Text(second_to_last), _] = &page.tags[..] else { return Ok(None) };

        // The same page again means that the registry ignores `last`. The hash ignores the order,
        // because some registries send the same tags in another order each time.
        let hashes = page.tags.iter().map(|Text(tag)| self.hasher.hash_one(tag));
        let hash = hashes.fold(0, u64::wrapping_add);
        if reason == PageReason::AfterFullPage(hash) {
            self.reason = PageReason::Unpaged;
            return Ok(Some(self.list.clone()));
        }

        self.reason = PageReason::AfterFullPage(hash);
        // The pages overlap by one tag: asked for what follows its very last tag,
        // go-containerregistry starts again with the first.
        let mut next = self.first();
        next.query_pairs_mut()
            .append_pair("last", &belay_api::limits::clip(second_to_last, MAX_LINK));
        Ok(Some(next))
    }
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
            let mut parameters =
                parameters.split([';', ',']).filter_map(|parameter| parameter.split_once('='));
            let is_next = parameters.any(|(name, relations)| {
                let mut relations = relations.split(['"', ' ']);
                name.trim().eq_ignore_ascii_case("rel")
                    && relations.any(|relation| relation.eq_ignore_ascii_case("next"))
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
