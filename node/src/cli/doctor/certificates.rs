//! Checks the validity periods of the configured certificates, and of the cluster and ACME ones in the data folder.

use std::path::Path;

use weft_base::state::DataFolder;
use weft_config::Config;

use super::{CheckStatus, Diagnosis, data_folder, or_ok};
use crate::app::certificates::{self, Validity};

pub(super) fn check(config: &Config, folder: &Path) -> Vec<Diagnosis> {
    let mut stored = data_folder::files(folder);
    stored.retain(|file| file.extension().is_some_and(|end| end == "pem"));
    let diagnose = |(name, validity): (String, Validity)| {
        let status = match validity {
            Validity::Valid { .. } => return (CheckStatus::Ok, format!("{name} {validity}")),
            Validity::Expiring { .. } => CheckStatus::Warning,
            Validity::Expired { .. } | Validity::NotYet => CheckStatus::Error,
        };
        (status, format!("{name} {validity}: {}", validity.remedy()))
    };
    or_ok(
        certificates::check(config, &DataFolder::at(folder), stored).into_iter().map(diagnose).collect(),
        "none are in use".into(),
    )
}
