//! Lists the objects and folders directly in one folder of a storage.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use object_store::aws::AmazonS3;
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use tokio::time::timeout;
use weft_base::clock::unix_micros;
use weft_cluster::task::spawn_blocking;
use weft_proto::wire::storage::{ListedObject, RawListing};

use crate::limits::RECORDING_LISTING_ENTRIES_MAX;

/// The timeout for one page of a bucket, which has up to 1,000 keys.
const PAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// The timeout for a whole folder on a disk or a share.
const FOLDER_TIMEOUT: Duration = Duration::from_secs(60);

/// The place that is listed.
pub(super) enum Lister {
    Folder(PathBuf),
    /// The client, and the start of all keys: empty, or with a trailing slash.
    Bucket(AmazonS3, String),
}

impl Lister {
    /// Lists the entries whose key begins with `start`: a folder with its slash, and any beginning of a name.
    pub(super) async fn list(&self, start: String) -> io::Result<RawListing> {
        match self {
            Self::Folder(root) => {
                let root = root.clone();
                timeout(FOLDER_TIMEOUT, spawn_blocking(move || list_folder(&root, &start))).await??
            }
            Self::Bucket(client, root) => list_bucket(client, root, &start).await,
        }
    }
}

fn check_size(listing: &RawListing) -> io::Result<()> {
    let fits = listing.folders.len() + listing.objects.len() <= RECORDING_LISTING_ENTRIES_MAX;
    fits.then_some(()).ok_or_else(|| io::Error::other("it has too many entries"))
}

async fn list_bucket(client: &AmazonS3, root: &str, start: &str) -> io::Result<RawListing> {
    let prefix = format!("{root}{start}");
    let below_root = |key: &object_store::path::Path| key.as_ref().strip_prefix(root).map(str::to_owned);
    let mut listing = RawListing::default();
    let mut page_token = None;
    loop {
        let options = PaginatedListOptions { delimiter: Some("/".into()), page_token, ..Default::default() };
        let request = client.list_paginated(Some(prefix.as_str()).filter(|prefix| !prefix.is_empty()), options);
        let page = timeout(PAGE_TIMEOUT, request).await??;
        listing.folders.extend(page.result.common_prefixes.iter().filter_map(below_root));
        listing.objects.extend(page.result.objects.iter().filter_map(|object| {
            let modified_micros = object.last_modified.timestamp_micros();
            Some(ListedObject { key: below_root(&object.location)?, bytes: object.size, modified_micros })
        }));
        check_size(&listing)?;
        page_token = page.page_token;
        if page_token.is_none() {
            return Ok(listing);
        }
    }
}

/// Blocks.
fn list_folder(root: &Path, start: &str) -> io::Result<RawListing> {
    let (folder, name_start) = start.split_at(start.rfind('/').map_or(0, |slash| slash + 1));
    let mut listing = RawListing::default();
    let entries = match fs::read_dir(root.join(folder)) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => return Ok(listing),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        let Some(name) = entry.file_name().into_string().ok().filter(|name| name.starts_with(name_start)) else {
            continue;
        };
        let key = format!("{folder}{name}");
        match fs::metadata(entry.path()) {
            Ok(metadata) if metadata.is_dir() => listing.folders.push(key),
            Ok(metadata) => {
                let modified_micros = unix_micros(metadata.modified()?);
                listing.objects.push(ListedObject { key, bytes: metadata.len(), modified_micros });
            }
            // It has just been deleted, or is a link that leads nowhere.
            Err(error) if error.kind() == ErrorKind::NotFound || entry.file_type()?.is_symlink() => {}
            Err(error) => return Err(error),
        }
        check_size(&listing)?;
    }
    Ok(listing)
}
