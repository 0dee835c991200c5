//! What the templates share.

use askama::Template;
use belay_plugin_core::{
    Error,
    facts::age,
    print::{Icon, Paint, clean},
    verbs::display::{DisplayOptions, format_rfc3339},
};
use jiff::{SignedDuration, Timestamp};

use crate::state::Dashboard;

/// Renders a template as one line. The template escapes markup. This also spells out the characters
/// that could hide or reorder text, as the terminal's output does.
pub(super) fn render(template: &impl Template) -> Result<String, Error> {
    let html =
        template.render().map_err(|error| Error::other(format!("render the page: {error}")))?;
    let lines: Vec<_> = html.lines().map(|line| clean::line(line.trim_start())).collect();
    Ok(lines.join(" "))
}

/// The title and the top bar of every page.
pub(super) struct Frame {
    pub(super) title: String,
    /// The context, or else the server.
    pub(super) cluster: String,
    pub(super) is_read_only: bool,
}

impl Frame {
    pub(super) fn new(dashboard: &Dashboard, title: String) -> Self {
        let cluster = &dashboard.cluster;
        Self {
            title,
            cluster: cluster.context.clone().unwrap_or_else(|| cluster.server.clone()),
            is_read_only: dashboard.args.read_only,
        }
    }
}

/// Returns the class that gives a state its colour and its symbol.
pub(super) fn tone(icon: Icon) -> &'static str {
    match icon {
        Icon::Good => "good",
        Icon::Warn => "warn",
        Icon::Bad => "bad",
        Icon::Busy => "busy",
        Icon::Idle | Icon::None => "idle",
    }
}

/// Returns the icon for a row of the history, which has only a colour.
pub(super) fn icon_of(paint: Paint) -> Icon {
    match paint {
        Paint::Bad => Icon::Bad,
        Paint::Warn => Icon::Warn,
        _ => Icon::Good,
    }
}

/// A point in time, as the page shows it.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<time datetime="{{ exact }}" title="{{ exact }}">{{ text }}</time>"#
)]
pub(super) struct Moment {
    exact: String,
    text: String,
}

impl askama::filters::HtmlSafe for Moment {}

impl Moment {
    /// Formats a time. Ages count whole minutes, so that a page at rest does not flicker.
    pub(super) fn new(time: Timestamp, options: &DisplayOptions) -> Self {
        let minutes = options.now.duration_since(time).as_mins();
        let text = if options.uses_absolute_time {
            format_rfc3339(time)
        } else if minutes < 1 {
            "just now".to_owned()
        } else if minutes == 1 {
            // `format_duration` would count this in seconds, as `60s`.
            "1m ago".to_owned()
        } else {
            format!("{} ago", age::format_duration(SignedDuration::from_mins(minutes)))
        };
        Self { exact: format_rfc3339(time), text }
    }
}
