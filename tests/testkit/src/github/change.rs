//! The changes that the control endpoint and the command can make. Tests in Rust use the methods of
//! [`GitHub`](super::GitHub) instead.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    auth::Rights,
    deployment::DeploymentState,
    error::GitHubError,
    limits::LimitSettings,
    repository::{Base, CommitState, NewRelease, ReleaseEdit},
    script::{Matching, Reply, Times},
    state::{Named, State},
};

/// One change. In JSON its name, in kebab-case, is the last part of the control endpoint's path and
/// the fields are the body.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Change {
    CreateRepository {
        /// `OWNER/NAME`
        repo: String,
        #[serde(default)]
        private: bool,
    },
    DeleteRepository {
        /// `OWNER/NAME`
        repo: String,
    },
    /// Renames or transfers a repository; the old name redirects.
    Rename {
        /// `OWNER/NAME`
        repo: String,
        /// The new `OWNER/NAME`.
        to: String,
    },
    /// Replaces a repository with a new one that has the same name and another ID.
    Recreate {
        /// `OWNER/NAME`
        repo: String,
    },
    /// Makes a repository private or public.
    Visibility {
        /// `OWNER/NAME`
        repo: String,
        private: bool,
    },
    /// Publishes a release; a repository that is not there is created, public.
    Publish {
        /// `OWNER/NAME`
        repo: String,
        release: NewRelease,
    },
    Edit {
        /// `OWNER/NAME`
        repo: String,
        tag: String,
        edit: ReleaseEdit,
    },
    /// Deletes a release, or reverts it to a draft.
    Withdraw {
        /// `OWNER/NAME`
        repo: String,
        tag: String,
        /// Keeps the release as a draft.
        #[serde(default)]
        to_draft: bool,
    },
    /// Creates a branch, or changes its state relative to the default branch.
    Branch {
        /// `OWNER/NAME`
        repo: String,
        branch: String,
        #[serde(default)]
        base: Base,
    },
    /// Sets a commit status.
    CommitStatus {
        /// `OWNER/NAME`
        repo: String,
        /// A branch, a tag or a commit.
        r#ref: String,
        context: String,
        state: CommitState,
    },
    /// Adds a status to a deployment, as a workflow would.
    DeploymentStatus {
        /// `OWNER/NAME`
        repo: String,
        deployment: u64,
        state: DeploymentState,
    },
    /// Sets the primary limits; fields that are left out have GitHub's values.
    Limits(LimitSettings),
    /// Uses up the quota of a credential.
    Exhaust {
        /// Its label: a token's, `installation-ID`, `app-SLUG` or `anonymous`.
        credential: String,
    },
    /// Moves the clock ahead.
    Advance { seconds: u64 },
    /// Makes a personal access token.
    Token {
        label: String,
        #[serde(default)]
        rights: Rights,
    },
    /// Revokes the tokens with a label.
    Revoke {
        /// The label of a token, or `installation-ID`.
        label: String,
    },
    /// Creates an App.
    App { slug: String, owner: String },
    /// Installs an App on an account.
    Install {
        app: String,
        account: String,
        #[serde(default)]
        rights: Rights,
    },
    /// Suspends or unsuspends an installation.
    Suspend { installation: u64, suspended: bool },
    /// Sets whether personal access tokens need single sign-on.
    SingleSignOn { owner: String, required: bool },
    /// Sets the secret that webhooks are signed with.
    WebhookSecret { secret: String },
    /// Scripts answers.
    Script {
        #[serde(default)]
        matching: Matching,
        times: Times,
        reply: Reply,
    },
    /// Ends all scripts.
    ClearScripts {},
}

impl Change {
    /// The name, as in the control endpoint's path, and the fields.
    pub(crate) fn parts(&self) -> (String, Value) {
        let object = serde_json::to_value(self).ok().and_then(|value| match value {
            Value::Object(object) => object.into_iter().next(),
            _ => None,
        });
        object.unwrap_or_default()
    }

    /// The change of this name with these fields.
    pub(crate) fn from_parts(name: &str, fields: &Value) -> Result<Self, serde_json::Error> {
        serde_json::from_value(json!({ name: fields }))
    }

    /// Applies the change. The result has the IDs and secrets of anything created.
    pub(crate) fn apply(self, state: &mut State) -> Result<Value, GitHubError> {
        let done = |()| json!({});
        let id = |id: u64| json!({ "id": id });
        match self {
            Self::CreateRepository { repo, private } => {
                state.create_repository(&repo, private).map(id)
            }
            Self::DeleteRepository { repo } => state.delete_repository(&repo).map(done),
            Self::Rename { repo, to } => state.rename_repository(&repo, &to).map(done),
            Self::Recreate { repo } => state.recreate_repository(&repo).map(id),
            Self::Visibility { repo, private } => state.set_private(&repo, private).map(done),
            Self::Publish { repo, release } => {
                if !matches!(state.find(&repo), Some(Named::Here(_))) {
                    state.create_repository(&repo, false)?;
                }
                state.publish(&repo, release).map(id)
            }
            Self::Edit { repo, tag, edit } => state.edit(&repo, &tag, edit).map(id),
            Self::Withdraw { repo, tag, to_draft } => state.withdraw(&repo, &tag, to_draft).map(id),
            Self::Branch { repo, branch, base } => state.set_branch(&repo, &branch, base).map(done),
            Self::CommitStatus { repo, r#ref, context, state: it } => {
                state.set_commit_status(&repo, &r#ref, &context, it).map(done)
            }
            Self::DeploymentStatus { repo, deployment, state: it } => {
                state.report_deployment(&repo, deployment, it).map(id)
            }
            Self::Limits(settings) => {
                state.set_limits(settings)?;
                Ok(json!({}))
            }
            Self::Exhaust { credential } => {
                let now = state.now();
                state.limits.exhaust(&credential, now);
                Ok(json!({}))
            }
            Self::Advance { seconds } => {
                state.advance(Duration::from_secs(seconds));
                Ok(json!({ "now": state.now() }))
            }
            Self::Token { label, rights } => {
                state.create_token(&label, &rights).map(|token| json!({ "token": token }))
            }
            Self::Revoke { label } => state.revoke(&label).map(done),
            Self::App { slug, owner } => {
                state.create_app(&slug, &owner).map(|credentials| json!(credentials))
            }
            Self::Install { app, account, rights } => {
                state.install_app(&app, &account, &rights).map(id)
            }
            Self::Suspend { installation, suspended } => {
                state.suspend(installation, suspended).map(done)
            }
            Self::SingleSignOn { owner, required } => {
                state.set_single_sign_on(&owner, required);
                Ok(json!({}))
            }
            Self::WebhookSecret { secret } => {
                state.webhook_secret = secret;
                Ok(json!({}))
            }
            Self::Script { matching, times, reply } => {
                state.script(matching, times, reply).map(done)
            }
            Self::ClearScripts {} => {
                state.scripts.clear();
                Ok(json!({}))
            }
        }
    }
}
