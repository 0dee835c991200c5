//! Advice that upgrades Belay's own chart.
//!
//! The manual keeps Belay's values in one file, and each upgrade with that file drops every value
//! that the file lacks. So a command that sets a value at once is followed by a reminder.

use belay_api::NextStep;

/// The chart's reference in commands. No cluster records where a chart came from, so it is the
/// variable that the guide uses.
pub const CHART: &str = r#""${CHART:?set it to the chart of Belay}""#;

pub const SAVE_VALUES: &str =
    "Also add what that command sets to belay.yaml, or Belay's next upgrade drops it";

/// The step if RBAC refuses the operator, for example in a namespace that was created again.
pub const RESTORE_ROLES: NextStep = NextStep::Advice(
    "upgrade Belay's chart with the same values, which creates its missing roles and RoleBindings",
);

pub(super) const CORRECT_PROXY_PASSWORD: NextStep = NextStep::Advice(
    "have the proxy allow this host; if it refuses all hosts, correct the Secret that \
     proxy.credentialsSecret names in Belay's values, and restart the operator",
);
