//! The state of one run: global flags, output, and a client that is built on first use.

use crate::{
    cli::global::GlobalArgs,
    connect::{self, Cluster},
    error::Error,
    out::Console,
    print::{
        Style,
        plan::Plan,
        style::{ColorChoice, is_utf8},
    },
};

#[derive(Debug)]
pub struct Session<'a> {
    pub global: GlobalArgs,
    pub out: &'a mut Console,
    /// Set if the person answers on a page instead of a terminal.
    pub review: Option<Review>,
    cluster: Option<Cluster>,
}

/// A confirmation that takes two runs of a verb. The first run only works out the plan. The second
/// run goes on only if its plan is the one that the person has agreed to.
#[derive(Debug, Default)]
pub struct Review {
    /// The plan that the person has agreed to. It is `None` in the first run.
    pub agreed_plan: Option<Plan>,
    /// The plan of this run. It stays `None` if the verb has nothing to do, or fails before it has
    /// a plan.
    pub plan: Option<Plan>,
}

impl Review {
    pub fn is_agreed(&self) -> bool {
        let plans = self.plan.as_ref().zip(self.agreed_plan.as_ref());
        plans.is_some_and(|(plan, agreed)| plan.is_covered_by(agreed))
    }
}

impl<'a> Session<'a> {
    /// Starts a session, and sets the output style from the flags and the environment.
    pub fn new(global: GlobalArgs, out: &'a mut Console) -> Self {
        let style = &global.style;
        let choice = if style.no_color { ColorChoice::Never } else { style.color };
        let is_ascii_only = style.ascii || !is_utf8(|name| out.variable(name));
        let stdout_colour =
            choice.uses_colour(out.terminal.stdout_is_tty, |name| out.variable(name));
        let stderr_colour =
            choice.uses_colour(out.terminal.stderr_is_tty, |name| out.variable(name));

        out.style = Style { uses_colour: stdout_colour, is_ascii_only };
        out.error_style = Style { uses_colour: stderr_colour, is_ascii_only };
        Self { global, out, review: None, cluster: None }
    }

    /// Starts a session for one run of a [`Review`], with a client that exists already.
    pub fn for_review(
        global: GlobalArgs,
        out: &'a mut Console,
        cluster: Cluster,
        review: Review,
    ) -> Self {
        Self { global, out, review: Some(review), cluster: Some(cluster) }
    }

    /// Returns the client, building it on the first call.
    pub fn cluster(&mut self) -> Result<Cluster, Error> {
        if let Some(cluster) = &self.cluster {
            return Ok(cluster.clone());
        }
        let cluster = connect::connect(&self.global.cluster, &self.out.environment)?;
        Ok(self.cluster.insert(cluster).clone())
    }

    /// Asks a yes-or-no question, with no as the default.
    ///
    /// # Errors
    /// A usage error with the message `refusal`, unless standard input and standard error are both
    /// terminals.
    pub fn confirm(&mut self, question: &str, refusal: &str) -> Result<bool, Error> {
        if !(self.out.terminal.stdin_is_tty && self.out.terminal.stderr_is_tty) {
            return Err(Error::usage(refusal));
        }

        let answer = self.out.ask(format!("{question} [y/N] "))?;
        let answer = answer.unwrap_or_default().trim().to_ascii_lowercase();
        Ok(answer == "y" || answer == "yes")
    }
}
