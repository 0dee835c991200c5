//! The body of a notification, in each of its formats.

use std::{collections::BTreeMap, str::FromStr, time::Duration};

use belay_api::limits;
use serde::Serialize;
use serde_json::Value;

use super::{Chat, Event, chat::Turn, event::urgent_flags, teams, wording::Line};

/// The room that is kept for the cluster's name and for the line that counts the omitted events.
const RESERVED_LENGTH: usize = 500;

/// How long a chat waits for the end of a rollback, so that one line can tell the whole failure.
const SEQUEL_DELAY: Duration = Duration::from_mins(1);
/// How long a chat waits for the other members of a group to report the same.
const GROUP_DELAY: Duration = Duration::from_secs(5);

/// The format of the requests to a webhook.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Format {
    /// `text`, `cluster` and `events`.
    #[default]
    Full,
    /// Only `text`, because Google Chat refuses other fields.
    Text,
    /// An Adaptive Card for Microsoft Teams.
    Teams,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected full, text or teams")]
pub struct UnknownFormat;

impl FromStr for Format {
    type Err = UnknownFormat;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match name {
            "full" => Ok(Self::Full),
            "text" => Ok(Self::Text),
            "teams" => Ok(Self::Teams),
            _ => Err(UnknownFormat),
        }
    }
}

impl Format {
    /// How long an event may wait for others that belong into the same line.
    pub fn delay_for(self, event: &Event) -> Duration {
        let situation = &event.situation;
        if self == Self::Full {
            Duration::ZERO
        } else if situation.has_sequel || !situation.members_behind.is_empty() {
            SEQUEL_DELAY
        } else if situation.group.is_some() {
            GROUP_DELAY
        } else {
            Duration::ZERO
        }
    }

    /// The longest text of a message. Slack advises at most 4,000 characters. Discord, which gets
    /// the format `Text`, refuses more than 2,000. Teams refuses more than 28 kB, and a card is
    /// several times as long as its text.
    fn text_limit(self) -> usize {
        match self {
            Self::Full => 4_000,
            Self::Text | Self::Teams => 2_000,
        }
    }
}

/// The body of one request to a webhook.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub enum NotificationBody<'a> {
    /// It has no `type`, although Standard Webhooks recommends one. Mattermost reads that as the
    /// type of the post, and refuses those that it does not know.
    Full {
        text: String,
        cluster: Option<&'a str>,
        events: &'a [Event],
    },
    Text {
        text: String,
    },
    Teams(Value),
}

impl<'a> NotificationBody<'a> {
    /// Returns `None` if there is nothing to send, because the `chat` has heard all of it already.
    pub fn new(
        format: Format,
        cluster: Option<&'a str>,
        events: &'a [Event],
        chat: &mut Chat,
    ) -> Option<Self> {
        let mut turns = chat.hear(events);
        // The full format carries every event, and its receivers expect a text beside them.
        if turns.is_empty() && format == Format::Full {
            turns.extend(events.iter().cloned().map(Turn::new));
        }
        if turns.is_empty() {
            return None;
        }

        let limit = format.text_limit();
        let mut lines = Vec::from_iter(cluster.map(Line::for_cluster));
        lines.extend(lines_within(limit, &turns));

        Some(match format {
            Format::Full => Self::Full { text: join_lines(&lines, limit), cluster, events },
            Format::Text => Self::Text { text: join_lines(&lines, limit) },
            Format::Teams => Self::Teams(teams::format_message(&lines)),
        })
    }
}

/// A line for each event that fits, problems first, and then a line that counts the others.
fn lines_within(limit: usize, turns: &[Turn]) -> Vec<Line> {
    let flags = urgent_flags(turns.iter().map(|turn| &turn.event));
    let mut ordered: Vec<_> = turns.iter().zip(flags).collect();
    ordered.sort_by_key(|(_, is_urgent)| !is_urgent);

    let mut lines = Vec::new();
    let mut length = 0;
    let mut omitted = BTreeMap::new();
    for (turn, _) in ordered {
        let line = Line::for_turn(turn);
        length += line.to_string().len() + "\n".len();
        // The first event is shown however long it is.
        if lines.is_empty() || length + RESERVED_LENGTH <= limit {
            lines.push(line);
        } else {
            *omitted.entry(turn.event.kind).or_default() += 1;
        }
    }

    if !omitted.is_empty() {
        lines.push(Line::for_omitted(&omitted));
    }
    lines
}

