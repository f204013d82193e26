//! The basic operations on a second storage, and their implementation for a service or a folder.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{GetOptions, MultipartUpload, ObjectStore, ObjectStoreExt as _};
use tokio::sync::mpsc;
use tokio::time::timeout;
use weft_base::sys;
use weft_cluster::task::spawn_blocking;
use weft_proto::wire::storage::{Claim, RawListing};

use super::cache::misdated_key;
use super::client::SHORT_TIMEOUT;
use super::listing::Lister;
use crate::files::{MARK_CONTENT, mark_of};
use crate::limits::RECORDING_NOTES_BYTES_MAX;

/// The smallest part of an upload. An object up to this size takes one request.
pub(super) const PART_BYTES_MIN: u64 = 8 << 20;

/// S3 takes no more parts.
pub(super) const PARTS_MAX: u64 = 10_000;

const FILE_PARTS_AT_ONCE: usize = 2;

const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// An upload that another node feeds is given up after this long without a chunk.
pub(super) const CHUNK_TIMEOUT: Duration = Duration::from_secs(120);

/// A connected storage. A missing object is an error of the kind `NotFound`.
#[async_trait]
pub(super) trait Store: Send + Sync {
    /// The storage's ownership, if another node decides that.
    async fn given_claim(&self) -> io::Result<Option<Claim>>;

    /// Lists the entries whose key begins with `start`: a folder with its slash, and any beginning of a name.
    async fn list(&self, start: String) -> io::Result<RawListing>;

    async fn length(&self, key: &str) -> io::Result<u64>;

    /// Returns a range of an object, cut off at its end, and the object's length.
    async fn read(&self, key: &str, range: Range<u64>) -> io::Result<(Bytes, u64)>;

    /// Reads an object that holds no media.
    async fn get_small(&self, key: &str) -> io::Result<Bytes>;

    /// Writes the first `length` bytes of the content. The object appears whole or not at all.
    async fn put(&self, key: &str, length: u64, content: ObjectContent) -> io::Result<()>;

    async fn delete(&self, key: &str) -> io::Result<()>;
}

/// The source of an upload.
pub(super) enum ObjectContent {
    Memory(Bytes),
    File(File),
    /// Chunks in order, and the unread rest of the last one.
    Chunks(mpsc::Receiver<Bytes>, Bytes),
}

/// A storage that this node reaches itself.
pub(super) struct DirectStore {
    pub(super) objects: Box<dyn ObjectStore>,
    pub(super) lister: Lister,
    /// Set for a folder whose files the library does not sync, because its way of syncing fails on shares under macOS.
    pub(super) unsynced: Option<LocalFileSystem>,
}

impl From<Vec<u8>> for ObjectContent {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Memory(bytes.into())
    }
}

impl ObjectContent {
    /// Reads exactly this range. Chunks can only be read in order.
    pub(super) async fn read(&mut self, range: Range<u64>) -> io::Result<Vec<u8>> {
        let length = (range.end - range.start) as usize;
        match self {
            Self::Memory(bytes) => {
                Ok(bytes.get(range.start as usize..range.end as usize).ok_or(ErrorKind::UnexpectedEof)?.to_vec())
            }
            Self::File(file) => {
                let (mut file, mut bytes) = (file.try_clone()?, vec![0; length]);
                let read = move || {
                    file.seek(SeekFrom::Start(range.start)).and_then(|_| file.read_exact(&mut bytes)).map(|()| bytes)
                };
                spawn_blocking(read).await?
            }
            Self::Chunks(chunks, rest) => {
                let mut bytes = Vec::with_capacity(length);
                while bytes.len() < length {
                    if rest.is_empty() {
                        let chunk = timeout(CHUNK_TIMEOUT, chunks.recv()).await.ok().flatten();
                        *rest = chunk.ok_or(ErrorKind::UnexpectedEof)?;
                    }
                    bytes.extend_from_slice(&rest.split_to(rest.len().min(length - bytes.len())));
                }
                Ok(bytes)
            }
        }
    }
}

