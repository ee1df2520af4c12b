//! Certificates of a test.

use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

/// A certificate authority and the server certificate that it issued.
pub struct TestCertificates {
    pub authority_pem: String,
    config: Arc<ServerConfig>,
}

impl TestCertificates {
    /// Creates the certificates for a server called `name` (a DNS name or an address).
    pub fn for_name(name: &str) -> Self {
        Self::with_client_verifier(name, WebPkiClientVerifier::no_client_auth())
    }

    /// Like [`Self::for_name`], for a server that requires a certificate from the issuer of `client`.
    pub fn requiring_client(name: &str, client: &ClientCertificate) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add(client.issuer.clone()).unwrap();
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), crypto_provider());
        Self::with_client_verifier(name, verifier.build().unwrap())
    }

    fn with_client_verifier(name: &str, verifier: Arc<dyn ClientCertVerifier>) -> Self {
        let authority = generate_authority();
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new([name.to_owned()])
            .unwrap()
            .signed_by(&key, &authority)
            .unwrap();

        let config = ServerConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(verifier)
            .with_single_cert(
                vec![certificate.der().clone()],
                PrivateKeyDer::Pkcs8(key.serialize_der().into()),
            )
            .unwrap();

        Self {
            authority_pem: authority.pem(),
            config: Arc::new(config),
        }
    }

    pub fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(Arc::clone(&self.config))
    }
}

/// A client certificate from an authority of its own.
pub struct ClientCertificate {
    pub pem: String,
    pub key_pem: String,
    issuer: CertificateDer<'static>,
}

impl ClientCertificate {
    pub fn generate() -> Self {
        let authority = generate_authority();
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(["someone".to_owned()])
            .unwrap()
            .signed_by(&key, &authority)
            .unwrap();
        Self {
            pem: certificate.pem(),
            key_pem: key.serialize_pem(),
            issuer: authority.der().clone(),
        }
    }
}

fn generate_authority() -> CertifiedIssuer<'static, KeyPair> {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap()
}

#[allow(
    deprecated,
    reason = "the plugin is built with ring, and another provider would be a second build"
)]
fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
