//! Advice that upgrades Belay's own chart.
//!
//! The manual keeps Belay's values in one file, and each upgrade with that file drops every value
//! that the file lacks. So advice names values for that file, and never uses `--set`.

use belay_api::{NextStep, shell::quote};
use serde_json::{Map, Value};

/// The chart's reference in commands. No cluster records where a chart came from, so it is the
/// variable that the guide uses.
pub const CHART: &str = r#""${CHART:?set it to the chart of Belay}""#;

/// What the manual calls the file with Belay's values.
pub const VALUES_FILE: &str = "belay.yaml";

/// The step if RBAC refuses the operator, for example in a namespace that was created again.
pub const RESTORE_ROLES: NextStep = NextStep::Advice(
    "upgrade Belay's chart with the same values, which creates its missing roles and RoleBindings",
);

pub(super) const CORRECT_PROXY_PASSWORD: NextStep = NextStep::Advice(
    "have the proxy allow this host; if it refuses all hosts, correct the Secret that \
     proxy.credentialsSecret names in Belay's values, and restart the operator",
);

/// Values to merge into [`VALUES_FILE`]. Helm replaces a list as a whole, so each list must also
/// have the entries that the installation has already.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OwnValues(Map<String, Value>);

impl OwnValues {
    /// Like [`Self::set`], for a single value.
    pub fn with(key: &str, value: impl Into<Value>) -> Self {
        let mut values = Self::default();
        values.set(key, value);
        values
    }

    /// Sets the value of a key such as `registry.caSecret.name`.
    pub fn set(&mut self, key: &str, value: impl Into<Value>) {
        set_in(&mut self.0, key, value.into());
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Formats them as YAML, with one line for each top-level key.
    pub fn lines(&self) -> Vec<String> {
        format_entries(&self.0)
    }

    /// The step that puts them into the file, as a part of a sentence.
    pub fn how_to_merge(&self) -> String {
        format!("merge `{}` into {VALUES_FILE}", self.lines().join("` and `"))
    }
}

/// Returns the command that upgrades Belay's chart with the values that it has.
pub fn upgrade_command(release: &str, namespace: &str) -> String {
    let (release, namespace) = (quote(release), quote(namespace));
    format!("helm upgrade {release} {CHART} -n {namespace} --reset-then-reuse-values")
}

/// Returns the command that also applies the values file. It keeps the values that the file lacks,
/// because the reader may have created that file only now.
pub fn upgrade_command_with_file(release: &str, namespace: &str) -> String {
    format!("{} -f {VALUES_FILE}", upgrade_command(release, namespace))
}

fn set_in(map: &mut Map<String, Value>, key: &str, value: Value) {
    let Some((name, rest)) = key.split_once('.') else {
        map.insert(key.to_owned(), value);
        return;
    };
    if let Value::Object(inner) = map.entry(name).or_insert_with(|| Map::new().into()) {
        set_in(inner, rest, value);
    }
}

fn format_entries(map: &Map<String, Value>) -> Vec<String> {
    map.iter().map(|(name, value)| format!("{name}: {}", format_value(value))).collect()
}

/// Texts keep their quotes, because YAML would read a namespace such as `2024` as a number.
fn format_value(value: &Value) -> String {
    match value {
        Value::Object(map) => format!("{{{}}}", format_entries(map).join(", ")),
        Value::Array(items) => {
            format!("[{}]", items.iter().map(format_value).collect::<Vec<_>>().join(", "))
        }
        scalar => scalar.to_string(),
    }
}
