//! A scripted GitHub: the part of its REST API that Belay speaks, over HTTP on loopback.
//!
//! It follows GitHub's documentation: response schemas (checked against its OpenAPI description),
//! ETags tied to the token, primary and secondary rate limits, redirects for renamed repositories,
//! Apps with JWTs and installation tokens, deployments, and signed webhooks. Tests advance its
//! clock, and can script any response.
//!
//! ```
//! use belay_testkit::github::{GitHub, NewRelease, Rights};
//!
//! let github = GitHub::builder().start()?;
//! github.create_repository("acme/web")?;
//! github.publish("acme/web", NewRelease::new("v1.2.0"))?;
//! let token = github.create_token("ci", &Rights::read(["acme/web"]))?;
//! // … a client asks `github.base_url()` …
//! assert_eq!(github.log().count(|request| request.status == Some(304)), 0);
//! # let _ = token;
//! # Ok::<(), belay_testkit::github::GitHubError>(())
//! ```

mod account;
mod answer;
mod app;
mod auth;
mod clock;
pub mod command;
mod credentials;
mod deployment;
mod error;
mod exchange;
mod jwt;
mod limits;
mod log;
mod objects;
pub mod openapi;
mod repository;
mod routes;
mod script;
mod server;
mod settings;
mod state;
mod webhook;

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use jiff::Timestamp;

use self::state::GitHubState;
pub use self::{
    app::{AppCredentials, PrivateKey},
    auth::{Credential, Level, Rights},
    clock::Clock,
    credentials::INSTALLATION_TOKEN_LIFE,
    deployment::DeploymentState,
    error::GitHubError,
    jwt::{CLOCK_SKEW, MAX_LIFETIME},
    limits::{LimitSettings, WINDOW},
    log::{Log, Mark, Request},
    repository::{Base, CommitState, DEFAULT_BRANCH, MakeLatest, NewRelease, ReleaseEdit},
    routes::{ROUTES, Route, RouteInfo},
    script::{Matching, Reply, Times},
    webhook::{Event, ReleaseAction, Signature, Webhook},
};
use crate::server::Server;

/// A running scripted GitHub. Dropping it stops it.
#[derive(Debug)]
pub struct GitHub {
    _server: Server,
    state: Arc<Mutex<GitHubState>>,
    origin: String,
    enterprise: String,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Builder {
    clock: Clock,
}

impl Builder {
    #[must_use]
    pub fn clock(mut self, clock: Clock) -> Self {
        self.clock = clock;
        self
    }

    /// Starts the server, which is ready when this returns.
    pub fn start(self) -> Result<GitHub, GitHubError> {
        let state = Arc::new(Mutex::new(GitHubState::new(self.clock)?));
        let served = state.clone();
        let server =
            Server::on_thread("github", move |stream| server::serve(stream, served.clone()))
                .map_err(GitHubError::Start)?;
        let origin = format!("http://{}", server.address);
        Ok(GitHub { _server: server, state, enterprise: exchange::base(&origin, true), origin })
    }
}

impl GitHub {
    /// Starts it with the machine's clock.
    ///
    /// Async like the other servers' `start`; [`Builder::start`] needs no runtime.
    pub async fn start() -> Result<Self, GitHubError> {
        std::future::ready(Self::builder().start()).await
    }

    pub fn builder() -> Builder {
        Builder::default()
    }

    /// The base of the API as on github.com, `http://127.0.0.1:PORT`.
    pub fn base_url(&self) -> &str {
        &self.origin
    }

    /// The base of the same API as on GitHub Enterprise Server, `http://127.0.0.1:PORT/api/v3`.
    pub fn enterprise_url(&self) -> &str {
        &self.enterprise
    }

    fn state(&self) -> std::sync::MutexGuard<'_, GitHubState> {
        server::lock(&self.state)
    }
}

/// Repositories and releases.
impl GitHub {
    /// Creates a public repository and returns its id.
    pub fn create_repository(&self, repo: &str) -> Result<u64, GitHubError> {
        self.state().create_repository(repo, false)
    }

    /// Creates a private repository and returns its id.
    pub fn create_private_repository(&self, repo: &str) -> Result<u64, GitHubError> {
        self.state().create_repository(repo, true)
    }

    /// The id of the repository that has this name now.
    pub fn repository_id(&self, repo: &str) -> Result<u64, GitHubError> {
        self.state().named(repo)
    }

    pub fn delete_repository(&self, repo: &str) -> Result<(), GitHubError> {
        self.state().delete_repository(repo)
    }

    /// Renames or transfers a repository. Its old name answers 301 from now on.
    pub fn rename_repository(&self, repo: &str, to: &str) -> Result<(), GitHubError> {
        self.state().rename_repository(repo, to)
    }

    /// Gives the name to a new, empty repository and returns its new ID. The previous repository is
    /// deleted, or the redirect to it is removed.
    pub fn recreate_repository(&self, repo: &str) -> Result<u64, GitHubError> {
        self.state().recreate_repository(repo)
    }

    pub fn set_private(&self, repo: &str, private: bool) -> Result<(), GitHubError> {
        self.state().set_private(repo, private)
    }

