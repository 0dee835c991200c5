//! Verifies server certificates as Go does.
//!
//! Go accepts a server certificate that is itself in the CA file. rustls rejects the usual
//! self-signed certificate, because `openssl req -x509` marks it as a CA.

use std::{path::PathBuf, sync::Arc};

use rustls::{
    CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _},
    server::ParsedCertificate,
};
use tower::BoxError;

/// Accepts a server that presents one of the configured certificates, if the name and dates are
/// valid. Any other certificate is verified by `chains`.
#[derive(Debug)]
pub struct Trust {
    certificates: Vec<CertificateDer<'static>>,
    chains: Arc<dyn ServerCertVerifier>,
    /// The CA file. It is read on each handshake, because the kubelet replaces it when the CA
    /// rotates.
    file: Option<PathBuf>,
}

impl Trust {
    /// `chains` should include `certificates` among its roots.
    pub fn new(
        certificates: Vec<CertificateDer<'static>>,
        chains: Arc<dyn ServerCertVerifier>,
    ) -> Self {
        Self { certificates, chains, file: None }
    }

    /// Returns `None` if the configuration has no CA or skips verification.
    pub(crate) fn of(config: &kube::Config) -> Result<Option<Self>, BoxError> {
        let Some(ca) = config.root_cert.as_ref().filter(|_| !config.accept_invalid_certs) else {
            return Ok(None);
        };
        let trust = Self::only(ca.iter().cloned().map(CertificateDer::from).collect())?;
        Ok(Some(Self { file: config.root_cert_file.clone(), ..trust }))
    }

    fn only(certificates: Vec<CertificateDer<'static>>) -> Result<Self, BoxError> {
        let mut roots = RootCertStore::empty();
        certificates.iter().try_for_each(|one| roots.add(one.clone()))?;
        Ok(Self::new(certificates, WebPkiServerVerifier::builder(roots.into()).build()?))
    }

    fn reloaded(&self) -> Option<Self> {
        let certificates = CertificateDer::pem_file_iter(self.file.as_ref()?).ok()?;
        Self::only(certificates.collect::<Result<_, _>>().ok()?).ok()
    }
}

/// Checks everything but the issuer. webpki checks the dates before it raises either of the errors
/// that are ignored here.
fn verify_configured(
    certificate: &CertificateDer<'_>,
    name: &ServerName<'_>,
    now: UnixTime,
) -> Result<(), Error> {
    let certificate = ParsedCertificate::try_from(certificate)?;
    let nobody = RootCertStore::empty();
    match verify_server_cert_signed_by_trust_anchor(&certificate, &nobody, &[], now, &[]) {
        Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {}
        Err(Error::InvalidCertificate(CertificateError::Other(OtherError(cause))))
            if matches!(cause.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity)) => {}
        other => other?,
    }
    verify_server_name(&certificate, name)
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let reloaded = self.reloaded();
        let Self { certificates, chains, .. } = reloaded.as_ref().unwrap_or(self);
        if certificates.iter().any(|one| one == presented) {
            verify_configured(presented, name, now).map(|()| ServerCertVerified::assertion())
        } else {
            chains.verify_server_cert(presented, intermediates, name, ocsp, now)
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, time::Duration};

    use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, KeyPair, date_time_ymd};
    use rstest::rstest;

    use super::*;

    const NAME: &str = "api.example";

    /// Valid from 2020 to 2030.
    fn self_signed(is_ca: bool) -> Certificate {
        let mut params = CertificateParams::new([NAME.to_owned()]).unwrap();
        params.is_ca = if is_ca { IsCa::Ca(BasicConstraints::Unconstrained) } else { IsCa::NoCa };
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = date_time_ymd(2030, 1, 1);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap()
    }

    fn verdict(trust: &Trust, presented: &Certificate, name: &str, year: u64) -> String {
        let now = UnixTime::since_unix_epoch(Duration::from_hours((year - 1970) * 8766));
        let name = ServerName::try_from(name).unwrap();
        format!("{:?}", trust.verify_server_cert(presented.der(), &[], &name, &[], now))
    }

    #[rstest]
    #[case(NAME, 2025, "Ok(")]
    #[case("other.example", 2025, "NotValidForName")]
    #[case(NAME, 2019, "NotValidYet")]
    #[case(NAME, 2031, "Expired")]
    fn a_configured_certificate_is_trusted_for_its_name_and_dates(
        #[case] name: &str,
        #[case] year: u64,
        #[case] expected: &str,
        #[values(true, false)] is_ca: bool,
    ) {
        let (configured, stranger) = (self_signed(is_ca), self_signed(is_ca));
        let trust = Trust::only(vec![configured.der().clone()]).unwrap();
        let found = verdict(&trust, &configured, name, year);
        assert!(found.contains(expected), "{found}");
        assert!(verdict(&trust, &stranger, name, year).starts_with("Err("));
    }

    #[test]
    fn a_pod_follows_its_ca_file() {
        let (old, new) = (self_signed(true), self_signed(true));
        let file = tempfile::NamedTempFile::new().unwrap();
        let trust = Trust::only(vec![old.der().clone()]).unwrap();
        let trust = Trust { file: Some(file.path().to_owned()), ..trust };
        let trusted = || [&old, &new].map(|one| verdict(&trust, one, NAME, 2025).starts_with("Ok"));
        assert_eq!(trusted(), [true, false], "an empty file changes nothing");
        fs::write(&file, new.pem()).unwrap();
        assert_eq!(trusted(), [false, true]);
    }
}
