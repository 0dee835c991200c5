//! A registry whose certificate comes from a private authority, or is self-signed.

use std::sync::Arc;

use belay_registry::{Image, Registry, RegistrySettings};
use belay_testkit::scripted::Scripted;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio_rustls::TlsAcceptor;

use crate::fake::{DIGEST, found, settings, word};

#[rstest::rstest]
#[tokio::test]
async fn a_private_authority_is_trusted_where_it_is_handed_in(
    #[values(false, true)] is_self_signed: bool,
) {
    let ca_key = KeyPair::generate().unwrap();
    let mut ca = CertificateParams::new(vec!["registry.test".to_owned()]).unwrap();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = ca.self_signed(&ca_key).unwrap();
    let (leaf, key) = if is_self_signed {
        (authority.clone(), ca_key)
    } else {
        let key = KeyPair::generate().unwrap();
        let leaf = CertificateParams::new(vec!["registry.test".to_owned()]).unwrap();
        (leaf.signed_by(&key, &Issuer::new(ca, ca_key)).unwrap(), key)
    };
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![leaf.der().clone()], key)
        .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let server = Scripted::start(Some(acceptor), |_| Ok(found())).await.unwrap();
    let port = server.address.port();
    let image = Image::parse(&format!("registry.test:{port}/acme/web:v1")).unwrap();
    let named = [format!("registry.test:{port}")];
    let settings = settings(&named.each_ref().map(String::as_str));
    let client = Registry::new(settings.clone()).unwrap();
    assert_eq!(word(&client.head(&image, None).await), "transport");
    assert_eq!(server.seen().len(), 0, "nothing is sent to whom is not trusted");
    let ca = vec![authority.der().clone()];
    let client = Registry::new(RegistrySettings { ca, ..settings }).unwrap();
    assert_eq!(word(&client.head(&image, None).await), format!("found {DIGEST}"));
}
