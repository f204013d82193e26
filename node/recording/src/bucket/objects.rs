//! Writes and deletes the objects of one segment: its file, its outline, and the mark that protects it.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt as _};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::client::{Bucket, object_path};
use super::outline::outline_key;
use crate::files::mark_of;

/// The smallest part of an upload. A file up to this size takes one request.
const PART_BYTES_MIN: u64 = 8 << 20;

/// S3 takes no more parts.
const PARTS_MAX: u64 = 10_000;

const PARTS_AT_ONCE: usize = 2;

/// The timeout of requests that carry no media.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

impl Bucket {
    /// Uploads the first `length` bytes of a file. The object appears whole or not at all.
    pub(crate) async fn put_file(self: &Arc<Self>, key: &str, file: File, length: u64) -> io::Result<()> {
        let path = object_path(key)?;
        self.change(key, move |client| async move {
            if length <= PART_BYTES_MIN {
                let (_, bytes) = read_part(file, length).await?;
                return Ok(client.put(&path, bytes.into()).await.map(drop)?);
            }
            let mut upload = client.put_multipart(&path).await?;
            let sent = put_parts(upload.as_mut(), file, length).await;
            if sent.is_err() {
                // If this fails too, the parts remain until a lifecycle rule of the bucket removes them.
                let _ = timeout(CHANGE_TIMEOUT, upload.abort()).await;
            }
            sent
        })
        .await
    }

    pub(crate) async fn put_outline(self: &Arc<Self>, key: &str, bytes: Vec<u8>) -> io::Result<()> {
        let path = object_path(&outline_key(key))?;
        self.change(key, |client| async move { Ok(client.put(&path, bytes.into()).await.map(drop)?) }).await
    }

    pub(crate) async fn set_protected(self: &Arc<Self>, key: &str, is_protected: bool) -> io::Result<()> {
        let mark = object_path(&mark_of(key))?;
        self.change(key, move |client| async move {
            if is_protected {
                Ok(timeout(CHANGE_TIMEOUT, client.put(&mark, Vec::new().into())).await?.map(drop)?)
            } else {
                delete(&client, &mark).await
            }
        })
        .await
    }

    /// Deletes the outline first, so that an interruption leaves nothing behind that no listing shows.
    pub(crate) async fn delete_segment(self: &Arc<Self>, key: &str) -> io::Result<()> {
        let (outline, path) = (object_path(&outline_key(key))?, object_path(key)?);
        self.change(key, |client| async move {
            delete(&client, &outline).await?;
            delete(&client, &path).await
        })
        .await
    }

    async fn change<F: Future<Output = io::Result<()>> + Send + 'static>(
        self: &Arc<Self>,
        key: &str,
        job: impl FnOnce(Arc<dyn ObjectStore>) -> F + Send + 'static,
    ) -> io::Result<()> {
        let changed = self.call(job).await.inspect_err(|_| self.reconnect());
        self.listings.forget(key);
        changed
    }
}

async fn put_parts(upload: &mut dyn MultipartUpload, mut file: File, length: u64) -> io::Result<()> {
    let (part_bytes, mut running) = (PART_BYTES_MIN.max(length.div_ceil(PARTS_MAX)), FuturesUnordered::new());
    for offset in (0..length).step_by(part_bytes as usize) {
        let bytes;
        (file, bytes) = read_part(file, part_bytes.min(length - offset)).await?;
        running.push(upload.put_part(bytes.into()));
        if running.len() >= PARTS_AT_ONCE {
            running.next().await.transpose()?;
        }
    }
    while running.next().await.transpose()?.is_some() {}
    Ok(upload.complete().await.map(drop)?)
}

async fn read_part(mut file: File, length: u64) -> io::Result<(File, Vec<u8>)> {
    let read = move || {
        let mut bytes = vec![0; length as usize];
        file.read_exact(&mut bytes).map(|()| (file, bytes))
    };
    spawn_blocking(read).await?
}

/// An object that does not exist is no error.
async fn delete(client: &Arc<dyn ObjectStore>, path: &Path) -> io::Result<()> {
    match timeout(CHANGE_TIMEOUT, client.delete(path)).await?.map_err(io::Error::from) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        deleted => deleted,
    }
}
