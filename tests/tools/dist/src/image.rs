//! The operator's OCI image: an index, and for each architecture a manifest with one layer.

use std::io::Read as _;

use anyhow::{Context as _, Result};
use data_encoding::BASE64;
use flate2::read::GzDecoder;
use oci_client::{
    annotations::{
        ORG_OPENCONTAINERS_IMAGE_REF_NAME, ORG_OPENCONTAINERS_IMAGE_SOURCE,
        ORG_OPENCONTAINERS_IMAGE_VERSION,
    },
    manifest::{
        IMAGE_CONFIG_MEDIA_TYPE, IMAGE_LAYER_GZIP_MEDIA_TYPE, OCI_IMAGE_INDEX_MEDIA_TYPE,
        OCI_IMAGE_MEDIA_TYPE,
    },
};
use serde_json::{Value, json};

use super::{Archive, Files, Platform, VERSION, sha256};

pub(super) const PROGRAM: &str = "belay-operator";

/// The user is a number, so that the kubelet can check `runAsNonRoot`. The chart names no user.
const USER: u32 = 65532;

/// PEM has lines of 64 characters, which encode this many bytes.
const PEM_LINE_BYTES: usize = 48;

/// An image, in the order in which a registry accepts its parts.
#[derive(Debug)]
pub struct Image {
    /// Layers and configurations.
    pub(super) blobs: Vec<Blob>,
    pub(super) manifests: Vec<Blob>,
    pub(super) index: Blob,
    /// The platform of each manifest.
    pub platforms: Vec<Platform>,
}

/// Content that is addressed by its digest.
#[derive(Debug)]
pub(super) struct Blob {
    pub(super) media_type: &'static str,
    pub(super) digest: String,
    pub(super) bytes: Vec<u8>,
}

impl Blob {
    pub(super) fn new(media_type: &'static str, bytes: impl Into<Vec<u8>>) -> Self {
        let bytes = bytes.into();
        Self { media_type, digest: format!("sha256:{}", sha256(&bytes)), bytes }
    }

    pub(super) fn descriptor(&self) -> Value {
        json!({ "mediaType": self.media_type, "digest": self.digest, "size": self.bytes.len() })
    }
}

impl Image {
    /// The image of the operator's archives among `files`, if there are any.
    pub fn of(files: &Files, url: Option<&str>) -> Result<Option<Self>> {
        let mut labels = json!({ ORG_OPENCONTAINERS_IMAGE_VERSION: VERSION });
        if let Some(url) = url {
            labels[ORG_OPENCONTAINERS_IMAGE_SOURCE] = url.into();
        }

        let mut blobs = Vec::new();
        let mut manifests = Vec::new();
        let mut entries = Vec::new();
        let mut platforms = Vec::new();
        for platform in Platform::ALL {
            let name = platform.archive(PROGRAM);
            let Some(layer) = files.get(&name).map(Vec::as_slice) else { continue };

            let config =
                image_config(platform, layer, &labels).with_context(|| format!("unpack {name}"))?;
            let layer = Blob::new(IMAGE_LAYER_GZIP_MEDIA_TYPE, layer);
            let manifest = manifest(&config, &layer);

            let mut entry = manifest.descriptor();
            entry["platform"] = json!({ "architecture": platform.arch, "os": platform.os });
            entries.push(entry);
            blobs.extend([layer, config]);
            manifests.push(manifest);
            platforms.push(platform);
        }

        if entries.is_empty() {
            return Ok(None);
        }
        Ok(Some(Self { blobs, manifests, index: index(&entries), platforms }))
    }

