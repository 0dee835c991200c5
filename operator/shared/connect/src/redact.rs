//! Removes secrets from external text. URLs may contain passwords, and some servers echo the
//! request.

use http::{Uri, uri::Authority};

/// The most characters of external text that a message quotes.
const MAX_LINE_LENGTH: usize = 500;

/// Formats a URL without user, password and query.
pub(crate) fn url(uri: &Uri) -> String {
    let scheme = uri.scheme_str().unwrap_or("https");
    let host = without_user(uri.authority().map(Authority::as_str).unwrap_or_default());
    let path = uri.path().trim_end_matches('/');
    format!("{scheme}://{host}{path}")
}

/// Truncates text to one line, and redacts the word after each `Bearer` or `Basic`.
pub fn one_line(text: &str) -> String {
    let line: String = text
        .chars()
        .take(MAX_LINE_LENGTH)
        .map(|character| if character.is_control() { ' ' } else { character })
        .collect();

    let mut words = Vec::new();
    let mut follows_scheme = false;
    for word in line.split(' ') {
        // Several spaces in a row give empty words.
        if word.is_empty() {
            words.push(word);
            continue;
        }

        words.push(if follows_scheme { "[redacted]" } else { word });
        let word = word.to_ascii_lowercase();
        follows_scheme = word.ends_with("bearer") || word.ends_with("basic");
    }
    words.join(" ")
}

/// Removes the user and password from a URL, even a malformed one.
pub fn without_user(url: &str) -> String {
    let Some((_, host)) = url.rsplit_once('@') else { return url.to_owned() };

    match url.split_once("://") {
        Some((scheme, _)) => format!("{scheme}://{host}"),
        None => host.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("two\nlines\tand more", "two lines and more")]
    #[case("authorization: Bearer hunter2 host: x", "authorization: Bearer [redacted] host: x")]
    #[case(
        "{\"authorization\":\"Basic\r\n aHVudGVyMg==\"}",
        "{\"authorization\":\"Basic   [redacted]"
    )]
    #[case("BEARER hunter2", "BEARER [redacted]")]
    #[case("a bearer", "a bearer")]
    #[case("forbidden: User \"a\" cannot get it", "forbidden: User \"a\" cannot get it")]
    fn a_text_is_one_line_without_credentials(#[case] text: &str, #[case] expected: &str) {
        assert_eq!(one_line(text), expected);
    }

    #[rstest]
    #[case("https://alice:hunter2@host:1/x", "https://host:1/x")]
    #[case("alice:hunter2@ho st", "ho st")]
    #[case("https://a:b@c:d@host", "https://host")]
    #[case("https://host", "https://host")]
    fn a_url_is_shown_without_its_user(#[case] url: &str, #[case] expected: &str) {
        assert_eq!(without_user(url), expected);
    }
}
