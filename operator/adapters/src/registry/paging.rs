//! Finds the next page of a list of tags. Few registries page as the OCI specification says.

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
pub(super) struct Page<'a> {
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

/// Why the current page was asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Asked {
    /// It is the first, or a link named it.
    Plainly,
    /// The page before it was full, and its tags had this hash.
    AsGuess(u64),
    /// The registry ignores `last`, so it was asked for all tags at once.
    Unpaged,
}

/// The way through one list.
pub(super) struct Paging {
    /// The list's address, without parameters for paging.
    list: Url,
    pub(super) size: usize,
    asked: Asked,
    seen: HashSet<String>,
    bytes: usize,
    hasher: RandomState,
}

impl Paging {
    /// Also returns the address of the first page.
    pub(super) fn start(list: Url, size: usize) -> (Self, Url) {
        let (asked, seen, hasher) = (Asked::Plainly, HashSet::new(), RandomState::new());
        let mut paging = Self { list, size, asked, seen, bytes: 0, hasher };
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

    /// The address of the page after `reply`; `None` if the list is complete.
    pub(super) fn next(
        &mut self,
        reply: &Reply,
        page: &Page<'_>,
    ) -> Result<Option<Url>, &'static str> {
        let asked = std::mem::replace(&mut self.asked, Asked::Plainly);
        let next = match next_link(&reply.headers)? {
            Some(link) => Some(self.linked(reply, link)?),
            None => self.unlinked(page, asked)?,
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

    /// Takes only a link's query. Artifactory leaves a part of the path out, and Nexus adds one or
    /// loses the port.
    fn linked(&self, reply: &Reply, link: &str) -> Result<Url, &'static str> {
        let target = reply.url.join(link).map_err(|_| BAD_LINK)?;
        if target.query().is_none() {
            let is_here = target.origin() == reply.url.origin();
            let elsewhere = "its Link header leads to another host, so the list is incomplete";
            return if is_here { Ok(target) } else { Err(elsewhere) };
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

    /// A `Link` is optional, so a full page may have a successor.
    fn unlinked(&mut self, page: &Page<'_>, asked: Asked) -> Result<Option<Url>, &'static str> {
        let count = page.tags.len();
        if let Some(images) = &page.manifest {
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
        if asked == Asked::Unpaged {
            let is_whole = count >= self.size;
            return if is_whole { Ok(None) } else { Err("it has no way to ask for a second page") };
        }
        let ([.., Text(last), _], true) = (&page.tags[..], count == self.size) else {
            return Ok(None);
        };
        // Some registries send the same tags in another order each time.
        let hashes = page.tags.iter().map(|Text(tag)| self.hasher.hash_one(tag));
        let hash = hashes.fold(0, u64::wrapping_add);
        if asked == Asked::AsGuess(hash) {
            self.asked = Asked::Unpaged;
            return Ok(Some(self.list.clone()));
        }
        self.asked = Asked::AsGuess(hash);
        // The pages overlap by one tag: asked for what follows its very last tag,
        // go-containerregistry starts again with the first.
        let mut next = self.first();
        next.query_pairs_mut().append_pair("last", &belay_api::limits::clip(last, MAX_LINK));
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
