//! Puts the settings into the user's files, and checks that nothing else has changed.
//!
//! A YAML anchor can tie several keys together, so that an edit of one also changes the others.

use belay_plugin_core::{
    Error,
    facts::chart_values::{Key, chart::Chart, key::merge, slot::WantedValue},
};
use serde_json::{Value, json};

use super::{choice::key_option, file::ValuesFile};

/// What the files set together. Later files win.
pub(super) fn merged_values(files: &[ValuesFile]) -> Value {
    let mut values = json!({});
    for file in files {
        merge(&mut values, &file.values);
    }
    values
}

/// What the chart would see if Helm got just these files.
pub(super) fn effective_values(chart: &Chart, files: &[ValuesFile]) -> Value {
    let mut values = chart.defaults.clone();
    merge(&mut values, &merged_values(files));
    values
}

/// Writes one value into the last file that sets its key, or else into the last file. `all_wanted`
/// has every value that may change with it.
pub(super) fn apply(
    chart: &Chart,
    files: &mut [ValuesFile],
    wanted: &WantedValue,
    all_wanted: &[WantedValue],
) -> Result<(), Error> {
    let key = &wanted.setting.key;
    let last = files.len().saturating_sub(1);
    let index = files.iter().rposition(|file| file.sets(key)).unwrap_or(last);
    let Some(file) = files.get_mut(index) else { return Ok(()) };
    let attempt = format!("set {key} in {}", file.name);

    let changed = file.set(&wanted.setting).map_err(|why| {
        Error::other(format!("{attempt}: {why}"))
            .with_hint(format!("set it to \"{}\" by hand", wanted.setting.value))
    })?;

    let unintended: Vec<_> = changed
        .iter()
        .filter(|key| !is_wanted(key, &wanted.setting.value, all_wanted))
        .filter(|key| !only_holds_anchors(chart, key, all_wanted))
        .collect();
    if !unintended.is_empty() {
        return Err(shared_anchor_error(&attempt, wanted, &unintended));
    }

    if key.text_in(&effective_values(chart, files)) != wanted.setting.value {
        return Err(Error::other(format!("{attempt}: Helm would still not see the new value"))
            .with_hint(
                "look for a later file or document that replaces one of the key's parents",
            ));
    }
    Ok(())
}

fn is_wanted(key: &Key, value: &str, all_wanted: &[WantedValue]) -> bool {
    all_wanted.iter().any(|wanted| wanted.setting.key == *key && wanted.setting.value == value)
}

/// Whether the key is under a top-level key such as `x-defaults`, which the chart never reads.
fn only_holds_anchors(chart: &Chart, key: &Key, all_wanted: &[WantedValue]) -> bool {
    let top = key.truncated(1);
    // The chart may use a key without that being known. If a wanted value lies under this one, it
    // does.
    !chart.uses_top_level_key(&top)
        && !all_wanted.iter().any(|wanted| wanted.setting.key.is_within(&top))
}

fn shared_anchor_error(attempt: &str, wanted: &WantedValue, others: &[&Key]) -> Error {
    let names: Vec<_> = others.iter().map(ToString::to_string).collect();
    let keys = [&wanted.setting.key].into_iter().chain(others.iter().copied());
    let options: Vec<_> = keys.map(|key| key_option(&wanted.target, key)).collect();
    Error::other(format!("{attempt}: that would also change {}", names.join(", ")))
        .with_cause("keys that share an anchor can only change together")
        .with_hint(format!("if they all mean this version, add {}", options.join(" ")))
        .with_hint("otherwise replace the alias with a value of its own")
}
