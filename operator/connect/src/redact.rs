//! Removes secrets from external text. URLs may contain passwords, and some servers echo the
//! request.

use http::Uri;

/// Formats a URL without user, password and query.
pub(crate) fn url(uri: &Uri) -> String {
    let host = without_user(uri.authority().map_or("", |authority| authority.as_str()));
    format!("{}://{host}{}", uri.scheme_str().unwrap_or("https"), uri.path().trim_end_matches('/'))
}

/// Truncates text to one line of 500 characters, and redacts HTTP credentials.
pub fn one_line(text: &str) -> String {
    let line: String =
        text.chars().take(500).map(|c| if c.is_control() { ' ' } else { c }).collect();
    let mut hide = false;
    let words = line.split(' ').map(|word| {
        let shown = if hide && !word.is_empty() { "[redacted]" } else { word };
        let lower = word.to_ascii_lowercase();
        hide = hide && word.is_empty() || lower.ends_with("bearer") || lower.ends_with("basic");
        shown
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Removes the user and password from a URL, even a malformed one.
pub(crate) fn without_user(url: &str) -> String {
    match (url.split_once("://"), url.rsplit_once('@')) {
        (Some((scheme, _)), Some((_, host))) => format!("{scheme}://{host}"),
        (None, Some((_, host))) => host.to_owned(),
        (_, None) => url.to_owned(),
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
