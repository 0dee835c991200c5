//! The result of a check, and its form in JSON and YAML output.

use belay_api::shell::ClusterFlags;
use belay_plugin_core::{
    facts::{
        helm::{Forecast, UpgradeOutcome},
        live::LiveWorkload,
        setup::SetupProblem,
        snapshot::UnknownReason,
    },
    print::Icon,
};
use belay_render_rules::message::Prose;
use serde_json::{Value, json};

use super::{check::Check, guard::Guard};

/// The object of a finding that concerns the installation as a whole.
pub(crate) const NO_OBJECT: &str = "";

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    Ok,
    /// Good to know, but nothing is wrong.
    Note,
    /// Needs attention, or could not be checked.
    Warning,
    /// Someone must act.
    Error,
}

impl Level {
    /// The value in JSON and YAML output. A note is reported as `ok`, because scripts treat every
    /// other value as a problem.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Ok | Self::Note => "ok",
            Self::Warning => "warning",
            Self::Error => "error",
        }
    }

    pub(crate) const fn icon(self) -> Icon {
        match self {
            Self::Ok => Icon::Good,
            Self::Note => Icon::Idle,
            Self::Warning => Icon::Warn,
            Self::Error => Icon::Bad,
        }
    }
}

/// The result of one check on one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Finding {
    pub check: Check,
    pub level: Level,
    /// `NAMESPACE/NAME`, or empty for the installation.
    pub object: String,
    pub message: String,
    /// The message without this object's details, for a line about many objects.
    pub shared_message: Option<&'static str>,
    /// A suggested fix.
    pub fix: Option<String>,
    /// The forecast, if the finding is about the next `helm upgrade`.
    pub forecast: Option<Forecast>,
    /// The field that the finding is about, as it appears in JSON and YAML output.
    pub field: Option<Value>,
    /// What the admission policy `helmGuard` does, if the finding is about a followed image.
    pub guard: Option<Guard>,
}

impl Finding {
    /// Predicts that `belay` refuses the next upgrade.
    pub(crate) fn refusal(check: Check, object: String, refusal: Prose) -> Self {
        let message = format!("belay refuses the next `helm upgrade`: {}", refusal.problem);
        Self::new(check, Level::Error, object, message).with_fix(refusal.fix)
    }

    pub(crate) fn new(
        check: Check,
        level: Level,
        object: impl Into<String>,
        message: impl Into<String>,
    ) -> Self {
        Self {
            check,
            level,
            object: object.into(),
            message: message.into(),
            shared_message: None,
            fix: None,
            forecast: None,
            field: None,
            guard: None,
        }
    }

    #[must_use]
    pub(crate) fn with_shared_message(self, message: &'static str) -> Self {
        Self { shared_message: Some(message), ..self }
    }

    /// Returns the message without the details of this particular object.
    pub(crate) fn general_message(&self) -> &str {
        self.shared_message.unwrap_or(&self.message)
    }

    /// Whether both findings say the same about their objects, and so can be printed as one line.
    pub(crate) fn can_merge_with(&self, other: &Self) -> bool {
        self.check == other.check
            && self.level == other.level
            && self.fix == other.fix
            && self.general_message() == other.general_message()
            && !self.object.is_empty()
            && !other.object.is_empty()
    }

    /// Reports that a check could not read `what`. It is no problem if the user may not read it,
    /// because developers often have permissions only in their own namespace.
    pub(crate) fn unread(check: Check, what: &str, why: &UnknownReason) -> Self {
        let no_object = "";
        if matches!(why, UnknownReason::Forbidden(_)) {
            let message = format!("{what}: not checked, because you lack the permission");
            return Self::new(check, Level::Note, no_object, message);
        }
        Self::new(check, Level::Warning, no_object, format!("{what}: unknown: {}", why.describe()))
    }

    #[must_use]
    pub(crate) fn with_fix(mut self, fix: impl Into<String>) -> Self {
        self.fix = Some(fix.into());
        self
    }

    pub(crate) fn from_setup_problem(
        check: Check,
        object: String,
        problem: SetupProblem,
        flags: &ClusterFlags,
    ) -> Self {
        let level = if problem.is_guess { Level::Warning } else { Level::Error };
        let fix = problem.fix(flags);
        Self { fix, ..Self::new(check, level, object, problem.message) }
    }

    /// Whether the finding is about the field at `path` of this workload.
    pub(super) fn is_about_field(&self, workload: &LiveWorkload, path: &str) -> bool {
        let Some(field) = &self.field else { return false };
        field["kind"] == workload.kind && field["name"] == workload.name && field["path"] == path
    }

    /// The finding in JSON and YAML output.
    pub(crate) fn to_json(&self) -> Value {
        let mut value = json!({
            "id": self.check.id(),
            "level": self.level.as_str(),
            "object": self.object,
            "message": self.message,
            "fix": self.fix,
        });

        if self.level == Level::Note {
            value["note"] = true.into();
        }
        if let Some(forecast) = &self.forecast {
            value["forecast"] = forecast_to_json(forecast);
        }
        if let Some(field) = &self.field {
            value["field"] = field.clone();
        }
        if let Some(guard) = &self.guard {
            value["guard"] = guard.as_str().into();
        }
        value
    }
}

fn forecast_to_json(forecast: &Forecast) -> Value {
    let image = &forecast.live_image;
    json!({
        "container": forecast.container,
        "image": image,
        "helm3": outcome_to_json(&forecast.helm3, image),
        "helm4": outcome_to_json(&forecast.helm4, image),
        "helm3PostRenderer": outcome_to_json(&forecast.helm3_with_belay, image),
        "helm4PostRenderer": outcome_to_json(&forecast.helm4_with_belay, image),
    })
}

fn outcome_to_json(outcome: &UpgradeOutcome, live_image: &str) -> Value {
    json!({ "outcome": outcome.as_str(), "message": outcome.describe(live_image) })
}
