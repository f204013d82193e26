//! The account, the certificate and recent failures in the data folder, readable only by the node's user.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::warn;
use weft_base::sys;
use weft_cluster::task::spawn_blocking;

pub(super) const ACCOUNT: &str = "acme-account.json";

pub(super) const FAILURES: &str = "acme-failures.json";

/// The chain and key share a file, so a crash cannot leave them mismatched.
pub(super) const CERTIFICATE: &str = "acme-certificate.json";

/// Errors are only logged, because anything lost can be ordered again.
pub(super) struct AcmeStore {
    folder: PathBuf,
}

impl AcmeStore {
    pub(super) fn in_folder(folder: &Path) -> Self {
        Self { folder: folder.to_owned() }
    }

    pub(super) fn read<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let file = self.folder.join(name);
        // The parser's own message might quote a key.
        let parse = |bytes: Vec<u8>| serde_json::from_slice(&bytes).map_err(|_| io::Error::other("it is damaged"));
        match fs::read(&file).and_then(parse) {
            Ok(value) => return Some(value),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => warn!("cannot read {}: {error}; it will be replaced", file.display()),
        }
        None
    }

    pub(super) async fn write(&self, name: &'static str, value: &impl Serialize) {
        let (folder, bytes) = (self.folder.clone(), serde_json::to_vec_pretty(value));
        let written = spawn_blocking(move || replace(&folder, name, &bytes?)).await;
        if let Err(error) = written.unwrap_or_else(|error| Err(error.into())) {
            warn!(
                "cannot save {name} in {}: {error}; make the data folder writable, or each start orders again until \
                 the authority refuses",
                self.folder.display()
            );
        }
    }
}

fn replace(folder: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let new = folder.join(format!("{name}.new"));
    let mut file = sys::fs::private_file().create(true).truncate(true).open(&new)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    sys::fs::replace_file(&new, &folder.join(name))
}
