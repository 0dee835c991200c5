//! The body of a notification: its events as fields, and as text for chat services.

use std::collections::BTreeMap;

use belay_api::{NamedValue as _, limits, target::Gate};
use serde::Serialize;

use super::{Event, Kind, urgency};
use crate::text;

/// The characters reserved for the cluster's name and for the line that counts the omitted events.
const RESERVE: usize = 500;
/// Longer than any command that an event suggests.
const FIELD_CHARS: usize = 1_000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Format {
    /// `text`, `cluster` and `events`.
    #[default]
    Full,
    /// Only `text`, because Google Chat refuses other fields.
    Text,
}

impl Format {
    /// Slack advises at most 4,000 characters, and Discord refuses more than 2,000.
    fn limit(self) -> usize {
        match self {
            Self::Full => 4_000,
            Self::Text => 2_000,
        }
    }
}

/// There is no `type` at this level, although Standard Webhooks recommends one: Mattermost reads it as the
/// type of the post, and refuses those that it does not know.
#[derive(Debug, Serialize)]
pub struct Message<'a> {
    text: String,
    #[serde(flatten)]
    fields: Option<Fields<'a>>,
}

#[derive(Debug, Serialize)]
struct Fields<'a> {
    cluster: Option<&'a str>,
    events: &'a [Event],
}

impl<'a> Message<'a> {
    pub fn new(format: Format, cluster: Option<&'a str>, events: &'a [Event]) -> Self {
        let mut lines: Vec<_> =
            cluster.iter().map(|name| format!("Cluster {}:", code(name))).collect();
        let mut ordered: Vec<_> = events.iter().zip(urgency(events)).collect();
        ordered.sort_by_key(|(_, is_urgent)| !is_urgent);
        let (mut bytes, mut omitted) = (0, BTreeMap::<Kind, usize>::new());
        for (event, _) in ordered {
            let (is_first, line) = (bytes == 0, line(event));
            bytes += line.len() + 1;
            if is_first || bytes + RESERVE <= format.limit() {
                lines.push(line);
            } else {
                *omitted.entry(event.kind).or_default() += 1;
            }
        }
        if !omitted.is_empty() {
            let counts = omitted.iter().map(|(kind, count)| format!("{count} {}", summary(*kind)));
            let counts = counts.collect::<Vec<_>>().join(", ");
            lines.push(format!("And more: {counts}. Next: `kubectl release status -A`"));
        }
        Self {
            text: limits::clip(&lines.join("\n"), format.limit()),
            fields: (format == Format::Full).then_some(Fields { cluster, events }),
        }
    }
}

fn summary(kind: Kind) -> &'static str {
    match kind {
        Kind::Failed => "failed",
        Kind::Crashing => "crashing",
        Kind::Blocked => "blocked",
        Kind::Withdrawn => "withdrawn",
        Kind::Restored => "restored after Helm",
        Kind::RolledBack => "rolled back",
        Kind::RollbackFailed => "could not be rolled back",
        Kind::Stalled => "stalled",
        Kind::Unavailable => "unavailable",
        Kind::Held => "held",
        Kind::Unheld => "no longer held",
        Kind::Offered => "can be updated",
        Kind::Resumed => "no longer stalled",
        Kind::Available => "available again",
        Kind::Succeeded => "updated",
    }
}

fn line(event: &Event) -> String {
    let part = |words: &str, value: Option<&str>| {
        value.map(|value| format!("{words} {}", code(value))).unwrap_or_default()
    };
    let labelled = |version: &Option<String>, label: &Option<String>| match (version, label) {
        (Some(version), Some(label)) => Some(format!("{version} ({label})")),
        _ => version.clone(),
    };
    let (from, to) =
        (labelled(&event.from, &event.from_label), labelled(&event.to, &event.to_label));
    let (from, to) = (from.as_deref(), to.as_deref());
    let way = part(" from", from) + &part(" to", to);
    let what = match event.kind {
        Kind::Failed => format!("failed to update{way}"),
        Kind::Crashing => format!("keeps crashing in its update{way}"),
        Kind::Blocked => format!("is blocked from updating{}", part(" to", to)),
        Kind::Withdrawn => format!("runs a withdrawn version{}", part(":", from)),
        Kind::Restored => format!("runs its version again{}", part(":", to)),
        Kind::RolledBack => format!("was rolled back{way}"),
        Kind::RollbackFailed => format!("could not be rolled back{way}"),
        Kind::Stalled if to.is_none() || from == to => format!("is stalled{}", part(" at", from)),
        Kind::Stalled => format!("is stalled on the way{way}"),
        Kind::Unavailable => format!("is unavailable{}", part(" at", to)),
        Kind::Held => format!("is held{}", part(" at", from)),
        Kind::Unheld => "is no longer held".to_owned(),
        Kind::Offered if event.reason == Gate::Approval.as_str() => {
            format!("needs an approval to update{way}")
        }
        Kind::Offered => format!("can be updated{way}"),
        Kind::Resumed => format!("is no longer stalled{}", part(" at", from)),
        Kind::Available => format!("is available again{}", part(" at", to)),
        Kind::Succeeded => format!("was updated{way}"),
    };
    let target = code(&format!("{}/{}", event.namespace, event.target));
    let cause = part(". Cause:", event.cause.as_deref());
    format!("{target} {what}{cause}. Next: {}", command(&event.next))
}

