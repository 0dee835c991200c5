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
        vec![format!("upgrade {} CHART -f VALUES", quote(release)), post_renderer_options(prefix)];
    words.extend_from_slice(options);
    words.push(format!("-n {}", quote(namespace)));
    words.join(" ")
}

/// Returns the options with which Helm runs the post-renderer.
pub fn post_renderer_options(prefix: &AnnotationPrefix) -> String {
    let flag = "--post-renderer belay";
    if *prefix == AnnotationPrefix::default() {
        return flag.to_owned();
    }
    format!("{flag} --post-renderer-args=--annotation-prefix={prefix}")
}
