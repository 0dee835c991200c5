//! Formats the upgrade of a user's Helm release.

use belay_api::{AnnotationPrefix, shell::quote};

/// Returns Helm's arguments for an upgrade with `belay`. The user replaces `CHART` and `VALUES`.
pub fn upgrade_with_belay(
    release: &str,
    namespace: &str,
    options: &[String],
    prefix: &AnnotationPrefix,
) -> String {
    let mut words =
        vec![format!("upgrade {} CHART -f VALUES --post-renderer belay", quote(release))];
    if *prefix != AnnotationPrefix::default() {
        words.push(format!("--post-renderer-args=--annotation-prefix={prefix}"));
    }
    words.extend_from_slice(options);
    words.push(format!("-n {}", quote(namespace)));
    words.join(" ")
}