fn join_lines(lines: &[Line], limit: usize) -> String {
    let lines: Vec<_> = lines.iter().map(Line::to_string).collect();
    limits::clip(&lines.join("\n"), limit)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::notification::EventKind;

    const NOTES: &str = "https://github.com/acme/web/releases/tag/v1.1.0";

    #[test]
    fn the_full_format_has_the_fields_that_receivers_parse() {
        let cause = Some("app keeps crashing".to_owned());
        let events = [Event { cause, ..Event::example(EventKind::Failed, "web") }];
        assert_eq!(
            json!(NotificationBody::new(Format::Full, Some("prod"), &events, &mut Chat::default())),
            json!({
                "text": "Cluster `prod`:\n`shop/web` failed to update from `v1.0.0` to `v1.1.0`. \
                         Cause: `app keeps crashing`. Next: `kubectl release why web -n shop`",
                "cluster": "prod",
                "events": [{
                    "type": "release.failed", "timestamp": "1970-01-01T00:00:00Z",
                    "namespace": "shop", "target": "web", "from": "v1.0.0", "to": "v1.1.0",
                    "reason": "Reason", "cause": "app keeps crashing",
                    "next": "kubectl release why web -n shop",
                }],
            })
        );
    }

    #[test]
    fn advice_and_release_notes_appear_as_fields_and_in_the_text() {
        let events = [Event {
            advice: Some("raise the quota".to_owned()),
            release_notes: Some(NOTES.to_owned()),
            ..Event::example(EventKind::Failed, "web")
        }];

        let body = json!(NotificationBody::new(Format::Full, None, &events, &mut Chat::default()));

        assert_eq!(body["events"][0]["advice"], "raise the quota");
        assert_eq!(body["events"][0]["releaseNotes"], NOTES);
        assert_eq!(
            body["text"],
            format!(
                "`shop/web` failed to update from `v1.0.0` to `v1.1.0`. Next: raise the quota. \
                 Details: `kubectl release why web -n shop`. Release notes: {NOTES}"
            )
        );
    }

    #[test]
    fn a_long_message_shows_problems_and_counts_the_rest() {
        let mut events = vec![Event::example(EventKind::Succeeded, "web"); 99];
        events.push(Event::example(EventKind::RolledBack, "api.eu"));

        let body = json!(NotificationBody::new(Format::Full, None, &events, &mut Chat::default()));

        let text = body["text"].as_str().unwrap();
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(
            lines[0],
            "`shop/api[.]eu` was rolled back from `v1.0.0` to `v1.1.0`. \
             Next: `kubectl release why api'.'eu -n shop`"
        );
        let rest = format!("And more: {} updated.", events.len() - (lines.len() - 1));
        assert!(lines[lines.len() - 1].starts_with(&rest) && text.len() < 4_000, "{text}");
    }

    #[test]
    fn the_short_format_has_only_text_and_keeps_each_target_in_the_order_of_time() {
        let mut events = vec![Event::example(EventKind::Succeeded, "api"); 60];
        let kinds = [
            EventKind::Succeeded,
            EventKind::Unavailable,
            EventKind::Available,
            EventKind::RolledBack,
        ];
        events.extend(kinds.map(|kind| Event::example(kind, "web")));

        let body =
            json!(NotificationBody::new(Format::Text, Some("prod"), &events, &mut Chat::default()));

        let text = body["text"].as_str().unwrap();
        assert!(body.as_object().unwrap().len() == 1 && text.len() <= 2_000, "{body}");
        let lines: Vec<_> = text.lines().skip(1).take(4).collect();
        let expected: Vec<_> = events[60..]
            .iter()
            .map(|event| Line::for_turn(&Turn::new(event.clone())).text)
            .collect();
        assert_eq!(lines, expected);
    }

    #[test]
    fn teams_gets_a_card_in_which_only_the_release_notes_are_a_link() {
        let events = [Event {
            from: None,
            to: None,
            cause: Some("[click](x) `<at>all</at>`".to_owned()),
            release_notes: Some(NOTES.to_owned()),
            ..Event::example(EventKind::Failed, "web")
        }];
        let words = |text| json!({ "type": "TextRun", "text": text });
        let code = |text| json!({ "type": "TextRun", "text": text, "fontType": "Monospace" });
        let link = json!({
            "type": "TextRun", "text": "Release notes",
            "selectAction": { "type": "Action.OpenUrl", "url": NOTES },
        });

        assert_eq!(
            json!(NotificationBody::new(
                Format::Teams,
                Some("prod"),
                &events,
                &mut Chat::default()
            )),
            json!({
                "type": "message",
                "attachments": [{
                    "contentType": "application/vnd.microsoft.card.adaptive",
                    "contentUrl": null,
                    "content": {
                        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                        "type": "AdaptiveCard",
                        "version": "1.2",
                        "body": [
                            { "type": "RichTextBlock", "inlines": [
                                words("Cluster "), code("prod"), words(":"),
                            ] },
                            { "type": "RichTextBlock", "inlines": [
                                code("shop/web"), words(" failed to update. Cause: "),
                                code("[click](x) ˋ‹at›all‹/at›ˋ"), words(". Next: "),
                                code("kubectl release why web -n shop"), words(". "), link,
                            ] },
                        ],
                    },
                }],
            })
        );
    }

    #[test]
    fn the_card_for_a_hundred_events_is_within_the_limit_of_teams() {
        let event = Event { cause: Some("x".to_owned()), ..Event::example(EventKind::Failed, "a") };

        let body = json!(NotificationBody::new(
            Format::Teams,
            None,
            &vec![event; 100],
            &mut Chat::default()
        ))
        .to_string();

        // The limit holds even if Teams counts two bytes for each character.
        assert!(2 * body.len() < 28_000 && body.contains("And more"), "{}", body.len());
    }
}
