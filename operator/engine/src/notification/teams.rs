//! Formats a message for a workflow in Microsoft Teams, which takes an Adaptive Card.
//!
//! A card's `TextBlock` would read Markdown in what others wrote, and has no code spans to prevent
//! that. A `TextRun` reads no Markdown, so the card consists of those.

use serde_json::{Value, json};

use super::wording::Line;

/// The first version that has `RichTextBlock`. Older clients of Teams may lack later ones.
const CARD_VERSION: &str = "1.2";

pub(super) fn format_message(lines: &[Line]) -> Value {
    json!({
        "type": "message",
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "contentUrl": null,
            "content": {
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                "type": "AdaptiveCard",
                "version": CARD_VERSION,
                "body": lines.iter().map(format_paragraph).collect::<Vec<_>>(),
            },
        }],
    })
}

fn format_paragraph(line: &Line) -> Value {
    let mut runs = Vec::new();
    // No value contains a backtick, so every second part is a code span.
    for (index, text) in line.text.split('`').enumerate() {
        if text.is_empty() {
            continue;
        }
        let mut run = json!({ "type": "TextRun", "text": text });
        if index % 2 == 1 {
            run["fontType"] = json!("Monospace");
        }
        runs.push(run);
    }

    if let Some(url) = &line.release_notes {
        runs.push(json!({ "type": "TextRun", "text": ". " }));
        runs.push(json!({
            "type": "TextRun",
            "text": "Release notes",
            "selectAction": { "type": "Action.OpenUrl", "url": url },
        }));
    }
    json!({ "type": "RichTextBlock", "inlines": runs })
}