    /// Publishes a release and returns its ID. Fails if the repository is missing, or the tag
    /// already has a published release.
    pub fn publish(&self, repo: &str, release: NewRelease) -> Result<u64, GitHubError> {
        self.state().publish(repo, release)
    }

    /// Edits the release of a tag and returns its id.
    pub fn edit(&self, repo: &str, tag: &str, edit: ReleaseEdit) -> Result<u64, GitHubError> {
        self.state().edit(repo, tag, edit)
    }

    pub fn withdraw(&self, repo: &str, tag: &str) -> Result<(), GitHubError> {
        self.state().withdraw(repo, tag, false).map(|_| ())
    }

    /// Reverts a tag's release to a draft.
    pub fn withdraw_to_draft(&self, repo: &str, tag: &str) -> Result<(), GitHubError> {
        self.state().withdraw(repo, tag, true).map(|_| ())
    }
}

/// Deployments.
impl GitHub {
    /// Creates a branch, or changes its state relative to the default branch.
    pub fn set_branch(&self, repo: &str, branch: &str, base: Base) -> Result<(), GitHubError> {
        self.state().set_branch(repo, branch, base)
    }

    /// Sets a commit status, without which deployments that require it are refused (409).
    pub fn set_commit_status(
        &self,
        repo: &str,
        reference: &str,
        context: &str,
        state: CommitState,
    ) -> Result<(), GitHubError> {
        self.state().set_commit_status(repo, reference, context, state)
    }

    /// Adds a status to a deployment as a workflow would, and returns its ID.
    pub fn report_deployment(
        &self,
        repo: &str,
        deployment: u64,
        state: DeploymentState,
    ) -> Result<u64, GitHubError> {
        self.state().report_deployment(repo, deployment, state)
    }
}

/// Credentials.
impl GitHub {
    /// Creates a personal access token and returns the secret. The label is both its user's login
    /// and its rate-limit bucket.
    pub fn create_token(&self, label: &str, rights: &Rights) -> Result<String, GitHubError> {
        self.state().create_token(label, rights)
    }

    /// Revokes the tokens of a bucket: a token's label, or `installation-ID`.
    pub fn revoke(&self, label: &str) -> Result<(), GitHubError> {
        self.state().revoke(label)
    }

    /// Creates an App with a new key pair.
    pub fn create_app(&self, slug: &str, owner: &str) -> Result<AppCredentials, GitHubError> {
        self.state().create_app(slug, owner)
    }

    /// Installs an App on an account and returns the installation's id.
    pub fn install_app(
        &self,
        slug: &str,
        account: &str,
        rights: &Rights,
    ) -> Result<u64, GitHubError> {
        self.state().install_app(slug, account, rights)
    }

    /// Suspends or unsuspends an installation.
    pub fn suspend_installation(&self, id: u64, suspended: bool) -> Result<(), GitHubError> {
        self.state().suspend(id, suspended)
    }

    /// Sets whether personal access tokens need single sign-on for an organisation's repositories.
    /// They then get a plain 403.
    pub fn require_single_sign_on(&self, owner: &str, required: bool) {
        self.state().set_single_sign_on(owner, required);
    }
}

/// Limits, the clock and scripts.
impl GitHub {
    pub fn set_limits(&self, settings: LimitSettings) -> Result<(), GitHubError> {
        self.state().set_limits(settings)
    }

    /// Uses up the quota of a bucket: a token's label, `installation-ID`, `app-SLUG`, `anonymous`.
    pub fn exhaust(&self, bucket: &str) {
        let mut state = self.state();
        let now = state.now();
        state.limits.exhaust(bucket, now);
    }

    /// Moves the clock ahead: windows end, tokens expire.
    pub fn advance(&self, by: Duration) {
        self.state().advance(by);
    }

    /// The scripted time.
    pub fn now(&self) -> Timestamp {
        self.state().now()
    }

    /// Answers matching requests with `reply`. If several scripts match, the first that is not used
    /// up wins.
    pub fn script(
        &self,
        matching: Matching,
        times: Times,
        reply: Reply,
    ) -> Result<(), GitHubError> {
        self.state().script(matching, times, reply)
    }

    pub fn clear_scripts(&self) {
        self.state().scripts.clear();
    }

    /// Every request so far.
    pub fn log(&self) -> Log {
        self.state().journal.snapshot()
    }

    /// The current position in the log, for [`Log::since`].
    pub fn mark(&self) -> Mark {
        self.state().journal.mark()
    }
}

/// Webhooks.
impl GitHub {
    pub fn webhook_secret(&self) -> String {
        self.state().webhook_secret.clone()
    }

    pub fn set_webhook_secret(&self, secret: impl Into<String>) {
        self.state().webhook_secret = secret.into();
    }

    /// Builds a webhook, signed as GitHub does.
    pub fn webhook(&self, event: &Event) -> Result<Webhook, GitHubError> {
        Webhook::of(&self.state(), &self.origin, event)
    }

    /// Builds a webhook and sends it; returns the status it was answered with.
    pub async fn deliver(&self, url: &str, event: &Event) -> Result<u16, GitHubError> {
        self.webhook(event)?.deliver(url).await
    }
}
