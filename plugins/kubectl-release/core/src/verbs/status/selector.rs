//! The value of `--status-selector`.

use std::str::FromStr;

use belay_api::{
    NamedValue as _,
    reasons::{PassiveReason, TargetReadyReason},
};

use crate::facts::summary::TargetSummary;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatusSelector {
    statuses: Vec<&'static str>,
    is_excluding: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum InvalidSelector {
    #[error("expected status=WORD or status!=WORD")]
    Syntax,
    #[error(
        "a status is one of {}; --behind lists the targets that wait",
        known_statuses().collect::<Vec<_>>().join(", ")
    )]
    UnknownStatus,
}

fn known_statuses() -> impl Iterator<Item = &'static str> {
    let reasons = TargetReadyReason::ALL.iter().map(|reason| reason.as_str());
    reasons.chain([PassiveReason::Observed.as_str()])
}

impl FromStr for StatusSelector {
    type Err = InvalidSelector;

    /// Parses `status=A,B` or `status!=A`. As in a label selector, `==` means the same as `=`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_excluding = text.starts_with("status!=");
        let words = if let Some(words) = text.strip_prefix("status!=") {
            words
        } else if let Some(words) = text.strip_prefix("status=") {
            words.trim_start_matches('=')
        } else {
            return Err(InvalidSelector::Syntax);
        };

        let mut statuses = Vec::new();
        for word in words.split(',') {
            let status = known_statuses().find(|known| known.eq_ignore_ascii_case(word.trim()));
            statuses.push(status.ok_or(InvalidSelector::UnknownStatus)?);
        }
        Ok(Self { statuses, is_excluding })
    }
}

impl StatusSelector {
    pub(super) fn shows(&self, summary: &TargetSummary) -> bool {
        let is_listed = self.statuses.contains(&summary.reason_text.as_str());
        if self.is_excluding { !is_listed } else { is_listed }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("status=Stalled", "Stalled", true)]
    #[case("status=stalled,Failed", "Failed", true)]
    #[case("status=observed", "Observed", true)]
    #[case("status==Stalled", "Ready", false)]
    #[case("status!=Ready", "Ready", false)]
    #[case("status!=Ready", "Stalled", true)]
    fn a_selector_shows_only_the_matching_statuses(
        #[case] selector: &str,
        #[case] word: &str,
        #[case] shown: bool,
    ) {
        let summary = TargetSummary { reason_text: word.to_owned(), ..TargetSummary::unknown("") };
        assert_eq!(selector.parse::<StatusSelector>().unwrap().shows(&summary), shown);
    }

    #[rstest]
    fn a_selector_without_a_known_status_is_refused(
        #[values("Stalled", "phase=x", "status=", "status=a,,b")] text: &str,
    ) {
        text.parse::<StatusSelector>().unwrap_err();
    }
}
