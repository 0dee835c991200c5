//! Builds an octocrab client for one credential from octocrab's public layers.
//!
//! Its default builder sends two `User-Agent` headers. Its features for retries, redirects, caching
//! and TLS are not enabled.

use std::sync::Arc;

use octocrab::{
    AuthState, Octocrab, OctocrabBuilder,
    auth::AppAuth,
    models::{AppId, InstallationId},
    service::middleware::{base_uri::BaseUriLayer, reqwest_connector::ReqwestConnector},
};
use tokio::sync::Mutex;

use super::{
    Settings,
    credential::{Loaded, Secret},
    wire::{Signer, Wire},
};

/// An octocrab client for one version of the credential.
pub(crate) struct Session {
    crab: Octocrab,
    /// Shows whether the credential has changed.
    pub(crate) fingerprint: [u8; 32],
    /// Goes up with each new credential. It is part of the ETag cache's key.
    pub(crate) serial: u64,
    /// Held while an installation token is fetched, so that concurrent callers share one request.
    /// It is `None` for credentials that need no such token.
    token_lock: Option<Mutex<()>>,
}

impl Session {
    /// Must be called inside a Tokio runtime.
    pub(crate) fn new(
        settings: &Settings,
        base: &http::Uri,
        loaded: Loaded,
        serial: u64,
    ) -> Result<Self, octocrab::Error> {
        let Loaded { secret, fingerprint } = loaded;
        let build = |auth: AuthState, signer: Option<Arc<Signer>>| {
            let wire = Wire {
                inner: ReqwestConnector::new(settings.http.clone()),
                timeout: settings.timeout,
                limit: settings.limit,
                signer,
            };
            let Ok(crab) = OctocrabBuilder::new_empty()
                .with_service(wire)
                .with_layer(&BaseUriLayer::new(base.clone()))
                .with_auth(auth)
                .build();
            crab
        };
        let (crab, token_lock) = match secret {
            Secret::None => (build(AuthState::None, None), None),
            Secret::Token(token) => (build(AuthState::AccessToken { token }, None), None),
            Secret::Key { app, installation, key } => {
                let signer =
                    Some(Arc::new(Signer { app, key: key.clone(), clock: settings.clock.clone() }));
                match installation {
                    None => (build(AuthState::None, signer), None),
                    Some(id) => {
                        let crab =
                            build(AuthState::App(AppAuth { app_id: AppId(app), key }), signer);
                        (crab.installation(InstallationId(id))?, Some(Mutex::new(())))
                    }
                }
            }
        };
        Ok(Self { crab, fingerprint, serial, token_lock })
    }

    /// Returns the client, with a token that is valid for at least another 30 seconds.
    pub(crate) async fn ready(&self) -> Result<&Octocrab, octocrab::Error> {
        if let Some(token_lock) = &self.token_lock {
            let _one = token_lock.lock().await;
            self.crab.installation_token().await?;
        }
        Ok(&self.crab)
    }
}