fn code(value: &str) -> String {
    code_span(value, "[.]", "＠")
}

/// Formats a command like `code` does, but with quotes around `.` and `@`. A shell reads `a'.'b` as `a.b`,
/// inside single quotes or not, so the command can still be pasted.
fn command(value: &str) -> String {
    code_span(value, "'.'", "'@'")
}

/// Shows text that others wrote so that it neither mentions anybody nor forms a link.
///
/// No escaping works for both services: Slack wants `&lt;`, which Mattermost shows literally in code, and
/// Mattermost wants backslashes, which Slack shows. Both also act inside code: Mattermost expands
/// `<!channel>`, and Slack links addresses and bare domains. So special characters become similar ones,
/// and a dot that could begin a top-level domain becomes `dot`.
fn code_span(value: &str, dot: &str, at_sign: &str) -> String {
    let value = text::one_line(value, FIELD_CHARS).unwrap_or_else(|| "?".to_owned());
    let mut span = "`".to_owned();
    for (at, character) in value.char_indices() {
        let rest = &value[at + character.len_utf8()..];
        match character {
            '`' => span.push('ˋ'),
            '<' => span.push('‹'),
            '>' => span.push('›'),
            '&' => span.push('＆'),
            '@' => span.push_str(at_sign),
            ':' if rest.starts_with("//") => span.push_str("[:]"),
            '.' if rest.starts_with(char::is_alphabetic) => span.push_str(dot),
            other => span.push(other),
        }
    }
    span + "`"
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, test_runner::RngSeed};
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_format_is_what_receivers_parse() {
        let cause = Some("app keeps crashing".to_owned());
        let events = [Event { cause, ..Event::example(Kind::Failed, "web") }];
        assert_eq!(
            json!(Message::new(Format::Full, Some("prod"), &events)),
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
    fn a_long_message_shows_problems_and_counts_the_rest() {
        let mut events = vec![Event::example(Kind::Succeeded, "web"); 99];
        events.push(Event::example(Kind::RolledBack, "api.eu"));
        let text = Message::new(Format::Full, None, &events).text;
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
        let mut events = vec![Event::example(Kind::Succeeded, "api"); 60];
        let kinds = [Kind::Succeeded, Kind::Unavailable, Kind::Available, Kind::RolledBack];
        events.extend(kinds.map(|kind| Event::example(kind, "web")));
        let body = json!(Message::new(Format::Text, Some("prod"), &events));
        let text = body["text"].as_str().unwrap();
        assert!(body.as_object().unwrap().len() == 1 && text.len() <= 2_000, "{body}");
        let lines: Vec<_> = text.lines().skip(1).take(4).collect();
        assert_eq!(lines, events[60..].iter().map(line).collect::<Vec<_>>());
    }

    #[rstest]
    #[case("v1.2.3-rc.1+b_7", "`v1.2.3-rc.1+b_7`")]
    #[case("<!channel> <@U024BE7LH> @here", "`‹!channel› ‹＠U024BE7LH› ＠here`")]
    #[case("<https://a.example|click>", "`‹https[:]//a[.]example|click›`")]
    #[case("`[click](http://10.0.0.1)`", "`ˋ[click](http[:]//10.0.0.1)ˋ`")]
    #[case("www.example.com &lt;", "`www[.]example[.]com ＆lt;`")]
    #[case("one\n\n# two\u{202e}", "`one # two`")]
    #[case("\n", "`?`")]
    fn foreign_text_is_inert(#[case] value: &str, #[case] shown: &str) {
        assert_eq!(code(value), shown);
    }

    #[test]
    fn a_command_keeps_its_meaning() {
        assert_eq!(command("resume a.b --allow app@2.1.0"), "`resume a'.'b --allow app'@'2.1.0`");
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn no_field_leaves_its_code_span(value in r"([`<>&@\n\\ ]|://|\.com|\PC){0,12}") {
            let event = |value: &str| Event {
                namespace: value.to_owned(),
                from: Some(value.to_owned()),
                to: Some(value.to_owned()),
                cause: Some(value.to_owned()),
                ..Event::example(Kind::Failed, value)
            };
            let text = |value: &str| Message::new(Format::Full, Some(value), &[event(value)]).text;
            let outside = |text: &str| text.split('`').step_by(2).collect::<String>();
            let shown = text(&value);
            prop_assert_eq!(outside(&shown), outside(&text("plain")));
            for special in ["<", ">", "&", "@", "://", ".com"] {
                prop_assert!(!shown.replace("'@'", "").contains(special), "{}", shown);
            }
        }
    }
}