    /// A tar that containerd, Docker and Podman load as `repository` with the version's tag.
    ///
    /// Docker's older format holds one platform: `preferred` if the image has it.
    pub fn archive(&self, repository: &str, preferred: Platform) -> Result<Vec<u8>> {
        let name = format!("{repository}:{VERSION}");
        let position = self.platforms.iter().position(|platform| platform.arch == preferred.arch);
        let manifest =
            self.manifests.get(position.unwrap_or(0)).context("the image has no manifest")?;
        let manifest: Value = serde_json::from_slice(&manifest.bytes)?;

        let path = |part: &Value| part["digest"].as_str().map(blob_path);
        let for_docker = json!([{
            "Config": path(&manifest["config"]),
            "RepoTags": [name],
            "Layers": [path(&manifest["layers"][0])],
        }]);

        let mut archive = Archive::default();
        archive.file("manifest.json", for_docker.to_string());
        let annotations =
            json!({ ORG_OPENCONTAINERS_IMAGE_REF_NAME: VERSION, "io.containerd.image.name": name });
        for (path, bytes) in self.layout_with(annotations) {
            archive.file(path, bytes);
        }
        archive.tar()
    }

    /// The files of its OCI image layout.
    pub(super) fn layout(&self) -> Files {
        self.layout_with(json!({ ORG_OPENCONTAINERS_IMAGE_REF_NAME: VERSION }))
    }

    fn layout_with(&self, annotations: Value) -> Files {
        let mut tagged = self.index.descriptor();
        tagged["annotations"] = annotations;

        let mut files = Files::from([
            ("oci-layout".to_owned(), br#"{"imageLayoutVersion":"1.0.0"}"#.to_vec()),
            ("index.json".to_owned(), index(&[tagged]).bytes),
        ]);
        for blob in self.blobs.iter().chain(&self.manifests).chain([&self.index]) {
            files.insert(blob_path(&blob.digest), blob.bytes.clone());
        }
        files
    }
}

/// Builds the configuration of an image with one layer. It fails if the layer is not gzip.
fn image_config(platform: Platform, layer: &[u8], labels: &Value) -> Result<Blob> {
    let mut tar = Vec::new();
    GzDecoder::new(layer).read_to_end(&mut tar)?;

    let config = json!({
        "architecture": platform.arch,
        "os": platform.os,
        "config": {
            "User": format!("{USER}:{USER}"),
            "Env": ["PATH=/usr/local/bin"],
            "Entrypoint": [PROGRAM],
            "Cmd": ["run"],
            "Labels": labels,
        },
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{}", sha256(&tar))] },
    });
    Ok(Blob::new(IMAGE_CONFIG_MEDIA_TYPE, config.to_string()))
}

fn blob_path(digest: &str) -> String {
    format!("blobs/{}", digest.replace(':', "/"))
}

/// The manifest of an image or a chart with one layer.
pub(super) fn manifest(config: &Blob, layer: &Blob) -> Blob {
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": OCI_IMAGE_MEDIA_TYPE,
        "config": config.descriptor(),
        "layers": [layer.descriptor()],
    });
    Blob::new(OCI_IMAGE_MEDIA_TYPE, manifest.to_string())
}

fn index(manifests: &[Value]) -> Blob {
    let media_type = OCI_IMAGE_INDEX_MEDIA_TYPE;
    let index = json!({ "schemaVersion": 2, "mediaType": media_type, "manifests": manifests });
    Blob::new(media_type, index.to_string())
}

/// Adds what a base image would bring. It takes Mozilla's CA roots, because those of the build
/// machine may include private ones.
pub(super) fn add_system_files(layer: &mut Archive) {
    let mut roots = String::new();
    for certificate in webpki_root_certs::TLS_SERVER_ROOT_CERTS {
        roots.push_str("-----BEGIN CERTIFICATE-----\n");
        roots.extend(certificate.chunks(PEM_LINE_BYTES).map(|line| BASE64.encode(line) + "\n"));
        roots.push_str("-----END CERTIFICATE-----\n");
    }

    layer.file("etc/ssl/certs/ca-certificates.crt", roots);
    layer.file("etc/nsswitch.conf", "hosts: files dns\n");
    layer.file("etc/passwd", format!("nonroot:x:{USER}:{USER}::/:/sbin/nologin\n"));
    layer.file("etc/group", format!("nonroot:x:{USER}:\n"));
}
