//! Colours, icons and the ASCII fallback.

use std::borrow::Cow;

use anstyle::{AnsiColor, Style as Ansi};

/// The meaning of a piece of text, which determines its colour. The text must be clear without the
/// colour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Paint {
    #[default]
    Plain,
    Good,
    /// In progress, or needs attention.
    Warn,
    /// Someone must act.
    Bad,
    Dim,
    Bold,
    /// A field manager, identified by the hash of its name. It always gets the same colour, and
    /// never one that signals a state.
    Manager(u64),
}

impl Paint {
    pub fn manager(name: &str) -> Self {
        // FNV-1a, which is stable across runs and versions.
        let hash = name.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        Self::Manager(hash)
    }

    fn ansi(self) -> Ansi {
        const MANAGERS: [AnsiColor; 6] = [
            AnsiColor::Cyan,
            AnsiColor::Blue,
            AnsiColor::Magenta,
            AnsiColor::BrightCyan,
            AnsiColor::BrightBlue,
            AnsiColor::BrightMagenta,
        ];

        match self {
            Self::Plain => Ansi::new(),
            Self::Good => AnsiColor::Green.on_default(),
            Self::Warn => AnsiColor::Yellow.on_default(),
            Self::Bad => AnsiColor::Red.on_default(),
            Self::Dim => Ansi::new().dimmed(),
            Self::Bold => Ansi::new().bold(),
            Self::Manager(hash) => {
                let count = u64::try_from(MANAGERS.len()).unwrap_or(1);
                let index = usize::try_from(hash % count).unwrap_or_default();
                MANAGERS.get(index).copied().unwrap_or(AnsiColor::Cyan).on_default()
            }
        }
    }
}

/// A status symbol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Icon {
    Good,
    /// Needs attention.
    Warn,
    /// Someone must act.
    Bad,
    /// In progress.
    Busy,
    Idle,
    /// Not started, or unknown.
    None,
}

impl Icon {
    /// Returns the Unicode symbol. [`Style::fit_charset`] converts it to ASCII.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Good => "✔",
            Self::Warn => "⚠",
            Self::Bad => "✖",
            Self::Busy => "◌",
            Self::Idle => "•",
            Self::None => "–",
        }
    }

    pub const fn paint(self) -> Paint {
        match self {
            Self::Good => Paint::Good,
            Self::Warn | Self::Busy => Paint::Warn,
            Self::Bad => Paint::Bad,
            Self::Idle | Self::None => Paint::Dim,
        }
    }
}

/// Whether a stream gets colour, and whether it is limited to ASCII.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Style {
    pub uses_colour: bool,
    pub is_ascii_only: bool,
}

impl Style {
    /// Wraps the text in its colour's escape codes, if colour is on.
    pub fn paint(self, paint: Paint, text: &str) -> String {
        if !self.uses_colour || paint == Paint::Plain || text.is_empty() {
            return text.to_owned();
        }
        let ansi = paint.ansi();
        format!("{ansi}{text}{ansi:#}")
    }

    /// Converts the text to ASCII, if the stream is limited to that.
    pub fn fit_charset(self, text: &str) -> Cow<'_, str> {
        if !self.is_ascii_only || text.is_ascii() {
            return Cow::Borrowed(text);
        }

        let mut ascii = String::with_capacity(text.len());
        for char in text.chars() {
            match char {
                '✔' => ascii.push('+'),
                '⚠' => ascii.push('!'),
                '✖' => ascii.push('x'),
                '◌' => ascii.push('o'),
                '•' => ascii.push('*'),
                '–' | '—' | '─' => ascii.push('-'),
                '→' => ascii.push_str("->"),
                '…' => ascii.push_str("..."),
                '≤' => ascii.push_str("<="),
                '├' | '│' => ascii.push('|'),
                '└' => ascii.push('`'),
                _ if char.is_ascii() => ascii.push(char),
                _ => ascii.extend(char.escape_unicode()),
            }
        }
        Cow::Owned(ascii)
    }
}

