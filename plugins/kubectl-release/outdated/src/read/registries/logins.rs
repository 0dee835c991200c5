//! Finds the credentials for a repository. Each helper and each workload's Secrets are asked once.

use std::collections::{BTreeMap, BTreeSet};

use belay_plugin_core::{Cluster, Error, read::api::api_resource};
use belay_registry::{Image, Keyring, PullCredential, PullSecret};
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use tokio::sync::OnceCell;

use super::docker::{self, DockerConfig, DockerError};
use crate::facts::{ImageUse, PullIdentity};

pub(super) struct Logins<'a> {
    cluster: &'a Cluster,
    docker: &'a DockerConfig,
    /// The answers of credential helpers, by registry.
    helpers: BTreeMap<&'a str, OnceCell<Result<Option<PullCredential>, DockerError>>>,
    pull_secrets: BTreeMap<&'a PullIdentity, OnceCell<PodLogins>>,
}

/// Where credentials come from, in the order in which they are tried.
#[derive(Debug, Clone, Copy)]
pub(super) enum LoginSource {
    Docker,
    /// An expired login must not hide a public image.
    Anonymous,
    /// These come last, so that no Secret is read unless a registry asks for one.
    PullSecrets,
}

#[derive(Default)]
struct PodLogins {
    /// The names of the pull secrets.
    names: Vec<String>,
    keyring: Keyring,
    problems: Vec<String>,
}

impl LoginSource {
    pub(super) const ALL: [Self; 3] = [Self::Docker, Self::Anonymous, Self::PullSecrets];
}

impl<'a> Logins<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        docker: &'a DockerConfig,
        uses: &'a [ImageUse],
    ) -> Self {
        let questions = uses.iter().filter_map(|used| used.question.as_ref());
        let helpers =
            questions.map(|question| (question.image.repository().host(), OnceCell::new()));
        let pull_secrets = uses.iter().map(|used| (&used.identity, OnceCell::new()));
        Self { cluster, docker, helpers: helpers.collect(), pull_secrets: pull_secrets.collect() }
    }

    /// Says where a credential comes from.
    pub(super) fn describe_source(credential: &PullCredential) -> String {
        match credential.secret_name() {
            docker::SOURCE => docker::SOURCE.to_owned(),
            name => format!("the pull secret {name}"),
        }
    }

    /// Returns a source's credentials for an image, where `None` stands for anonymous access. What
    /// could not be read is added to `problems`.
    pub(super) async fn find(
        &self,
        source: LoginSource,
        image: &Image,
        uses: &[&ImageUse],
        problems: &mut BTreeSet<String>,
    ) -> Vec<Option<PullCredential>> {
        let mut credentials = Vec::new();
        match source {
            LoginSource::Anonymous => return vec![None],
            LoginSource::Docker => {
                if let Some(answer) = self.helpers.get(image.registry()) {
                    match answer.get_or_init(|| self.docker.ask_helper(image.registry())).await {
                        Ok(credential) => credentials.extend(credential.clone()),
                        Err(error) => problems.extend([error.to_string()]),
                    }
                }
                credentials.extend(self.docker.stored(image));
            }
            LoginSource::PullSecrets => {
                for ImageUse { identity, .. } in uses {
                    let Some(logins) = self.pull_secrets.get(identity) else { continue };
                    let logins = logins.get_or_init(|| self.read_pod_logins(identity)).await;
                    credentials.extend(logins.keyring.lookup(image));
                    problems.extend(logins.problems.iter().cloned());
                }
            }
        }
        credentials.into_iter().map(Some).collect()
    }

    /// Returns the names of the pods' pull secrets that have a login for an image. If some could
    /// not be read, it returns all names.
    pub(super) async fn find_pull_secrets(
        &self,
        identity: &PullIdentity,
        image: &Image,
    ) -> Vec<String> {
        let PodLogins { mut names, keyring, problems } = self.read_pod_logins(identity).await;
        if problems.is_empty() {
            let logins = keyring.lookup(image);
            names.retain(|name| logins.iter().any(|login| login.secret_name() == name));
        }
        names
    }

    async fn read_pod_logins(&self, identity: &PullIdentity) -> PodLogins {
        let PullIdentity { namespace, pull_secrets, service_account } = identity;
        let mut problems = Vec::new();

        // A pod gets the pull secrets of its ServiceAccount only if it names none itself.
        let mut names = pull_secrets.clone();
        if names.is_empty() {
            let kind = api_resource::<ServiceAccount>();
            match self.cluster.get(&kind, Some(namespace), service_account).await {
                Ok(Some(account)) => names = PullIdentity::secret_names(&account.data),
                Ok(None) => {}
                Err(error) => problems.push(error.message.clone()),
            }
        }

        let mut secrets = Vec::new();
        for name in &names {
            match self.read_secret(namespace, name).await {
                Ok(secret) => secrets.extend(secret),
                Err(error) => problems.push(error.message.clone()),
            }
        }
        PodLogins { names, keyring: Keyring::new(secrets), problems }
    }

    async fn read_secret(&self, namespace: &str, name: &str) -> Result<Option<PullSecret>, Error> {
        let api = self.cluster.namespaced::<Secret>(namespace);
        let attempt = format!("get the pull secret {namespace}/{name}");
        let Some(secret) = self.cluster.request(&attempt, api.get_opt(name)).await? else {
            return Ok(None);
        };
        PullSecret::from_secret(&secret).map(Some).map_err(|error| Error::other(error.to_string()))
    }
}
