//! Judges the validity periods of certificates, for the list of problems and for `weft doctor`.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use rustls::pki_types::CertificateDer;
use weft_admin::acme;
use weft_base::state::DataFolder;
use weft_config::{Config, pem};
use weft_serve::server::ServedCertificates;
use x509_parser::prelude::{FromDer as _, X509Certificate};
use x509_parser::time::ASN1Time;

const DAY: i64 = 86_400;

/// Where a certificate stands in its validity period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Validity {
    NotYet,
    Valid { days_left: i64 },
    Expiring { days_left: i64 },
    Expired { days_ago: i64 },
}

/// Judges the stored certificates: the configured ones, the ACME one in the data `folder`, and those in `more_files`. Skips
/// unreadable files, which loading the configuration reports. Blocks.
pub(crate) fn check(config: &Config, folder: &DataFolder, more_files: Vec<PathBuf>) -> Vec<(String, Validity)> {
    let files: BTreeSet<PathBuf> = pairs(config).into_iter().map(|[file, _]| file).chain(more_files).collect();
    let leaf_of =
        |file: &PathBuf| Some((file.display().to_string(), pem::certificates(file).ok()?.into_iter().next()?));
    let issued = config.acme.as_ref().and_then(|_| acme::stored_certificate(folder));
    judge(files.iter().filter_map(leaf_of), issued)
}

/// Judges the certificates that clients get. They differ from the stored ones while a renewal cannot be loaded or saved.
pub(super) fn check_served(config: &Config, served: &ServedCertificates) -> Vec<(String, Validity)> {
    let leaf_of = |files: [PathBuf; 2]| Some((files[0].display().to_string(), served.leaf(&files)?));
    let issued = config.acme.as_ref().and_then(|_| served.managed.leaf());
    judge(pairs(config).into_iter().filter_map(leaf_of), issued)
}

/// The certificate and key files that a configuration names.
pub(super) fn pairs(config: &Config) -> BTreeSet<[PathBuf; 2]> {
    config.declarations().filter_map(|declared| Some(declared.certificate?.files)).collect()
}

fn judge(
    from_files: impl Iterator<Item = (String, CertificateDer<'static>)>,
    issued: Option<CertificateDer<'static>>,
) -> Vec<(String, Validity)> {
    let leaves = from_files.chain(issued.map(|leaf| ("the ACME certificate".into(), leaf)));
    let now = ASN1Time::now().timestamp();
    let judged = leaves.filter_map(|(name, leaf)| {
        let period = X509Certificate::from_der(&leaf).ok()?.1.validity().clone();
        Some((name, Validity::of(now - period.not_before.timestamp(), period.not_after.timestamp() - now)))
    });
    judged.collect()
}

impl Validity {
    /// Takes a certificate's age and remaining lifetime, in seconds.
    fn of(age: i64, left: i64) -> Self {
        let days = left.abs() / DAY;
        if left <= 0 {
            Self::Expired { days_ago: days }
        } else if age < 0 {
            Self::NotYet
        } else if left < (14 * DAY).min((age + left) / 4) {
            // An automatically renewed certificate never reaches the last quarter of its lifetime.
            Self::Expiring { days_left: days }
        } else {
            Self::Valid { days_left: days }
        }
    }

    /// What to do about a certificate that is not [`Self::Valid`].
    pub(crate) const fn remedy(self) -> &'static str {
        if matches!(self, Self::NotYet) { "check this machine's clock" } else { "renew it" }
    }
}

/// Continues a sentence about the certificate.
impl fmt::Display for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::NotYet => f.write_str("is not valid yet"),
            Self::Valid { days_left } if days_left > 2 * 365 => {
                write!(f, "is valid for {} more years", days_left / 365)
            }
            Self::Valid { days_left } => write!(f, "is valid for {days_left} more days"),
            Self::Expiring { days_left } => write!(f, "expires in {days_left} days"),
            Self::Expired { days_ago } => write!(f, "expired {days_ago} days ago"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_lifetime_alone_is_ok() {
        for (age, left, validity) in [
            (60, 30, Validity::Valid { days_left: 30 }),
            (3, 3, Validity::Valid { days_left: 3 }),
            (80, 10, Validity::Expiring { days_left: 10 }),
            (91, -1, Validity::Expired { days_ago: 1 }),
            (-1, 91, Validity::NotYet),
        ] {
            assert_eq!(Validity::of(age * DAY, left * DAY), validity);
        }
    }
}
