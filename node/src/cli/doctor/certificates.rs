//! Checks the validity periods of the configured certificates, and of the cluster and ACME ones in the data folder.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use weft_admin::acme;
use weft_config::{Config, pem};
use x509_parser::prelude::{FromDer as _, X509Certificate};
use x509_parser::time::ASN1Time;

use super::{CheckStatus, Diagnosis, data_folder, or_ok};

/// Skips unreadable files, which the configuration check reports.
pub(super) fn check(config: &Config, folder: &Path) -> Vec<Diagnosis> {
    let configured = config.declarations().filter_map(|declared| Some(declared.certificate?.files[0].clone()));
    let stored = data_folder::files(folder).into_iter().filter(|file| file.extension().is_some_and(|end| end == "pem"));
    let files: BTreeSet<PathBuf> = configured.chain(stored).collect();
    let leaf_of =
        |file: &PathBuf| Some((file.display().to_string(), pem::certificates(file).ok()?.into_iter().next()?));
    let issued = config.acme.as_ref().and_then(|_| acme::stored_certificate(folder));
    let leaves = files.iter().filter_map(leaf_of).chain(issued.map(|leaf| ("the ACME certificate".into(), leaf)));
    let found = leaves.filter_map(|(name, leaf)| {
        let validity = X509Certificate::from_der(&leaf).ok()?.1.validity().clone();
        let [from, until, now] =
            [validity.not_before, validity.not_after, ASN1Time::now()].map(|time| time.timestamp());
        let (status, words) = judge(now - from, until - now);
        Some((status, format!("{name} {words}")))
    });
    or_ok(found.collect(), "none are in use".into())
}

/// Rates a certificate by its age and remaining lifetime, both in seconds.
fn judge(age: i64, left: i64) -> Diagnosis {
    let days = left.abs() / DAY;
    if left <= 0 {
        (CheckStatus::Error, format!("expired {days} days ago: renew it"))
    } else if age < 0 {
        (CheckStatus::Error, "is not valid yet: check this machine's clock".into())
    } else if left < (14 * DAY).min((age + left) / 4) {
        // An automatically renewed certificate never reaches the last quarter of its lifetime.
        (CheckStatus::Warning, format!("expires in {days} days: renew it"))
    } else if days > 2 * 365 {
        (CheckStatus::Ok, format!("is valid for {} more years", days / 365))
    } else {
        (CheckStatus::Ok, format!("is valid for {days} more days"))
    }
}

const DAY: i64 = 86_400;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_lifetime_alone_is_ok() {
        use CheckStatus::*;
        for (age, left, status) in [(60, 30, Ok), (3, 3, Ok), (80, 10, Warning), (91, -1, Error), (-1, 91, Error)] {
            assert_eq!(judge(age * DAY, left * DAY).0, status, "{age} {left}");
        }
    }
}
