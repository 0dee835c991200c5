//! Chooses the settings with which Belay starts to follow an image.
//!
//! Settings that work only once are worse than none, because the target then looks up to date for
//! ever. So if the publisher's next releases may not fit, there is no advice.

use belay_api::annotations::{AnnotationKey, Mode};
use belay_engine::{
    Timestamp,
    order::has_form_of,
    version::{TagParts, TagPattern, Version},
};
use jiff::tz::TimeZone;

use super::{
    Question, RepositoryFacts,
    question::{TagStyle, major_range},
};

/// A version that starts with a number from here on starts with a date, as in `2026.12.3`.
const FIRST_DATE: u64 = 1000;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Advice {
    /// It is empty if no settings are sure to work.
    pub settings: Vec<(AnnotationKey, String)>,
    /// What the settings leave out, or why there are none. Each is a whole sentence.
    pub remarks: Vec<String>,
}

impl Advice {
    pub(crate) fn none(why: impl Into<String>) -> Self {
        Self { settings: Vec::new(), remarks: vec![why.into()] }
    }

    pub(crate) fn setting(&self, key: AnnotationKey) -> Option<&str> {
        let (_, value) = self.settings.iter().find(|(present, _)| *present == key)?;
        Some(value)
    }

    pub(crate) fn is_manual(&self) -> bool {
        self.setting(AnnotationKey::Mode) == Some(Mode::MANUAL)
    }

    fn with_remark(mut self, remark: String) -> Self {
        self.remarks.push(remark);
        self
    }
}

impl Question {
    pub(crate) fn advise(&self, facts: &RepositoryFacts, now: Timestamp) -> Advice {
        let tag = self.tag();
        if self.kind != TagStyle::Major
            && let Some(newer) = self.successor_in_other_form(facts, now)
        {
            return Advice::none(format!(
                "Belay deploys only tags of the same form as {tag}, and the newer {newer} has \
                 another. Set the image to such a tag yourself, and then run this command again."
            ));
        }

        match self.kind {
            TagStyle::Absent => Advice::none(
                "Its image has only a digest. Give it a version, or a tag such as main.",
            ),
            TagStyle::Commit => self.advise_manual_mode(),
            TagStyle::Major | TagStyle::Mutable => self.advise_mutable_tag(),
            TagStyle::Build { .. } if self.may_be_branch(facts) => Advice::none(format!(
                "The registry has no other tag like {tag}, so none may ever follow it. Set the \
                 image to a release, and then run this command again."
            )),
            TagStyle::Build { number } => self.advise_range(format!(">={number}")),
            TagStyle::Minor { .. } if self.has_patch_tags(facts) => {
                self.advise_mutable_tag().with_remark(format!(
                    "With these settings, Belay deploys each patch that {tag} points to, and no \
                     other tag. To get higher versions too, first set the image to a tag with \
                     three numbers."
                ))
            }
            TagStyle::Minor { major, minor } => {
                // `^0.4` would contain no other tag with two numbers.
                let advice = if major == 0 {
                    self.advise_range(format!(">=0.{minor}, <1"))
                } else {
                    self.advise_versions(major, minor, facts, now)
                };
                advice.with_remark(format!(
                    "These settings do not bring patches that are pushed under the tag {tag} again."
                ))
            }
            TagStyle::Version { major, minor } => {
                let mut advice = self.advise_versions(major, minor, facts, now);
                let unclear = self.find_unclear_tags(facts, now);
                advice.remarks.extend(unclear.map(|why| format!("With these settings, {why}.")));
                advice
            }
        }
    }

    pub(crate) fn advise_manual_mode(&self) -> Advice {
        let settings =
            [(AnnotationKey::Mode, Mode::MANUAL.to_owned()), (AnnotationKey::Repo, self.source())];
        Advice { settings: settings.into(), remarks: Vec::new() }
    }

    fn advise_mutable_tag(&self) -> Advice {
        let repo = format!("{}:{}", self.source(), self.tag());
        Advice { settings: vec![(AnnotationKey::Repo, repo)], remarks: Vec::new() }
    }

    fn advise_range(&self, range: String) -> Advice {
        let settings = vec![(AnnotationKey::Repo, self.source()), (AnnotationKey::Range, range)];
        Advice { settings, remarks: Vec::new() }
    }

    fn advise_versions(
        &self,
        major: u64,
        minor: u64,
        facts: &RepositoryFacts,
        now: Timestamp,
    ) -> Advice {
        // In `24.04`, the zero shows that the second number is a month.
        let numbers = TagParts::parse(self.tag()).map_or("", |parts| parts.numbers);
        let has_month = minor > 0 && numbers.starts_with(&format!("{major}.0"));
        if major >= FIRST_DATE || (major > 0 && has_month) {
            return self.advise_range(format!(">={major}"));
        }

        let range = major_range(major, minor);
        let advice = self.advise_range(range.clone());
        let from_here = if major == 0 { format!(">=0.{minor}") } else { format!(">={major}") };
        let finding = self.compare_versions(facts, now);
        let year = u64::from(now.to_zoned(TimeZone::UTC).year().unsigned_abs() % 100);
        if let Some(newest) = &finding.newest
            && finding.newest != finding.newest_in_major
        {
            advice.with_remark(format!(
                "The range {range} leaves out {newest}. To follow all versions, write {from_here}."
            ))
        } else if major == year || major + 1 == year {
            advice.with_remark(format!(
                "If {major} is a year, write {from_here} as the range, so that updates go on."
            ))
        } else {
            advice
        }
    }

    /// A newer release of the running major version that Belay would not deploy. It shows that the
    /// publisher has stopped using the running tag's form.
    fn successor_in_other_form(&self, facts: &RepositoryFacts, now: Timestamp) -> Option<String> {
        let settings = self.in_major.as_ref().or(self.in_all.as_ref())?;
        self.select(settings, facts, now)?.newer_in_other_form
    }

    /// Whether the tag may be a ticket and a name, as `517-repair-checkout` is.
    fn may_be_branch(&self, facts: &RepositoryFacts) -> bool {
        let has_name =
            Version::find(self.tag()).is_some_and(|version| !version.variant().is_empty());
        let listed = self.filters().next().and_then(|filter| facts.list(&filter));
        let is_alike =
            |tag: &str| tag != self.tag() && has_form_of(tag, self.tag(), &TagPattern::default());
        has_name && listed.is_some_and(|list| !list.items.iter().any(|item| is_alike(&item.tag)))
    }

    /// Whether a tag such as `7.4` stands for the newest of `7.4.0`, `7.4.1` and so on.
    fn has_patch_tags(&self, facts: &RepositoryFacts) -> bool {
        let Some(running) = Version::find(self.tag()) else { return false };
        let listed = self.patch_filter.as_ref().and_then(|filter| facts.list(filter));
        listed.into_iter().flat_map(|list| &list.items).any(|item| {
            let tag = item.tag.as_str();
            TagParts::parse(tag).is_some_and(|parts| parts.numbers.split('.').count() > 2)
                && Version::find(tag).is_some_and(|version| version.is_same_minor_as(&running))
        })
    }
}
