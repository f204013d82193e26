//! Parses `recordUploadPath`.

use std::fmt;
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use url::Url;

/// The second storage of a path's recordings. Data folders store it as JSON.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum UploadTarget {
    /// A folder that exists.
    Folder(PathBuf),
    /// A bucket of an S3-compatible service.
    Bucket(BucketLocation),
}

/// `s3://BUCKET/PREFIX?endpoint=&region=&profile=&checksum=`. The parameters override the environment.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BucketLocation {
    /// The bucket's name.
    pub bucket: String,
    /// The start of all keys, without slashes at its ends.
    pub prefix: String,
    /// The URL of the service.
    pub endpoint: Option<String>,
    /// The bucket's region.
    pub region: Option<String>,
    /// The section of the credential files.
    pub profile: Option<String>,
    /// Whether uploads carry a SHA-256 checksum; `None` leaves it to the service.
    pub has_checksum: Option<bool>,
}

const NO_SECRETS: &str = "it must not contain credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";

impl UploadTarget {
    /// Returns `None` for an empty text. An error does not repeat the text.
    pub(crate) fn parse(text: &str) -> Result<Option<Self>, &'static str> {
        if text.contains("%path") {
            return Err("it takes no variables: the path and the date are appended");
        }
        if !text.contains("://") {
            return Ok((!text.is_empty()).then(|| Self::Folder(text.into())));
        }
        let url = Url::parse(text).ok().filter(|url| url.scheme() == "s3");
        let url = url.ok_or("expected `s3://BUCKET/PREFIX` or a folder")?;
        if has_credentials(&url) {
            return Err(NO_SECRETS);
        }
        if url.port().is_some() {
            return Err("the bucket comes first, and the server is `?endpoint=https://HOST:PORT`");
        }
        let bucket = url.host_str().ok_or("it names no bucket")?.to_owned();
        let prefix = percent_decode_str(url.path().trim_matches('/')).decode_utf8_lossy().into_owned();
        let mut location = BucketLocation { bucket, prefix, ..BucketLocation::default() };
        for (name, value) in url.query_pairs() {
            let parameter = match &*name {
                "endpoint" => check_endpoint(&value).map(|()| &mut location.endpoint)?,
                "region" => &mut location.region,
                "profile" => &mut location.profile,
                "checksum" if matches!(&*value, "sha256" | "none") => {
                    location.has_checksum = Some(value == "sha256");
                    continue;
                }
                "checksum" => return Err("`checksum` must be `sha256` or `none`"),
                _ => return Err("its only parameters are `endpoint`, `region`, `profile` and `checksum`"),
            };
            *parameter = Some(value.into_owned());
        }
        Ok(Some(Self::Bucket(location)))
    }

    /// Names the place itself, without the settings for reaching it. Data folders store this name.
    pub fn identity(&self) -> String {
        match self {
            Self::Bucket(BucketLocation { endpoint: Some(endpoint), .. }) => format!("{self}?endpoint={endpoint}"),
            _ => self.to_string(),
        }
    }

    /// Whether a user means this storage by `location`.
    pub fn is_called(&self, location: &str) -> bool {
        [self.identity(), self.to_string()]
            .iter()
            .any(|name| name.trim_end_matches('/') == location.trim_end_matches('/'))
    }

    /// The folder of `outer` that is this storage's root. It is empty if both are the same place.
    pub fn folder_in(&self, outer: &Self) -> Option<String> {
        let below = match (self, outer) {
            (Self::Folder(inner), Self::Folder(outer)) => inner.strip_prefix(outer),
            (Self::Bucket(inner), Self::Bucket(outer))
                if inner.endpoint == outer.endpoint && inner.bucket == outer.bucket =>
            {
                Path::new(&inner.prefix).strip_prefix(&outer.prefix)
            }
            _ => return None,
        };
        let names: Vec<_> = below.ok()?.iter().map(|name| name.to_string_lossy()).collect();
        Some(names.join("/"))
    }

    /// The storage whose root is a folder of this one.
    #[must_use]
    pub fn join(&self, folder: &str) -> Self {
        match self {
            Self::Folder(root) => Self::Folder(root.join(folder)),
            Self::Bucket(root) => {
                let prefix = format!("{}/{folder}", root.prefix).trim_matches('/').to_owned();
                Self::Bucket(BucketLocation { prefix, ..root.clone() })
            }
        }
    }
}

impl fmt::Display for UploadTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(folder) => folder.display().fmt(f),
            Self::Bucket(BucketLocation { bucket, prefix, .. }) => write!(f, "s3://{bucket}/{prefix}"),
        }
    }
}

fn check_endpoint(text: &str) -> Result<(), &'static str> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    if has_credentials(&url.ok_or("`endpoint` must be an HTTP or HTTPS URL")?) { Err(NO_SECRETS) } else { Ok(()) }
}

fn has_credentials(url: &Url) -> bool {
    !url.username().is_empty() || url.password().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_and_folders_parse() {
        assert_eq!(UploadTarget::parse(""), Ok(None));
        assert_eq!(UploadTarget::parse(r"D:\video"), Ok(Some(UploadTarget::Folder(r"D:\video".into()))));
        let expected = BucketLocation {
            bucket: "video".into(),
            prefix: "site 1/a".into(),
            endpoint: Some("http://nas:9000".into()),
            region: Some("eu".into()),
            profile: None,
            has_checksum: Some(true),
        };
        let parsed = UploadTarget::parse("S3://video/site 1/a/?endpoint=http://nas:9000&region=eu&checksum=sha256");
        assert_eq!(parsed, Ok(Some(UploadTarget::Bucket(expected))));
    }

    #[test]
    fn nested_storages_are_recognized() {
        let parse = |text| UploadTarget::parse(text).unwrap().unwrap();
        for outer in ["s3://video", "s3://video/all?region=eu", "/nas/"].map(parse) {
            assert_eq!(outer.join("a/b").folder_in(&outer).as_deref(), Some("a/b"));
            assert_eq!(outer.join("ab").folder_in(&outer.join("a")), None);
        }
        assert_eq!(parse("s3://other/a").folder_in(&parse("s3://video")), None);
    }

    #[test]
    fn mistakes_are_refused() {
        let mistakes =
            ["gs://a", "s3://", "s3://k:s@a", "s3://nas:9000/a", "s3://a?key=1", "s3://a?endpoint=nas", "/%path"];
        for text in mistakes.into_iter().chain(["s3://a?checksum=md5"]) {
            assert!(UploadTarget::parse(text).is_err(), "{text}");
        }
    }
}