#[async_trait]
impl Store for DirectStore {
    async fn given_claim(&self) -> io::Result<Option<Claim>> {
        Ok(None)
    }

    async fn list(&self, start: String) -> io::Result<RawListing> {
        self.lister.list(start).await
    }

    async fn length(&self, key: &str) -> io::Result<u64> {
        Ok(self.objects.head(&object_path(key)?).await?.size)
    }

    async fn read(&self, key: &str, range: Range<u64>) -> io::Result<(Bytes, u64)> {
        let read = async {
            let object = self.objects.get_opts(&object_path(key)?, GetOptions::new().with_range(Some(range))).await?;
            let length = object.meta.size;
            Ok::<_, io::Error>((object.bytes().await?, length))
        };
        // A slow link is no outage.
        timeout(READ_TIMEOUT, read).await.map_err(io::Error::other)?
    }

    async fn get_small(&self, key: &str) -> io::Result<Bytes> {
        let object = timeout(SHORT_TIMEOUT, self.objects.get(&object_path(key)?)).await??;
        if object.meta.size > RECORDING_NOTES_BYTES_MAX {
            return Err(io::Error::other(format!("{key} is too large")));
        }
        Ok(timeout(SHORT_TIMEOUT, object.bytes()).await??)
    }

    async fn put(&self, key: &str, length: u64, content: ObjectContent) -> io::Result<()> {
        let path = object_path(key)?;
        // Marks get their content here, because core nodes accept only empty ones from edges. On a full disk they stay empty.
        let needs_content = length == 0 && is_mark(key) && matches!(self.lister, Lister::Folder(_));
        let is_written = needs_content && self.objects.put(&path, MARK_CONTENT.into()).await.is_ok();
        if !is_written {
            self.write_object(&path, length, content).await?;
        }
        let Some(folder) = &self.unsynced else { return Ok(()) };
        let file = folder.path_to_filesystem(&path)?;
        let depth = path.parts().count();
        spawn_blocking(move || {
            sys::fs::sync_file(&File::options().write(true).open(&file)?)?;
            // Any of the key's folders may be new.
            file.ancestors().skip(1).take(depth).try_for_each(sys::fs::sync_folder)
        })
        .await?
    }

    async fn delete(&self, key: &str) -> io::Result<()> {
        Ok(self.objects.delete(&object_path(key)?).await?)
    }
}

fn is_mark(key: &str) -> bool {
    key.ends_with(&mark_of("")) || key.ends_with(&misdated_key(""))
}

impl DirectStore {
    async fn write_object(&self, path: &Path, length: u64, mut content: ObjectContent) -> io::Result<()> {
        if length <= PART_BYTES_MIN {
            return Ok(self.objects.put(path, content.read(0..length).await?.into()).await.map(drop)?);
        }
        let mut upload = self.objects.put_multipart(path).await?;
        let sent = put_parts(upload.as_mut(), content, length).await;
        if sent.is_err() {
            // If this fails too, the parts remain until a lifecycle rule of the bucket removes them.
            let _ = timeout(SHORT_TIMEOUT, upload.abort()).await;
        }
        sent
    }
}

fn object_path(key: &str) -> io::Result<Path> {
    Path::parse(key).map_err(io::Error::other)
}

async fn put_parts(upload: &mut dyn MultipartUpload, mut content: ObjectContent, length: u64) -> io::Result<()> {
    let (part_bytes, mut running) = (PART_BYTES_MIN.max(length.div_ceil(PARTS_MAX)), FuturesUnordered::new());
    // A request makes no progress while the next part is read, which takes minutes on a thin line.
    let at_once = if matches!(content, ObjectContent::Chunks(..)) { 1 } else { FILE_PARTS_AT_ONCE };
    for offset in (0..length).step_by(part_bytes as usize) {
        let part = content.read(offset..length.min(offset + part_bytes)).await?;
        running.push(upload.put_part(part.into()));
        if running.len() >= at_once {
            running.next().await.transpose()?;
        }
    }
    while running.next().await.transpose()?.is_some() {}
    Ok(upload.complete().await.map(drop)?)
}
