//! Formats a reason's description and next steps, which `belay-api` defines.

use belay_api::{
    NamedValue,
    extra::{AnyNote, ExtraStalledReason},
    reasons::StalledReason,
    values::parse,
};

/// What a reason means, and what to do about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Explanation {
    sentence: &'static str,
    next_steps: &'static [&'static str],
}

/// Returns `None` for a reason that only a newer operator knows.
pub fn explain<T: NamedValue>(reason: &str) -> Option<Explanation> {
    parse::<T>(reason).ok().map(Explanation::of)
}

/// Like [`explain`], for both sets of reasons of `Stalled`.
pub fn explain_stall(reason: &str) -> Option<Explanation> {
    explain::<StalledReason>(reason).or_else(|| explain::<ExtraStalledReason>(reason))
}

impl Explanation {
    pub fn of_note(note: AnyNote) -> Self {
        Self { sentence: note.describe(), next_steps: note.next_steps() }
    }

    pub fn of(reason: impl NamedValue) -> Self {
        Self { sentence: reason.describe(), next_steps: reason.next_steps() }
    }

    /// Returns the description as a clause: lower case, without the condition's status or a full
    /// stop.
    pub fn why(self) -> String {
        let mut clause = match self.sentence.split_once(": ") {
            Some(("True" | "False" | "Unknown", clause)) => clause,
            _ => self.sentence,
        }
        .trim_end_matches('.')
        .to_owned();
        let is_name = ["Belay", "GitHub", "Helm"].iter().any(|name| clause.starts_with(name));
        if let Some(first) = clause.get_mut(..1).filter(|_| !is_name) {
            first.make_ascii_lowercase();
        }
        clause
    }

    /// Returns the next steps for the target `name`. `namespace` is set if commands need `-n`.
    pub fn commands(self, name: &str, namespace: Option<&str>) -> Vec<String> {
        let target = namespace.map_or_else(|| name.to_owned(), |ns| format!("{name} -n {ns}"));
        self.next_steps.iter().map(|step| step.replace("{t}", &target)).collect()
    }
}

#[cfg(test)]
mod tests {
    use belay_api::reasons::{HeldReason, Rejection};
    use clap::Parser as _;

    use super::*;

    #[test]
    fn every_command_of_a_reason_can_be_typed() {
        let page = belay_api::reference::conditions_page();
        let commands: Vec<_> =
            page.split('`').filter(|code| code.starts_with("kubectl release ")).collect();
        assert!(commands.len() > 50);
        for command in commands {
            crate::cli::Cli::try_parse_from(command.split(' ').skip(1)).unwrap();
        }
        assert!(StalledReason::ALL.iter().all(|reason| !reason.next_steps().is_empty()));
        assert!(Rejection::ALL.iter().all(|reason| !reason.next_steps().is_empty()));
    }

    #[test]
    fn an_explanation_fits_into_a_sentence_about_one_target() {
        let hold = Explanation::of(HeldReason::OnHold);
        assert_eq!(hold.why(), "updates are on hold");
        assert_eq!(hold.commands("web", Some("pay")), ["kubectl release resume web -n pay"]);
        assert!(Explanation::of(StalledReason::RepositoryNotFound).why().starts_with("GitHub"));
        assert_eq!(explain::<HeldReason>("OfANewerOperator"), None);
    }
}
