//! API paths of objects, and the RBAC rules needed to access them.

use belay_render_rules::FetchError;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

/// Characters to percent-encode in a path segment.
const SEGMENT: &AsciiSet =
    &CONTROLS.add(b' ').add(b'"').add(b'#').add(b'%').add(b'/').add(b'<').add(b'>').add(b'?');

/// Validates and encodes a name as a path segment.
pub(super) fn encode_segment(text: &str) -> Result<String, FetchError> {
    // The same rule as in client-go.
    if text.is_empty() || text == "." || text == ".." || text.contains(['/', '%']) {
        return Err(FetchError::Failed(format!("{text:?} is not a valid name of an object")));
    }
    Ok(utf8_percent_encode(text, SEGMENT).to_string())
}

pub(super) fn base_path(api_version: &str) -> Result<String, FetchError> {
    Ok(match api_version.split_once('/') {
        Some((group, version)) => {
            format!("/apis/{}/{}", encode_segment(group)?, encode_segment(version)?)
        }
        None => format!("/api/{}", encode_segment(api_version)?),
    })
}

pub(super) fn collection_path(
    api_version: &str,
    resource: &str,
    namespace: Option<&str>,
) -> Result<String, FetchError> {
    let base = base_path(api_version)?;
    let resource = encode_segment(resource)?;
    Ok(match namespace {
        Some(namespace) => format!("{base}/namespaces/{}/{resource}", encode_segment(namespace)?),
        None => format!("{base}/{resource}"),
    })
}

/// Formats the RBAC rule that would allow a request.
pub(super) fn rbac_rule(
    api_version: &str,
    resource: &str,
    verb: &str,
    namespace: Option<&str>,
) -> String {
    let group = api_version.split_once('/').map_or("", |(group, _)| group);
    let role = match namespace {
        Some(name) => format!("Role of the namespace {name}"),
        None => "ClusterRole".to_owned(),
    };
    format!(
        "apiGroups: [\"{group}\"], resources: [\"{resource}\"], verbs: [\"{verb}\"] in a {role}"
    )
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("web", Some("web"))]
    #[case("a/../b", None)]
    #[case("a%2Fb", None)]
    #[case("a?b#c", Some("a%3Fb%23c"))]
    #[case("..", None)]
    #[case(".", None)]
    #[case("", None)]
    fn a_name_is_one_segment_of_a_path(#[case] name: &str, #[case] expected: Option<&str>) {
        assert_eq!(encode_segment(name).ok().as_deref(), expected);
    }
}
