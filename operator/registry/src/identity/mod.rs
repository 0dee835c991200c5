//! Exchanges the pod's cloud identity for a password for that cloud's registry.
//!
//! The environment variables are the ones that each cloud's SDK uses. They come from the operator's
//! pod, never from a tenant.

mod aws;
mod azure;
mod client;
mod cloud;
mod error;
mod google;
mod token;

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use belay_clock::{after, between};
use belay_engine::support::backoff;
use jiff::Timestamp;

pub use self::cloud::{Cloud, CloudIdentity};
use self::{client::TokenClient, error::TokenError, token::Token};
use super::{Image, PullCredential, RegistrySettings, error::OperatorCredentialError};
use crate::support::egress::SetupError;

/// The back-off after a failed exchange starts at the minimum, and doubles up to the maximum.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_mins(1);
/// A token that expires within this time is not used, because it might expire during a check.
const MIN_LIFETIME: Duration = Duration::from_secs(30);
/// The cache is emptied at this size. Tenants choose the registries, so it could grow without end.
const MAX_TOKENS: usize = 256;

/// The registries that one token is valid for.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Audience {
    /// All ECR registries in one region.
    Ecr(aws::Region),
    /// All of Google's registries.
    Google,
    /// One Azure Container Registry, as `HOST[:PORT]`.
    Acr(String),
}

impl Audience {
    /// Returns the audience of a registry, or `None` if it is outside the cloud and must therefore
    /// never receive a token.
    fn for_registry(cloud: Cloud, registry: &str) -> Option<Self> {
        let host = registry.split(':').next()?;
        match cloud {
            Cloud::Aws => aws::Region::from_registry_host(host).map(Self::Ecr),
            Cloud::Google if google::is_registry(host) => Some(Self::Google),
            Cloud::Azure if azure::is_registry(host) => Some(Self::Acr(registry.to_owned())),
            Cloud::Google | Cloud::Azure => None,
        }
    }
}

#[derive(Default)]
struct CachedToken {
    token: Option<Token>,
    /// When the next exchange is due.
    renew_at: Timestamp,
    /// How many exchanges in a row have failed.
    failures: u32,
    /// Why the last exchange failed.
    problem: String,
}

impl CachedToken {
    /// Caches a token, which is renewed halfway through its lifetime.
    fn new(token: Token, now: Timestamp) -> Self {
        let renew_at = after(now, between(now, token.expires) / 2);
        Self { token: Some(token), renew_at, ..Self::default() }
    }

    /// Keeps the old token, and postpones the next exchange.
    fn record_failure(&mut self, problem: String, now: Timestamp) {
        self.failures = self.failures.saturating_add(1);
        self.renew_at = after(now, backoff::delay(MIN_BACKOFF, self.failures, MAX_BACKOFF));
        self.problem = problem;
    }
}

/// Fetches and caches tokens.
pub(super) struct CloudTokens {
    cloud: Cloud,
    client: TokenClient,
    cached: Mutex<HashMap<Audience, Arc<tokio::sync::Mutex<CachedToken>>>>,
}

impl CloudTokens {
    /// `registries` is the HTTP client that checks the addresses of registries.
    pub(super) fn new(
        identity: &CloudIdentity,
        settings: &RegistrySettings,
        registries: reqwest::Client,
    ) -> Result<Self, SetupError> {
        Ok(Self {
            cloud: identity.cloud,
            client: TokenClient::new(identity.environment.clone(), settings, registries)?,
            cached: Mutex::default(),
        })
    }

    /// Returns the credential for the image's registry. One caller renews the token halfway through
    /// its lifetime. If that fails, the old token is used until it expires.
    pub(super) async fn fetch_credential(
        &self,
        image: &Image,
    ) -> Result<Option<PullCredential>, OperatorCredentialError> {
        let Some(audience) = Audience::for_registry(self.cloud, image.registry()) else {
            return Ok(None);
        };
        let mut cached = self.entry(&audience).lock_owned().await;
        let clock = &self.client.clock;

        if clock.now() >= cached.renew_at {
            match self.exchange(&audience).await {
                Ok(token) => *cached = CachedToken::new(token, clock.now()),
                Err(error) => {
                    let problem = error.to_string();
                    tracing::warn!(
                        problem,
                        registry = image.registry(),
                        "could not get a token with the operator's cloud identity"
                    );
                    cached.record_failure(problem, clock.now());
                }
            }
        }

        match &cached.token {
            Some(token) if after(clock.now(), MIN_LIFETIME) < token.expires => {
                Ok(Some(token.credential.clone()))
            }
            _ => Err(OperatorCredentialError::NoCloudToken(cached.problem.clone())),
        }
    }

    fn entry(&self, audience: &Audience) -> Arc<tokio::sync::Mutex<CachedToken>> {
        let mut tokens = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        if tokens.len() >= MAX_TOKENS {
            tokens.clear();
        }
        tokens.entry(audience.clone()).or_default().clone()
    }

    async fn exchange(&self, audience: &Audience) -> Result<Token, TokenError> {
        let token = match audience {
            Audience::Ecr(region) => aws::fetch_token(&self.client, region).await?,
            Audience::Google => google::fetch_token(&self.client).await?,
            Audience::Acr(host) => azure::fetch_token(&self.client, host).await?,
        };

        // The renewal is due after half of the lifetime, and the token must be usable until then.
        if token.expires <= after(self.client.clock.now(), 2 * MIN_LIFETIME) {
            return Err(TokenError::ExpiresTooSoon(token.expires));
        }
        Ok(token)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("123456789012.dkr.ecr.eu-west-1.amazonaws.com", Some(Cloud::Aws))]
    #[case("europe-west3-docker.pkg.dev", Some(Cloud::Google))]
    #[case("123456789012.dkr-ecr.cn-north-1.on.amazonwebservices.com.cn", Some(Cloud::Aws))]
    #[case("docker.me-central2.rep.pkg.dev", Some(Cloud::Google))]
    #[case("docker.a.b.rep.pkg.dev", None)]
    #[case("docker.me-central2.rep.pkg.dev.example", None)]
    #[case("gcr.io", Some(Cloud::Google))]
    #[case("eu.gcr.io", Some(Cloud::Google))]
    #[case("acme.azurecr.io", Some(Cloud::Azure))]
    #[case("acme.azurecr.cn", Some(Cloud::Azure))]
    #[case("123456789012.dkr.ecr.eu-west-1.amazonaws.com.example", None)]
    #[case::a_bucket("123456789012.dkr.ecr.s3.amazonaws.com", None)]
    #[case::a_regional_bucket("123456789012.dkr.ecr.s3-eu-west-1.amazonaws.com", None)]
    #[case("public.ecr.aws", None)]
    #[case("notgcr.io", None)]
    #[case("acme.azurecr.io.example", None)]
    #[case("notazurecr.io", None)]
    fn a_token_is_only_for_the_registries_of_its_cloud(
        #[case] host: &str,
        #[case] owner: Option<Cloud>,
    ) {
        for cloud in [Cloud::Aws, Cloud::Google, Cloud::Azure] {
            assert_eq!(Audience::for_registry(cloud, host).is_some(), owner == Some(cloud));
        }
    }
}
