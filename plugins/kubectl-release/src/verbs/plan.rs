//! Shows what a verb is about to write, and asks the user to confirm it.

use crate::{
    Error, Session,
    cli::change::{ChangeArgs, DryRun},
    print::{Line, plan::Plan},
};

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
    if change.dry_run == DryRun::None && session.review.is_none() {
        return Ok(true);
    }
    confirm_plan(plan, Prompt::Skip, change, session)
}
