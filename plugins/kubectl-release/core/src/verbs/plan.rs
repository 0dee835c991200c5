//! Shows what a verb is about to write, and asks the user to confirm it.

use belay_engine::plan::forecast::{Change, Forecast, Next};

use super::target::Target;
use crate::{
    Error, Session,
    cli::change::{ChangeArgs, DryRun},
    facts::plan::{describe_next, forecast, is_uneventful},
    print::{Line, plan::Plan},
};

/// The label of the row that says which version starts next.
pub(super) const NEXT: &str = "next";

/// Whether the user must confirm a plan.
#[derive(Clone, Copy)]
pub(super) enum Prompt {
    Skip,
    /// Ask the user. `refusal` is the error if there is no terminal to ask on.
    Ask {
        refusal: &'static str,
    },
}

impl Prompt {
    /// Asks the user, unless the plan is already confirmed, for example with `--yes`.
    pub(super) fn unless(is_confirmed: bool, refusal: &'static str) -> Self {
        if is_confirmed { Self::Skip } else { Self::Ask { refusal } }
    }

    /// Whether the verb waits for an answer on the terminal, while the cluster may change.
    pub(super) fn waits(self, change: &ChangeArgs, session: &Session<'_>) -> bool {
        matches!(self, Self::Ask { .. })
            && change.dry_run == DryRun::None
            && session.review.is_none()
    }
}

/// What a verb does once it has shown its plan.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    GoOn,
    Stop,
    /// The person took time to agree, so the verb must work out its plan again.
    ReadAgain,
}

/// The plan that the person has agreed to on the terminal.
#[derive(Default)]
pub(super) struct Agreement(Option<Plan>);

impl Agreement {
    /// Whether the verb has not shown a plan yet.
    pub(super) fn is_new(&self) -> bool {
        self.0.is_none()
    }

    /// Like [`confirm_plan`], but lets the verb go on only with a plan that is still true.
    pub(super) fn confirm(
        &mut self,
        plan: Plan,
        prompt: Prompt,
        change: &ChangeArgs,
        session: &mut Session<'_>,
    ) -> Result<Answer, Error> {
        match &self.0 {
            Some(agreed) if *agreed == plan => return Ok(Answer::GoOn),
            Some(_) => session.out.print_note("note: the plan has changed")?,
            None => {}
        }

        if !confirm_plan(&plan, prompt, change, session)? {
            return Ok(Answer::Stop);
        }
        self.0 = Some(plan);
        Ok(if prompt.waits(change, session) { Answer::ReadAgain } else { Answer::GoOn })
    }
}

impl Target {
    /// Predicts which version starts after a change.
    pub(super) fn forecast(&self, change: Change<'_>, session: &Session<'_>) -> Forecast {
        forecast(&self.snapshot, &self.prefix, change, session.out.now())
    }
}

/// For a verb that no forecast stops: names the forecast in the result, if it is unknown or is not
/// the one that the person has seen. `plan` is the plan of this run.
pub(super) fn report_forecast(
    forecast: &Forecast,
    plan: &Plan,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let agreed = session.review.as_ref().and_then(|review| review.agreed_plan.as_ref());
    let next = describe_next(forecast);
    let has_changed = match agreed.unwrap_or(plan).rows.iter().find(|row| row.label == NEXT) {
        Some(seen) => seen.text != next,
        None => !is_uneventful(forecast),
    };

    let is_unknown = matches!(forecast.next, Next::Unknown(_));
    if (has_changed || is_unknown) && change.dry_run == DryRun::None {
        print_next(forecast, session)?;
    }
    Ok(())
}

pub(super) fn print_next(forecast: &Forecast, session: &mut Session<'_>) -> Result<(), Error> {
    Ok(session.out.print_note(format!("{NEXT}: {}", describe_next(forecast)))?)
}

/// Shows the plan, and returns whether the verb may go on.
pub(super) fn confirm_plan(
    plan: &Plan,
    prompt: Prompt,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<bool, Error> {
    // On the dashboard, the verb runs twice. The first run only hands over its plan. The second one
    // goes on if its plan is the one that the user has agreed to.
    if let Some(review) = &mut session.review {
        review.plan = Some(plan.clone());
        return Ok(review.is_agreed());
    }

    confirm_on_terminal(plan.lines(), prompt, change, session)
}

/// Prints the lines of one or more plans, and returns whether the verb may go on. A dry run never
/// asks. With machine-readable output, the lines go to standard error, and only before a prompt.
pub(super) fn confirm_on_terminal(
    lines: Vec<Line>,
    prompt: Prompt,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<bool, Error> {
    let prompt = if change.dry_run == DryRun::None { prompt } else { Prompt::Skip };
    if change.output.machine_format().is_none() {
        session.out.print_lines(lines)?;
    } else if matches!(prompt, Prompt::Ask { .. }) {
        session.out.print_notes(lines)?;
    }

    let Prompt::Ask { refusal } = prompt else { return Ok(true) };
    let is_agreed = session.confirm("Proceed?", refusal)?;
    if !is_agreed {
        session.out.print_note("nothing was changed")?;
    }
    Ok(is_agreed)
}

/// Works like [`confirm_plan`], for a verb that never asks. On the command line, only a dry run
/// shows its plan.
pub(super) fn preview_plan(
    plan: &Plan,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<bool, Error> {
    if !shows_preview(change, session) {
        return Ok(true);
    }
    confirm_plan(plan, Prompt::Skip, change, session)
}

pub(super) fn shows_preview(change: &ChangeArgs, session: &Session<'_>) -> bool {
    change.dry_run != DryRun::None || session.review.is_some()
}
