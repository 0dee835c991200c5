//! Parses a registry's `WWW-Authenticate` header.

use http::{HeaderMap, header};
use http_auth::ChallengeRef;

/// The authentication that a registry asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Challenge {
    Bearer(BearerChallenge),
    Basic,
    /// No scheme that Belay supports.
    Unsupported,
}

/// Asks for a token from the service at `realm`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BearerChallenge {
    pub(crate) realm: String,
    pub(crate) service: Option<String>,
    pub(crate) scope: Option<String>,
}

/// Reads all `WWW-Authenticate` headers. Like Docker, it prefers Bearer to Basic.
pub(crate) fn parse(headers: &HeaderMap) -> Challenge {
    let mut offers_basic = false;
    let values = headers.get_all(header::WWW_AUTHENTICATE).iter();
    for text in values.filter_map(|value| value.to_str().ok()) {
        for challenge in http_auth::parse_challenges(text).unwrap_or_default() {
            if challenge.scheme.eq_ignore_ascii_case("bearer")
                && let Some(realm) = parameter(&challenge, "realm")
            {
                let service = parameter(&challenge, "service");
                let scope = parameter(&challenge, "scope");
                return Challenge::Bearer(BearerChallenge { realm, service, scope });
            }
            offers_basic |= challenge.scheme.eq_ignore_ascii_case("basic");
        }
    }
    if offers_basic { Challenge::Basic } else { Challenge::Unsupported }
}

fn parameter(challenge: &ChallengeRef<'_>, wanted: &str) -> Option<String> {
    let (_, value) = challenge.params.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted))?;
    Some(value.to_unescaped())
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;
    use rstest::rstest;

    use super::*;

    fn bearer(realm: &str, service: Option<&str>) -> Challenge {
        Challenge::Bearer(BearerChallenge {
            realm: realm.to_owned(),
            service: service.map(str::to_owned),
            scope: None,
        })
    }

    #[rstest]
    #[case::bearer(
        &[r#"Bearer realm="https://a/t",service="s",error="x""#], bearer("https://a/t", Some("s"))
    )]
    #[case::lower_case(&[r#"bearer REALM="https://a/t""#], bearer("https://a/t", None))]
    #[case::unquoted(&["Bearer realm=a,service=s"], bearer("a", Some("s")))]
    #[case::escaped(&[r#"Bearer realm="a\"b""#], bearer("a\"b", None))]
    #[case::comma_within(
        &[r#"Bearer realm="https://a/t?x=1,2",service="s""#], bearer("https://a/t?x=1,2", Some("s"))
    )]
    #[case::basic(&[r#"Basic realm="x""#], Challenge::Basic)]
    #[case::upper_case(&[r#"BASIC realm="x""#], Challenge::Basic)]
    #[case::basic_alone(&["Basic"], Challenge::Basic)]
    #[case::both(&[r#"Basic realm="x", Bearer realm="a""#], bearer("a", None))]
    #[case::both_apart(&[r#"Basic realm="x""#, r#"Bearer realm="a""#], bearer("a", None))]
    #[case::unknown_first(&["Negotiate", r#"Basic realm="x""#], Challenge::Basic)]
    #[case::one_is_broken(&[r#"Bearer realm="a"#, r#"Basic realm="x""#], Challenge::Basic)]
    #[case::no_realm(&[r#"Bearer service="s""#], Challenge::Unsupported)]
    #[case::other(&["Digest realm=x"], Challenge::Unsupported)]
    #[case::empty(&[""], Challenge::Unsupported)]
    #[case::none(&[], Challenge::Unsupported)]
    fn the_best_supported_challenge_is_chosen(
        #[case] values: &[&str],
        #[case] expected: Challenge,
    ) {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(header::WWW_AUTHENTICATE, HeaderValue::from_str(value).unwrap());
        }
        assert_eq!(parse(&headers), expected);
    }
}