/// The value of `--color`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum ColorChoice {
    /// On a terminal, unless the environment turns colour off.
    #[default]
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

impl ColorChoice {
    /// Whether to colour a stream. `variable` must return only non-empty variables, because an
    /// empty `NO_COLOR` has no effect (no-color.org).
    pub fn uses_colour<'v>(
        self,
        is_terminal: bool,
        variable: impl Fn(&str) -> Option<&'v str>,
    ) -> bool {
        match self {
            Self::Always => true,
            Self::Never => false,
            Self::Auto if variable("NO_COLOR").is_some() => false,
            Self::Auto if variable("CLICOLOR_FORCE").is_some() => true,
            Self::Auto if variable("CLICOLOR") == Some("0") => false,
            Self::Auto => is_terminal && variable("TERM") != Some("dumb"),
        }
    }
}

/// Whether the locale is UTF-8, with the C library's precedence of variables. Without any locale,
/// it assumes UTF-8.
pub fn is_utf8<'v>(variable: impl Fn(&str) -> Option<&'v str>) -> bool {
    let locale = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().find_map(variable);
    locale.is_none_or(|locale| {
        let locale = locale.to_ascii_lowercase();
        locale.contains("utf-8") || locale.contains("utf8")
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case(ColorChoice::Always, false, &[("NO_COLOR", "1")], true)]
    #[case(ColorChoice::Never, true, &[("CLICOLOR_FORCE", "1")], false)]
    #[case(ColorChoice::Auto, true, &[], true)]
    #[case(ColorChoice::Auto, false, &[], false)]
    #[case(ColorChoice::Auto, true, &[("NO_COLOR", "1")], false)]
    #[case(ColorChoice::Auto, true, &[("TERM", "dumb")], false)]
    #[case(ColorChoice::Auto, true, &[("CLICOLOR", "0")], false)]
    #[case(ColorChoice::Auto, true, &[("CLICOLOR", "1")], true)]
    #[case(ColorChoice::Auto, false, &[("CLICOLOR", "1")], false)]
    #[case(ColorChoice::Auto, false, &[("CLICOLOR", "0"), ("CLICOLOR_FORCE", "1")], true)]
    #[case(ColorChoice::Auto, false, &[("CLICOLOR_FORCE", "1")], true)]
    #[case(ColorChoice::Auto, false, &[("CLICOLOR_FORCE", "1"), ("NO_COLOR", "1")], false)]
    fn colour_follows_flag_stream_and_environment(
        #[case] choice: ColorChoice,
        #[case] terminal: bool,
        #[case] environment: &[(&str, &str)],
        #[case] expected: bool,
    ) {
        let variable = |name: &str| {
            environment.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
        };
        assert_eq!(choice.uses_colour(terminal, variable), expected);
    }

    #[rstest]
    #[case(&[], true)]
    #[case(&[("LANG", "C")], false)]
    #[case(&[("LANG", "de_DE.UTF-8")], true)]
    #[case(&[("LANG", "de_DE.UTF-8"), ("LC_ALL", "POSIX")], false)]
    #[case(&[("LANG", "C"), ("LC_CTYPE", "C.utf8")], true)]
    fn utf8_is_detected_from_the_locale(
        #[case] environment: &[(&str, &str)],
        #[case] expected: bool,
    ) {
        let variable = |name: &str| {
            environment.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
        };
        assert_eq!(is_utf8(variable), expected);
    }

    #[test]
    fn every_symbol_has_an_ascii_form() {
        let style = Style { uses_colour: false, is_ascii_only: true };
        assert_eq!(style.fit_charset("✔⚠✖◌•–→…├─└│≤é"), "+!xo*-->...|-`|<=\\u{e9}");
    }

    #[test]
    fn managers_are_never_green_or_red() {
        for name in ["helm", "kubectl-edit", "argocd-controller", "x", ""] {
            let ansi = Paint::manager(name).ansi();
            assert_ne!(ansi, Paint::Good.ansi());
            assert_ne!(ansi, Paint::Bad.ansi());
            assert_eq!(ansi, Paint::manager(name).ansi());
        }
    }
}
