//! Builds an octocrab client for one credential from octocrab's public layers.
//!
//! octocrab's default builder is not used, because it sends two `User-Agent` headers. Its features
//! for retries, redirects, caching and TLS are not enabled.

use std::sync::Arc;

use octocrab::{
    AuthState, Octocrab, OctocrabBuilder,
    auth::AppAuth,
    models::{AppId, InstallationId},
    service::middleware::{base_uri::BaseUriLayer, reqwest_connector::ReqwestConnector},
};
use tokio::sync::Mutex;

use super::{
    ForgeSettings,
    credential::{LoadedCredential, LoadedSecret},
    transport::{AppSigner, LimitedTransport},
};

/// An octocrab client for one version of the credential.
pub(crate) struct Session {
    octocrab: Octocrab,
    /// Shows whether the credential has changed.
    pub(crate) fingerprint: [u8; 32],
    /// Goes up with each new credential. It is part of the ETag cache's key.
    pub(crate) serial: u64,
    /// Held while an installation token is fetched, so that concurrent callers share one request.
    /// It is `None` for credentials that need no such token.
    token_lock: Option<Mutex<()>>,
}

impl Session {
    /// Builds the client for a credential. It must be called inside a Tokio runtime.
    pub(crate) fn new(
        settings: &ForgeSettings,
        base: &http::Uri,
        loaded: LoadedCredential,
        serial: u64,
    ) -> Result<Self, octocrab::Error> {
        let LoadedCredential { secret, fingerprint } = loaded;

        let mut token_lock = None;
        let octocrab = match secret {
            LoadedSecret::None => build_octocrab(settings, base, AuthState::None, None),
            LoadedSecret::Token(token) => {
                build_octocrab(settings, base, AuthState::AccessToken { token }, None)
            }
            LoadedSecret::Key { app, installation: None, key } => {
                // Without an installation, the client acts as the App itself. The transport signs
                // those requests, so octocrab needs no credential.
                let signer = AppSigner { app, key, clock: settings.clock.clone() };
                build_octocrab(settings, base, AuthState::None, Some(signer))
            }
            LoadedSecret::Key { app, installation: Some(id), key } => {
                token_lock = Some(Mutex::new(()));
                // octocrab fetches and keeps the installation's token. The transport signs that
                // request anew, because octocrab's signature depends on the node's clock.
                let signer = AppSigner { app, key: key.clone(), clock: settings.clock.clone() };
                let auth = AuthState::App(AppAuth { app_id: AppId(app), key });
                build_octocrab(settings, base, auth, Some(signer))
                    .installation(InstallationId(id))?
            }
        };
        Ok(Self { octocrab, fingerprint, serial, token_lock })
    }

    /// Returns the client, with a token that is valid for at least another 30 seconds.
    pub(crate) async fn authorized_client(&self) -> Result<&Octocrab, octocrab::Error> {
        if let Some(token_lock) = &self.token_lock {
            let _guard = token_lock.lock().await;
            self.octocrab.installation_token().await?;
        }
        Ok(&self.octocrab)
    }
}

fn build_octocrab(
    settings: &ForgeSettings,
    base: &http::Uri,
    auth: AuthState,
    signer: Option<AppSigner>,
) -> Octocrab {
    let transport = LimitedTransport {
        inner: ReqwestConnector::new(settings.http.clone()),
        base: settings.base.clone(),
        proxy: settings.proxy.clone(),
        timeout: settings.timeout,
        size_limit: settings.size_limit,
        signer: signer.map(Arc::new),
    };
    // The error type of `build` is `Infallible`, so this pattern always matches.
    let Ok(octocrab) = OctocrabBuilder::new_empty()
        .with_service(transport)
        .with_layer(&BaseUriLayer::new(base.clone()))
        .with_auth(auth)
        .build();
    octocrab
}
