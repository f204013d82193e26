//! The account, the certificate and recent failures in the data folder.

use weft_base::state::files::{ACME_ACCOUNT, ACME_CERTIFICATE, ACME_FAILURES};
use weft_base::state::{DataFolder, StateFile};

use super::account::StoredAccount;
use super::certificate::IssuedCertificate;
use super::rate_limit::OrderHistory;

/// A damaged file is only a problem, because anything lost can be ordered again.
pub(super) struct AcmeStore {
    pub(super) account: StateFile<StoredAccount>,
    pub(super) certificate: StateFile<IssuedCertificate>,
    pub(super) failures: StateFile<OrderHistory>,
}

impl AcmeStore {
    pub(super) fn in_folder(folder: &DataFolder) -> Self {
        Self {
            account: StateFile::new(folder, ACME_ACCOUNT),
            certificate: StateFile::new(folder, ACME_CERTIFICATE),
            failures: StateFile::new(folder, ACME_FAILURES),
        }
    }
}
