//! Options for verifying a node's certificate in admin commands.

use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use rustls::RootCertStore;
use weft_config::{parse_fingerprint, pem};
use weft_serve::io::client::Trust;

#[derive(Debug, Default, PartialEq, Args)]
#[group(multiple = false)]
pub(super) struct TrustArgs {
    /// Trust this authority, or this self-signed certificate [env: WEFT_API_CA]
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Trust the certificate with this fingerprint [env: WEFT_API_FINGERPRINT]
    #[arg(long, value_name = "SHA256")]
    fingerprint: Option<String>,
}

impl TrustArgs {
    /// Returns the trust settings to try, in order. Empty if neither a flag nor a variable is set.
    pub(super) fn candidates(&self, variable: impl Fn(&str) -> Option<String>) -> Result<Vec<Trust>, String> {
        let variables =
            Self { ca: variable("WEFT_API_CA").map(PathBuf::from), fingerprint: variable("WEFT_API_FINGERPRINT") };
        match if *self == Self::default() { &variables } else { self } {
            Self { fingerprint: Some(text), .. } => {
                // openssl prints `sha256 Fingerprint=AB:CD:…`.
                let hash = text.trim().rsplit('=').next().and_then(parse_fingerprint);
                Ok(vec![Trust::Fingerprint(hash.ok_or("a fingerprint is the 64 hexadecimal digits of a SHA-256")?)])
            }
            Self { ca: Some(file), .. } => {
                let (certificates, mut roots) = (pem::certificates(file)?, RootCertStore::empty());
                // `openssl req -x509` marks its certificate as a CA, which rustls rejects as a server certificate.
                let itself = certificates.first().map(|certificate| Trust::only(certificate));
                roots.add_parsable_certificates(certificates);
                Ok([Trust::Roots(Arc::new(roots))].into_iter().chain(itself).collect())
            }
            _ => Ok(Vec::new()),
        }
    }
}
