//! Builds the client of a second storage. Blocks.

use std::env;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ClientConfigKey, RetryConfig};
use weft_base::json;
use weft_cluster::sys::can_always_sync_all;
use weft_config::upload::{BucketLocation, UploadTarget};

use super::listing::Lister;
use super::marker::{MARKER_KEY, StorageMarker};
use super::profile;
use super::responses::{ObservingConnector, ServiceFacts};
use super::store::DirectStore;

/// The client repeats a request only briefly. The uploader retries for ever, and a player should not wait.
const RETRIES_MAX: usize = 2;

/// The time for one part of 8 MB, which is enough at 0.5 Mbit/s with all uploads running.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1200);

/// The settings of a profile that stand in for variables.
const PROFILE_KEYS: [(&str, Key); 2] = [("region", Key::Region), ("endpoint_url", Key::Endpoint)];
const PROFILE_SECRETS: [(&str, Key); 3] = [
    ("aws_access_key_id", Key::AccessKeyId),
    ("aws_secret_access_key", Key::SecretAccessKey),
    ("aws_session_token", Key::Token),
];

/// Without `may_ask_instance`, the credentials of an EC2 instance are not looked for.
pub(super) fn connect(
    target: &UploadTarget,
    facts: Arc<ServiceFacts>,
    may_ask_instance: bool,
) -> io::Result<DirectStore> {
    match target {
        // Creating it could hide a share that is not mounted, and local files would then be deleted.
        UploadTarget::Folder(folder) if !folder.is_dir() => {
            Err(io::Error::other("the folder does not exist: create it, or mount it, on a node that is not an edge"))
        }
        UploadTarget::Folder(folder) => {
            let objects = LocalFileSystem::new_with_prefix(folder)?.with_automatic_cleanup(true);
            let unsynced = (!can_always_sync_all()).then(|| objects.clone());
            let objects = Box::new(objects.with_fsync(unsynced.is_none()));
            Ok(DirectStore { objects, lister: Lister::Folder(folder.clone()), unsynced })
        }
        UploadTarget::Bucket(location) => {
            let prefix = Path::parse(&location.prefix).map_err(io::Error::other)?;
            let client = builder(location, may_ask_instance)?.with_http_connector(ObservingConnector(facts)).build()?;
            let root = if location.prefix.is_empty() { String::new() } else { format!("{prefix}/") };
            let objects = Box::new(PrefixStore::new(client.clone(), prefix));
            Ok(DirectStore { objects, lister: Lister::Bucket(client, root), unsynced: None })
        }
    }
}

/// An edge uses a folder only if it has the marker that the core nodes see. Otherwise it is a mount point without its share.
pub(super) fn connect_edge(
    target: &UploadTarget,
    facts: Arc<ServiceFacts>,
    core_marker: Option<String>,
) -> io::Result<DirectStore> {
    if let UploadTarget::Folder(folder) = target {
        let marker = json::read::<StorageMarker>(&folder.join(MARKER_KEY))?;
        marker.filter(|marker| core_marker.is_none_or(|id| id == marker.id)).ok_or(io::ErrorKind::NotFound)?;
    }
    connect(target, facts, false)
}

/// The location overrides the variables, and those the profile. A profile in the location overrides the variables too.
fn builder(location: &BucketLocation, may_ask_instance: bool) -> io::Result<AmazonS3Builder> {
    let (profile, is_named) = (profile::load(location.profile.as_deref())?, location.profile.is_some());
    let mut builder = if is_named { AmazonS3Builder::new() } else { AmazonS3Builder::from_env() };
    let has_identity = [Key::AccessKeyId, Key::WebIdentityTokenFile].iter().any(|key| is_set(&builder, key));
    for (name, key) in PROFILE_KEYS.into_iter().chain(PROFILE_SECRETS.into_iter().filter(|_| !has_identity)) {
        if let Some(value) = profile.get(name).filter(|_| !is_set(&builder, &key)) {
            builder = builder.with_config(key, value);
        }
    }
    for (key, value) in [(Key::S3Endpoint, &location.endpoint), (Key::Region, &location.region)] {
        if let Some(value) = value {
            builder = builder.with_config(key, value);
        }
    }
    let sources = [
        Key::AccessKeyId,
        Key::WebIdentityTokenFile,
        Key::ContainerCredentialsRelativeUri,
        Key::ContainerCredentialsFullUri,
    ];
    let endpoint = [Key::S3Endpoint, Key::Endpoint].iter().find_map(|key| builder.get_config_value(key));
    let is_aws = endpoint.as_ref().is_none_or(|endpoint| endpoint.contains(".amazonaws.com"));
    // Object Lock needs a checksum on each upload. Not every other service knows this kind.
    if location.has_checksum.unwrap_or(is_aws) {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    // Other services do not take the credentials of an EC2 instance.
    let may_ask_instance = may_ask_instance
        && is_aws
        && !env::var("AWS_EC2_METADATA_DISABLED").is_ok_and(|value| value.eq_ignore_ascii_case("true"));
    if !may_ask_instance && !sources.iter().any(|key| is_set(&builder, key)) {
        let advice = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE";
        return Err(io::Error::other(format!("no credentials: {advice}")));
    }
    Ok(builder
        .with_bucket_name(&location.bucket)
        .with_allow_http(endpoint.is_some_and(|endpoint| endpoint.starts_with("http://")))
        // Not every compatible service has it, and segments are deleted one by one.
        .with_disable_bulk_delete(true)
        .with_config(Key::Client(ClientConfigKey::Timeout), format!("{}s", REQUEST_TIMEOUT.as_secs()))
        .with_retry(RetryConfig { max_retries: RETRIES_MAX, ..RetryConfig::default() }))
}

fn is_set(builder: &AmazonS3Builder, key: &Key) -> bool {
    builder.get_config_value(key).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uploads_to_aws_have_a_checksum() {
        let has_checksum = |has_checksum| {
            let location = BucketLocation { bucket: "video".into(), has_checksum, ..BucketLocation::default() };
            is_set(&builder(&location, true).unwrap(), &Key::Checksum)
        };
        assert_eq!([None, Some(true), Some(false)].map(has_checksum), [true, true, false]);
    }
}
