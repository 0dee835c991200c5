use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{HTML, Urls, account};
use crate::github::{
    auth::hex,
    clock::rfc3339,
    repository::{Asset, DEFAULT_BRANCH, Release, Repository},
    state::GitHubState,
};

/// Leaves the unreserved characters of RFC 3986 unescaped, so that `v1.2.3` does not become
/// `v1%2E2%2E3`.
const PATH_SEGMENT: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Schema `release`.
pub(crate) fn release(
    state: &GitHubState,
    repository: &Repository,
    release: &Release,
    urls: &Urls,
) -> Value {
    let full_name = repository.full_name();
    let base = urls.repository(&full_name);
    let url = format!("{base}/releases/{}", release.id);
    let tag = utf8_percent_encode(&release.tag, PATH_SEGMENT).to_string();
    // GitHub's web URL for a draft does not contain its tag.
    let page = if release.draft { format!("untagged-{}", release.id) } else { tag.clone() };
    let archive = |kind: &str| (!release.draft).then(|| format!("{base}/{kind}/{tag}"));
    let assets: Vec<_> = release
        .assets
        .iter()
        .map(|asset| self::asset(state, &full_name, release, asset, urls))
        .collect();
    json!({
        "url": url,
        "assets_url": format!("{url}/assets"),
        "upload_url": format!("{url}/assets{{?name,label}}"),
        "html_url": format!("{HTML}/{full_name}/releases/tag/{page}"),
        "id": release.id,
        "author": account(state, &release.author, urls),
        "node_id": format!("RE_{}", release.id),
        "tag_name": release.tag,
        "target_commitish": DEFAULT_BRANCH,
        "name": release.name,
        "draft": release.draft,
        "immutable": false,
        "prerelease": release.prerelease,
        "created_at": rfc3339(release.created_at),
        "updated_at": rfc3339(release.updated_at),
        "published_at": release.published_at.map(rfc3339),
        "assets": assets,
        "tarball_url": archive("tarball"),
        "zipball_url": archive("zipball"),
        "body": release.notes,
    })
}

/// Schema `release-asset`.
fn asset(
    state: &GitHubState,
    full_name: &str,
    release: &Release,
    asset: &Asset,
    urls: &Urls,
) -> Value {
    let Asset { id, name } = asset;
    json!({
        "url": format!("{}/releases/assets/{id}", urls.repository(full_name)),
        "id": id,
        "node_id": format!("RA_{id}"),
        "name": name,
        "label": "",
        "uploader": account(state, &release.author, urls),
        "content_type": "application/octet-stream",
        "state": "uploaded",
        "size": name.len(),
        "digest": format!("sha256:{}", hex(&Sha256::digest(name))),
        // The count rises every second, so that the release's ETag keeps changing.
        "download_count": state.now().duration_since(release.updated_at).as_secs().max(0),
        "created_at": rfc3339(release.created_at),
        "updated_at": rfc3339(release.updated_at),
        "browser_download_url":
            format!("{HTML}/{full_name}/releases/download/{}/{name}", release.tag),
    })
}
