//! Presents a client certificate that rustls cannot parse.
//!
//! MicroK8s and a plain `openssl x509 -req` issue certificates of X.509 version 1, which kubectl
//! and the API server accept. rustls parses the client's own certificate only to compare it with
//! the key, and knows only version 3.

use std::{fs, sync::Arc};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use kube::{
    Config,
    client::{ConfigExt as _, RustlsTlsError},
};
use rustls::{
    ClientConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
    sign::{CertifiedKey, SingleCertAndKey},
};
use secrecy::{ExposeSecret as _, SecretString};
use tower::BoxError;

/// Builds kube's TLS setup, and leaves it to the server to judge the client's certificate.
pub(crate) fn tls_config(config: &Config) -> Result<ClientConfig, BoxError> {
    match config.rustls_client_config() {
        Err(kube::Error::RustlsTls(RustlsTlsError::InvalidPrivateKey(
            rustls::Error::InvalidCertificate(_),
        ))) => with_unparsed_certificate(config.clone()),
        result => Ok(result?),
    }
}

fn with_unparsed_certificate(mut config: Config) -> Result<ClientConfig, BoxError> {
    let login = std::mem::take(&mut config.auth_info);
    let key_data = login.client_key_data.as_ref().map(SecretString::expose_secret);
    let key = read_pem(key_data, login.client_key.as_deref())?;
    let chain =
        read_pem(login.client_certificate_data.as_deref(), login.client_certificate.as_deref())?;

    let mut tls = config.rustls_client_config()?;
    let chain = CertificateDer::pem_slice_iter(&chain).collect::<Result<_, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(&key)?;
    let key = tls.crypto_provider().key_provider.load_private_key(key)?;
    tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key)));
    Ok(tls)
}

/// Reads a setting that a kubeconfig has either as base64 or as a file.
fn read_pem(data: Option<&str>, file: Option<&str>) -> Result<Vec<u8>, BoxError> {
    match data {
        Some(data) => Ok(BASE64_STANDARD.decode(data)?),
        None => Ok(fs::read(file.unwrap_or_default())?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The DER of the field that says "version 3".
    const VERSION_3: [u8; 5] = [0xa0, 3, 2, 1, 2];

    #[test]
    fn a_certificate_of_version_1_is_presented_as_it_is() {
        let issued = rcgen::generate_simple_self_signed(["ann".to_owned()]).unwrap();
        let mut der = issued.cert.der().to_vec();
        let field = der.windows(VERSION_3.len()).position(|bytes| bytes == VERSION_3).unwrap();
        der[field + VERSION_3.len() - 1] = 0;
        let body = BASE64_STANDARD.encode(&der);
        let pem = format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n");
        let key_file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&key_file, issued.signing_key.serialize_pem()).unwrap();

        let mut config = Config::new("https://api.example".parse().unwrap());
        config.root_cert = Some(vec![issued.cert.der().to_vec()]);
        config.auth_info.client_certificate_data = Some(BASE64_STANDARD.encode(pem));
        config.auth_info.client_key = Some(key_file.path().display().to_string());
        config.rustls_client_config().unwrap_err();

        let resolver = tls_config(&config).unwrap().client_auth_cert_resolver;
        assert_eq!(resolver.resolve(&[], &[]).unwrap().cert, [CertificateDer::from(der)]);
    }
}
