//! A scripted GitHub with one repository, and clients for it.

use std::time::Duration;

use belay_adapters::forge::{
    Answer, Client, Credential, Forge, ForgeError, ReleaseBody, RepoSlug, Settings, Unknown,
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

pub(crate) fn settings(github: &GitHub, credential: Credential) -> Settings {
    let base = github.base_url().parse().unwrap();
    Settings::new(
        base,
        credential,
        belay_adapters::egress::builder(&[], None).unwrap().build().unwrap(),
    )
}

pub(crate) fn anonymous(github: &GitHub) -> Client {
    Client::new(settings(github, Credential::Anonymous)).unwrap()
}

/// A client whose timeout is shorter than the test's.
pub(crate) fn short_timeout_client(github: &GitHub) -> Client {
    let settings = settings(github, Credential::Anonymous);
    Client::new(Settings { timeout: Duration::from_millis(300), ..settings }).unwrap()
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

    pub(crate) fn credential(&self) -> Credential {
        Credential::TokenFile(self.path())
    }
}

pub(crate) async fn latest(client: &Client) -> Result<Answer<ReleaseBody>, ForgeError> {
    client.get(LATEST).await
}

/// Summarizes a response as a word and a number, with the tag of its content.
pub(crate) fn word<T: Tag>(answer: &Result<Answer<T>, ForgeError>) -> String {
    match answer {
        Ok(Answer::Found { page, fresh: true }) => format!("fresh {}", page.value.tag()),
        Ok(Answer::Found { page, fresh: false }) => format!("unchanged {}", page.value.tag()),
        Ok(Answer::Missing) => "missing".to_owned(),
        Ok(Answer::Moved(id)) => format!("moved {id:?}"),
        Ok(Answer::Unknown { why: Unknown::Throttled { .. }, asked }) => {
            format!("throttled {asked}")
        }
        Ok(Answer::Unknown { why: Unknown::Denied { status }, .. }) => format!("denied {status}"),
        Ok(Answer::Unknown { why: Unknown::Failed { why, category }, .. }) => {
            why.replace("GitHub answered", category)
        }
        Ok(Answer::Unknown { why: Unknown::Hidden, .. }) => "hidden".to_owned(),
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
