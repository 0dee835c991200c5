//! Releases.

use super::{Answer, Refusal, RouteCall};
use crate::github::{
    clock::http_date,
    objects,
    repository::{Release, Repository},
};

/// `GET …/releases`
pub(super) fn list(call: &RouteCall<'_>) -> Result<Answer, Refusal> {
    let repository = call.readable("contents")?;
    let releases = repository.newest_first(call.may_push(repository));
    let url = format!("{}/releases", call.by_id(repository));
    Ok(call.page().answer(&releases, &url, call.query, |release| {
        objects::release(call.state, repository, release, call.urls)
    }))
}

/// `GET …/tags`: those of the published releases.
pub(super) fn tags(call: &RouteCall<'_>) -> Result<Answer, Refusal> {
    let repository = call.readable("contents")?;
    let base = call.by_id(repository);
    let releases = repository.newest_first(false);
    Ok(call.page().answer(&releases, &format!("{base}/tags"), call.query, |release| {
        let sha = repository.commit(&release.tag).unwrap_or_default();
        serde_json::json!({
            "name": release.tag,
            "commit": { "sha": sha, "url": format!("{base}/commits/{sha}") },
            "zipball_url": format!("{base}/zipball/{sha}"),
            "tarball_url": format!("{base}/tarball/{sha}"),
            "node_id": format!("REF_{}", release.id),
        })
    }))
}

/// `GET …/releases/latest`
pub(super) fn latest(call: &RouteCall<'_>) -> Result<Answer, Refusal> {
    let repository = call.readable("contents")?;
    show(call, repository, repository.latest())
}

/// `GET …/releases/tags/{tag}`: published releases only, whoever asks.
pub(super) fn by_tag(call: &RouteCall<'_>) -> Result<Answer, Refusal> {
    let repository = call.readable("contents")?;
    let tag = call.matched.text("tag").unwrap_or_default();
    let release = repository.releases.iter().find(|release| !release.draft && release.tag == tag);
    show(call, repository, release)
}

/// `GET …/releases/{release_id}`
pub(super) fn by_id(call: &RouteCall<'_>) -> Result<Answer, Refusal> {
    let repository = call.readable("contents")?;
    let id = call.matched.number("release_id").ok_or(Refusal::NotFound)?;
    let drafts = call.may_push(repository);
    let is_visible = |release: &&Release| release.id == id && (drafts || !release.draft);
    show(call, repository, repository.releases.iter().find(is_visible))
}

fn show(
    call: &RouteCall<'_>,
    repository: &Repository,
    release: Option<&Release>,
) -> Result<Answer, Refusal> {
    let release = release.ok_or(Refusal::NotFound)?;
    Ok(Answer::ok(&objects::release(call.state, repository, release, call.urls))
        .with(http::header::LAST_MODIFIED, &http_date(release.updated_at)))
}
