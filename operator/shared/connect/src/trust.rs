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

use crate::error_chain;

/// Accepts a server that presents one of the configured certificates, if the name and dates are
/// valid. Any other certificate must have a valid chain to a root.
#[derive(Debug)]
pub struct CertificateVerifier {
    certificates: Vec<CertificateDer<'static>>,
    chain_verifier: Arc<dyn ServerCertVerifier>,
    /// Verifies the chains that `chain_verifier` rejects.
    system: Option<Arc<dyn ServerCertVerifier>>,
    /// The CA file. It is read on each handshake, because the kubelet replaces it when the CA
    /// rotates.
    file: Option<PathBuf>,
}

impl CertificateVerifier {
    /// Trusts `certificates`, and whatever the system's verifier trusts. That verifier is asked
    /// last, because Apple's refuses a certificate that lasts for more than 825 days, even from an
    /// authority that the user has named.
    pub fn beside_system(
        certificates: Vec<CertificateDer<'static>>,
        system: Arc<dyn ServerCertVerifier>,
    ) -> Self {
        match Self::from_certificates(certificates.clone()) {
            Ok(own) => Self { system: Some(system), ..own },
            // There are no certificates, or one of them cannot be a root.
            Err(_) => Self { certificates, chain_verifier: system, system: None, file: None },
        }
    }

    /// Trusts the configuration's CA. Returns `None` if it has none, or skips verification.
    pub(crate) fn from_config(config: &kube::Config) -> Result<Option<Self>, BoxError> {
        if config.accept_invalid_certs {
            return Ok(None);
        }
        let Some(roots) = &config.root_cert else { return Ok(None) };

        let certificates = roots.iter().cloned().map(CertificateDer::from).collect();
        let verifier = Self::from_certificates(certificates)?;
        Ok(Some(Self { file: config.root_cert_file.clone(), ..verifier }))
    }

    /// Trusts these certificates, and no other roots.
    fn from_certificates(certificates: Vec<CertificateDer<'static>>) -> Result<Self, BoxError> {
        let mut roots = RootCertStore::empty();
        for certificate in &certificates {
            roots.add(certificate.clone())?;
        }

        let chain_verifier = WebPkiServerVerifier::builder(roots.into()).build()?;
        Ok(Self { certificates, chain_verifier, system: None, file: None })
    }

    /// Reads the CA file again. Returns `None` if there is none, or if it is unusable right now.
    fn reload(&self) -> Option<Self> {
        let sections = CertificateDer::pem_file_iter(self.file.as_ref()?).ok()?;
        let certificates = sections.collect::<Result<_, _>>().ok()?;
        Self::from_certificates(certificates).ok()
    }
}

/// Whether a connection has failed because no trusted authority has signed the server's
/// certificate. An I/O error hides the type of the TLS error in it, so only the text can tell.
pub fn is_unknown_authority(error: &dyn std::error::Error) -> bool {
    // The others are for an authority of the same name, a self-signed certificate, and macOS.
    const SIGNS: [&str; 4] = ["UnknownIssuer", "BadSignature", "CaUsedAsEndEntity", "not trusted"];

    let text = error_chain(error);
    SIGNS.iter().any(|sign| text.contains(sign))
}

/// Checks everything but the issuer. webpki checks the dates before it raises either of the errors
/// that are ignored here.
fn verify_name_and_dates(
    certificate: &CertificateDer<'_>,
    name: &ServerName<'_>,
    now: UnixTime,
) -> Result<(), Error> {
    let certificate = ParsedCertificate::try_from(certificate)?;
    let no_roots = RootCertStore::empty();
    match verify_server_cert_signed_by_trust_anchor(&certificate, &no_roots, &[], now, &[]) {
        Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {}
        Err(Error::InvalidCertificate(CertificateError::Other(OtherError(cause))))
            if matches!(cause.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity)) => {}
        other => other?,
    }

    verify_server_name(&certificate, name)
}

impl ServerCertVerifier for CertificateVerifier {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let reloaded = self.reload();
        let Self { certificates, chain_verifier, .. } = reloaded.as_ref().unwrap_or(self);

        if certificates.iter().any(|certificate| certificate == presented) {
            return verify_name_and_dates(presented, name, now)
                .map(|()| ServerCertVerified::assertion());
        }

        let result = chain_verifier.verify_server_cert(presented, intermediates, name, ocsp, now);
        match &self.system {
            Some(system) if result.is_err() => {
                system.verify_server_cert(presented, intermediates, name, ocsp, now)
            }
            _ => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain_verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain_verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chain_verifier.supported_verify_schemes()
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

    fn verdict(
        trust: &CertificateVerifier,
        presented: &Certificate,
        name: &str,
        year: u64,
    ) -> String {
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
        let configured = self_signed(is_ca);
        let stranger = self_signed(is_ca);
        let trust = CertificateVerifier::from_certificates(vec![configured.der().clone()]).unwrap();

        let result = verdict(&trust, &configured, name, year);
        assert!(result.contains(expected), "{result}");
        assert!(verdict(&trust, &stranger, name, year).starts_with("Err("));
    }

    #[test]
    fn a_named_authority_is_trusted_even_if_the_system_refuses_its_certificates() {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(rcgen::DnType::CommonName, "authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let authority = params.self_signed(&key).unwrap();
        let issuer = rcgen::Issuer::new(params, key);
        let server = CertificateParams::new([NAME.to_owned()]).unwrap();
        let issued = server.signed_by(&KeyPair::generate().unwrap(), &issuer).unwrap();
        let public = self_signed(false);
        let system = CertificateVerifier::from_certificates(vec![public.der().clone()]).unwrap();

        let trust =
            CertificateVerifier::beside_system(vec![authority.der().clone()], Arc::new(system));

        let trusted = [&issued, &public, &self_signed(false)]
            .map(|certificate| verdict(&trust, certificate, NAME, 2025).starts_with("Ok"));
        assert_eq!(trusted, [true, true, false]);
    }

    #[test]
    fn rotated_ca_file_replaces_the_trusted_certificates() {
        let old = self_signed(true);
        let new = self_signed(true);
        let file = tempfile::NamedTempFile::new().unwrap();
        let trust = CertificateVerifier::from_certificates(vec![old.der().clone()]).unwrap();
        let trust = CertificateVerifier { file: Some(file.path().to_owned()), ..trust };
        let trusted = || {
            [&old, &new]
                .map(|certificate| verdict(&trust, certificate, NAME, 2025).starts_with("Ok"))
        };

        assert_eq!(trusted(), [true, false], "an empty file changes nothing");
        fs::write(&file, new.pem()).unwrap();
        assert_eq!(trusted(), [false, true]);
    }
}
