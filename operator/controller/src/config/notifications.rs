//! Parses the options that say which notifications each webhook receives, and in which format.

use std::{collections::BTreeMap, fmt::Display, str::FromStr};

use belay_engine::notification::Subscription;

use super::ConfigError;
use crate::cli::Run;

/// By the name of the webhook.
type Subscriptions = BTreeMap<String, Subscription>;

pub(super) fn subscriptions(run: &Run) -> Result<Subscriptions, ConfigError> {
    let mut subscriptions = Subscriptions::new();
    for name in run.notify_dir.iter().filter_map(|folder| folder.file_name()) {
        subscriptions.insert(name.to_string_lossy().into_owned(), Subscription::default());
    }

    for text in &run.notify_namespace {
        let (subscription, namespace) = parse("--notify-namespace", text, &mut subscriptions)?;
        subscription.namespaces.push(namespace);
    }
    for text in &run.notify_type {
        let (subscription, kind) = parse("--notify-type", text, &mut subscriptions)?;
        subscription.types.push(kind);
    }
    for text in &run.notify_format {
        let (subscription, format) = parse("--notify-format", text, &mut subscriptions)?;
        subscription.format = format;
    }
    Ok(subscriptions)
}

/// Reads `NAME=VALUE`, and returns the subscription of that name with the value.
fn parse<'s, Value: FromStr<Err: Display>>(
    option: &'static str,
    text: &str,
    subscriptions: &'s mut Subscriptions,
) -> Result<(&'s mut Subscription, Value), ConfigError> {
    let invalid =
        |problem: String| ConfigError::Subscription { option, text: text.to_owned(), problem };

    let (name, value) = text.split_once('=').unwrap_or_default();
    match subscriptions.get_mut(name) {
        Some(subscription) if !value.is_empty() => {
            let value = value.parse::<Value>().map_err(|error| invalid(error.to_string()))?;
            Ok((subscription, value))
        }
        _ => Err(invalid(
            "expected NAME=VALUE, where NAME is the last part of a --notify-dir".to_owned(),
        )),
    }
}
