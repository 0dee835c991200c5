//! Uploads the image and the charts to a registry.

use std::{env, time::Duration};

use anyhow::{Result, anyhow, bail, ensure};
use http::HeaderValue;
use oci_client::{
    Client, Reference, RegistryOperation,
    client::{ClientConfig, ClientProtocol},
    errors::OciDistributionError,
    secrets::RegistryAuth,
};

use super::{
    Image, VERSION, chart,
    image::{self, Blob},
};

const USERNAME: &str = "BELAY_REGISTRY_USERNAME";
const PASSWORD: &str = "BELAY_REGISTRY_PASSWORD";

/// A repository, and how to reach it.
pub struct Destination {
    tagged: Reference,
    auth: RegistryAuth,
    client: Client,
    pub(super) plain_http: bool,
}

impl Destination {
    /// `HOST/PATH`, with the credentials in the environment.
    pub fn new(repository: &str, plain_http: bool) -> Result<Self> {
        // The name of a GitHub owner may have capitals, but the name of an image may not.
        let name = format!("{}:{VERSION}", repository.to_lowercase());

        // A name without a host would silently mean somebody's repository on Docker Hub.
        let tagged = match name.parse::<Reference>() {
            Ok(reference) if name.starts_with(&format!("{}/", reference.registry())) => reference,
            _ => bail!(
                "--push takes HOST/PATH without a scheme or a tag, such as \
                 registry.example/belay-operator"
            ),
        };

        let auth = match (non_empty_variable(USERNAME), non_empty_variable(PASSWORD)) {
            (Some(username), Some(password)) => RegistryAuth::Basic(username, password),
            (None, None) => RegistryAuth::Anonymous,
            _ => bail!("set both {USERNAME} and {PASSWORD}, or neither"),
        };

        let client = Client::try_from(ClientConfig {
            protocol: if plain_http { ClientProtocol::Http } else { ClientProtocol::Https },
            // Not every registry takes chunks.
            use_monolithic_push: true,
            connect_timeout: Some(Duration::from_secs(30)),
            read_timeout: Some(Duration::from_mins(5)),
            ..ClientConfig::default()
        })?;
        Ok(Self { tagged, auth, client, plain_http })
    }

    /// `HOST/PATH`, for the chart.
    pub fn repository(&self) -> String {
        format!("{}/{}", self.tagged.registry(), self.tagged.repository())
    }

    /// The repository without its last part. The charts go there, beside the image.
    pub(super) fn folder(&self) -> String {
        let repository = self.repository();
        repository.rsplit_once('/').map(|(folder, _)| folder).unwrap_or_default().to_owned()
    }

    /// Fails if a chart would replace the image.
    pub fn check_room_for_charts(&self) -> Result<()> {
        for name in chart::NAMES {
            ensure!(
                self.repository() != format!("{}/{name}", self.folder()),
                "the chart {name} would replace the image: give --push another name, such as \
                 {}/belay-operator",
                self.folder()
            );
        }
        Ok(())
    }

    /// Uploads the image, and returns its name with the digest.
    pub async fn push(&self, image: &Image) -> Result<String> {
        self.push_as(&self.tagged, &image.blobs, &image.manifests, &image.index).await
    }

    /// Uploads a packed chart, and returns its name with the digest.
    pub(super) async fn push_chart(&self, name: &str, packed: &[u8]) -> Result<String> {
        let tagged = format!("{}/{name}:{VERSION}", self.folder()).parse()?;
        let [config, layer] = chart::blobs(name, packed)?;
        let manifest = image::manifest(&config, &layer);
        self.push_as(&tagged, &[config, layer], &[], &manifest).await
    }

    /// Uploads `top` with the tag, after the `blobs` and `manifests` that it refers to.
    async fn push_as(
        &self,
        tagged: &Reference,
        blobs: &[Blob],
        manifests: &[Blob],
        top: &Blob,
    ) -> Result<String> {
        let failed = |error| anyhow!("push {tagged}: {}", explain(error));
        // The tag comes last, so it never names something incomplete.
        self.upload_parts(tagged, blobs, manifests).await.map_err(failed)?;
        self.push_manifest(tagged, top).await.map_err(failed)?;
        Ok(format!("{tagged}@{}", top.digest))
    }

    async fn upload_parts(
        &self,
        tagged: &Reference,
        blobs: &[Blob],
        manifests: &[Blob],
    ) -> Result<(), OciDistributionError> {
        let Self { auth, client, .. } = self;
        client.auth(tagged, auth, RegistryOperation::Push).await?;
        for blob in blobs {
            match client.push_blob(tagged, blob.bytes.clone(), &blob.digest).await {
                // Some registries, such as crane's, do not say where they have put it.
                Err(OciDistributionError::RegistryNoLocationError)
                    if client.blob_exists(tagged, &blob.digest).await? => {}
                Err(error) => return Err(error),
                Ok(_) => {}
            }
        }

        for manifest in manifests {
            // With a registry that sends no location, oci-client 0.18 panics unless the URL ends in
            // the tag. So the digest is also given as the tag. Only the digest is sent.
            let by_digest = Reference::with_tag_and_digest(
                tagged.registry().to_owned(),
                tagged.repository().to_owned(),
                manifest.digest.clone(),
                manifest.digest.clone(),
            );
            self.push_manifest(&by_digest, manifest).await?;
        }
        Ok(())
    }

    async fn push_manifest(
        &self,
        name: &Reference,
        manifest: &Blob,
    ) -> Result<(), OciDistributionError> {
        let media_type = HeaderValue::from_static(manifest.media_type);
        self.client.push_manifest_raw(name, manifest.bytes.clone(), media_type).await?;
        Ok(())
    }
}

fn non_empty_variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// The cause and the next step, without the URL of an upload, which may be signed.
fn explain(error: OciDistributionError) -> String {
    let log_in = format!("set {USERNAME} and {PASSWORD} to an account that may push there");
    let check = "check the registry and the repository, then run the command again";
    match error {
        OciDistributionError::ServerError { code, message, .. } => {
            let next = if matches!(code, 401 | 403) { &log_in } else { check };
            format!("the registry answered {code} ({:.300}); {next}", message.trim())
        }
        OciDistributionError::AuthenticationFailure(message) => {
            format!("the registry refused the login ({:.300}); {log_in}", message.trim())
        }
        OciDistributionError::RequestError(error) => {
            let (cause, next) = if error.is_connect() {
                ("cannot connect", "check the address; a registry without TLS needs --plain-http")
            } else {
                ("the connection broke off", "run the command again")
            };
            format!("{cause} ({}); {next}", anyhow!(error.without_url()).root_cause())
        }
        // The body that could not be read may hold the token.
        OciDistributionError::RegistryTokenDecodeError(_) => {
            format!("the registry's token cannot be read; {check}")
        }
        other => format!("{other}; {check}"),
    }
}
