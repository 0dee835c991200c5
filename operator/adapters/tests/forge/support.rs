//! A scripted GitHub with one repository, and clients for it.

use std::time::Duration;

use belay_adapters::forge::{
    Forge, ForgeClient, ForgeCredential, ForgeError, ForgeResponse, ForgeSettings, ReadFailure,
    ReleaseBody, RepoSlug,
};
use belay_testkit::github::{GitHub, NewRelease, Request};

pub(crate) const REPO: &str = "acme/web";
pub(crate) const LATEST: &str = "/repos/acme/web/releases/latest";

/// A GitHub that has `acme/web` with the release `v1.0.0`.
pub(crate) fn github() -> GitHub {
    let github = GitHub::builder().start().unwrap();
    github.create_repository(REPO).unwrap();
    github.publish(REPO, NewRelease::new("v1.0.0")).unwrap();
    github
}

pub(crate) fn settings(github: &GitHub, credential: ForgeCredential) -> ForgeSettings {
    let base = github.base_url().parse().unwrap();
    ForgeSettings::new(
        base,
        credential,
        belay_adapters::egress::builder(&[], None).unwrap().build().unwrap(),
    )
}

pub(crate) fn anonymous(github: &GitHub) -> ForgeClient {
    ForgeClient::new(settings(github, ForgeCredential::Anonymous)).unwrap()
}

/// A client whose timeout is shorter than the test's.
pub(crate) fn short_timeout_client(github: &GitHub) -> ForgeClient {
    let settings = settings(github, ForgeCredential::Anonymous);
    ForgeClient::new(ForgeSettings { timeout: Duration::from_millis(300), ..settings }).unwrap()
}

pub(crate) fn forge(github: &GitHub) -> Forge {
    Forge::new(anonymous(github))
}

pub(crate) fn slug(text: &str) -> RepoSlug {
    text.parse().unwrap()
}

/// A token in a file that a test may change.
pub(crate) struct TokenFile {
    pub(crate) folder: tempfile::TempDir,
}

impl TokenFile {
    pub(crate) fn new(token: &str) -> Self {
        let file = Self { folder: tempfile::tempdir().unwrap() };
        file.write(token);
        file
    }

    pub(crate) fn write(&self, text: &str) {
        std::fs::write(self.path(), text).unwrap();
    }

    pub(crate) fn path(&self) -> std::path::PathBuf {
        self.folder.path().join("token")
    }

    pub(crate) fn credential(&self) -> ForgeCredential {
        ForgeCredential::TokenFile(self.path())
    }
}

pub(crate) async fn latest(client: &ForgeClient) -> Result<ForgeResponse<ReleaseBody>, ForgeError> {
    client.get(LATEST).await
}

/// Summarizes a response as a word and a number, with the tag of its content.
pub(crate) fn word<T: Tag>(answer: &Result<ForgeResponse<T>, ForgeError>) -> String {
    match answer {
        Ok(ForgeResponse::Found { page, is_modified: true }) => {
            format!("fresh {}", page.value.tag())
        }
        Ok(ForgeResponse::Found { page, is_modified: false }) => {
            format!("unchanged {}", page.value.tag())
        }
        Ok(ForgeResponse::Missing) => "missing".to_owned(),
        Ok(ForgeResponse::Moved(id)) => format!("moved {id:?}"),
        Ok(ForgeResponse::Unknown { failure: ReadFailure::Throttled { .. }, was_sent }) => {
            format!("throttled {was_sent}")
        }
        Ok(ForgeResponse::Unknown { failure: ReadFailure::Denied { status }, .. }) => {
            format!("denied {status}")
        }
        Ok(ForgeResponse::Unknown {
            failure: ReadFailure::Failed { message, category }, ..
        }) => message.replace("GitHub answered", category),
        Ok(ForgeResponse::Unknown { failure: ReadFailure::Hidden, .. }) => "hidden".to_owned(),
        Ok(ForgeResponse::Unknown {
            failure: ReadFailure::ProxyRefusedPassword { message },
            ..
        }) => message.clone(),
        Err(error) => error.category().to_owned(),
    }
}

pub(crate) trait Tag {
    fn tag(&self) -> String;
}

impl Tag for ReleaseBody {
    fn tag(&self) -> String {
        self.0.tag.to_string()
    }
}

impl Tag for Vec<ReleaseBody> {
    fn tag(&self) -> String {
        self.iter().map(|entry| entry.0.tag.as_str()).collect::<Vec<_>>().join(" ")
    }
}

pub(crate) fn values<'a>(request: &'a Request, name: &str) -> Vec<&'a str> {
    let headers = request.headers.iter().filter(|(key, _)| key == name);
    headers.map(|(_, value)| value.as_str()).collect()
}
