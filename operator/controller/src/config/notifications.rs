//! Parses the options that say which notifications each webhook receives, and in which format.

use std::{collections::BTreeMap, fmt::Display, str::FromStr};

use belay_adapters::{egress::Proxy, notify::NotifierSettings, registry::HostPolicy};
use belay_engine::notification::{GithubSite, Subscription};

use super::{ConfigError, tls::read_certificates};
use crate::cli::Run;

/// The subscription of each webhook, by the webhook's name.
type Subscriptions = BTreeMap<String, Subscription>;

/// Builds the notifier's settings. Returns `None` if no webhook is configured, but checks the other
/// options in any case.
pub(super) fn build_settings(
    run: &Run,
    hosts: &HostPolicy,
    proxy: Option<&Proxy>,
) -> Result<Option<NotifierSettings>, ConfigError> {
    let settings = NotifierSettings {
        subscriptions: parse_subscriptions(run)?,
        cluster: run.notify_cluster_name.clone(),
        github: GithubSite::from_api_url(run.github.github_url.as_str()),
        ca: read_certificates("--notify-ca-file", run.notify_ca_file.as_deref())?,
        proxy: proxy.cloned(),
        ..NotifierSettings::new(run.notify_dir.clone(), hosts.clone())
    };

    if settings.folders.is_empty() {
        return Ok(None);
    }
    Ok(Some(settings))
}

fn parse_subscriptions(run: &Run) -> Result<Subscriptions, ConfigError> {
    let mut subscriptions = Subscriptions::new();
    for name in run.notify_dir.iter().filter_map(|folder| folder.file_name()) {
        subscriptions.insert(name.to_string_lossy().into_owned(), Subscription::default());
    }

    for text in &run.notify_namespace {
        let (subscription, namespace) =
            parse_option("--notify-namespace", text, &mut subscriptions)?;
        subscription.namespaces.push(namespace);
    }
    for text in &run.notify_type {
        let (subscription, kind) = parse_option("--notify-type", text, &mut subscriptions)?;
        subscription.types.push(kind);
    }
    for text in &run.notify_format {
        let (subscription, format) = parse_option("--notify-format", text, &mut subscriptions)?;
        subscription.format = format;
    }
    Ok(subscriptions)
}

/// Reads `NAME=VALUE`, and returns the subscription of that name with the value.
fn parse_option<'s, Value: FromStr<Err: Display>>(
    option: &'static str,
    text: &str,
    subscriptions: &'s mut Subscriptions,
) -> Result<(&'s mut Subscription, Value), ConfigError> {
    let invalid = |problem| ConfigError::Subscription { option, text: text.to_owned(), problem };

    if let Some((name, value)) = text.split_once('=')
        && !value.is_empty()
        && let Some(subscription) = subscriptions.get_mut(name)
    {
        let value = value.parse::<Value>().map_err(|error| invalid(error.to_string()))?;
        return Ok((subscription, value));
    }
    Err(invalid("expected NAME=VALUE, where NAME is the last part of a --notify-dir".to_owned()))
}
