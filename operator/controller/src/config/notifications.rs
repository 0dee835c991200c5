//! Parses the options that say which notifications each webhook receives, and in which format.

use std::collections::BTreeMap;

use belay_engine::notification::{Format, Subscription};

use super::ConfigError;
use crate::cli::Run;

type Set = fn(&mut Subscription, &str) -> Result<(), String>;

pub(super) fn subscriptions(run: &Run) -> Result<BTreeMap<String, Subscription>, ConfigError> {
    let names = run.notify_dir.iter().filter_map(|folder| folder.file_name());
    let mut all: BTreeMap<_, _> =
        names.map(|name| (name.to_string_lossy().into_owned(), Subscription::default())).collect();
    let options: [(_, _, Set); 3] = [
        ("--notify-namespace", &run.notify_namespace, |one, value| {
            one.namespaces.push(value.to_owned());
            Ok(())
        }),
        ("--notify-type", &run.notify_type, |one, value| {
            one.types.push(value.parse().map_err(|error| format!("{error}"))?);
            Ok(())
        }),
        ("--notify-format", &run.notify_format, |one, value| {
            one.format = match value {
                "full" => Format::Full,
                "text" => Format::Text,
                _ => return Err("expected full or text".to_owned()),
            };
            Ok(())
        }),
    ];
    for (option, texts, set) in options {
        for text in texts {
            let (name, value) = text.split_once('=').unwrap_or_default();
            let subscription = all.get_mut(name).filter(|_| !value.is_empty()).ok_or_else(|| {
                "expected NAME=VALUE, where NAME is the last part of a --notify-dir".to_owned()
            });
            subscription.and_then(|one| set(one, value)).map_err(|problem| {
                ConfigError::Subscription { option, text: text.clone(), problem }
            })?;
        }
    }
    Ok(all)
}
