//! Reads certificates and keys from PEM files in any common text encoding. Errors name the file.

use std::io::ErrorKind;
use std::path::Path;

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use weft_base::unreadable;

use super::encoding;

/// The certificates of a file; at least one.
pub fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    match CertificateDer::pem_slice_iter(read(file)?.as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(chain) if chain.is_empty() => {
            Err(format!("{}: no certificate found; expected PEM, with a line `BEGIN CERTIFICATE`", file.display()))
        }
        chain => chain.map_err(|error| format!("{}: {error}", file.display())),
    }
}

/// The root certificates of a file.
pub fn roots(file: &Path) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    match roots.add_parsable_certificates(certificates(file)?) {
        (0, _) => Err(format!("{}: its certificates are damaged", file.display())),
        _ => Ok(roots),
    }
}

/// The first private key of a file.
pub fn private_key(file: &Path) -> Result<PrivateKeyDer<'static>, String> {
    let key = PrivateKeyDer::from_pem_slice(read(file)?.as_bytes());
    key.map_err(|_| format!("{}: no private key found; expected PEM, without a passphrase", file.display()))
}

fn read(file: &Path) -> Result<String, String> {
    encoding::read(file).map(|saved| saved.text).map_err(|error| match error.kind() {
        ErrorKind::PermissionDenied => unreadable::explain("read", file, &error),
        _ => format!("{}: {error}", file.display()),
    })
}
