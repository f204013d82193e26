//! Reads and replaces small JSON files. Blocks.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use crate::sys::{self, ReadAccess};

/// The most that is read of a file.
pub const FILE_BYTES_MAX: u64 = 64 << 20;

/// Returns `None` if there is no such file. Invalid content is [`ErrorKind::InvalidData`].
pub fn read<T: DeserializeOwned>(file: &Path) -> io::Result<Option<T>> {
    let mut bytes = Vec::new();
    match File::open(file) {
        Ok(file) => file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?,
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => return Ok(None),
        Err(error) => return Err(error),
    };
    parse(&bytes).map(Some)
}

/// Accepts a byte order mark, which editors on Windows add.
pub fn parse<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    serde_json::from_slice(text).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

/// Like [`replace`], with a value.
pub fn write(file: &Path, value: &impl Serialize, access: ReadAccess) -> io::Result<()> {
    replace(file, &serde_json::to_vec(value)?, access)
}

/// Replaces a file durably, whole or not at all. Other nodes may do the same in a shared folder.
pub fn replace(file: &Path, bytes: &[u8], access: ReadAccess) -> io::Result<()> {
    let fresh = file.with_extension(Uuid::new_v4().simple().to_string());
    let write = || {
        let mut created = sys::fs::file_for(access).create_new(true).open(&fresh)?;
        created.write_all(bytes)?;
        created.sync_all()
    };
    write().and_then(|()| fs::rename(&fresh, file)).inspect_err(|_| drop(fs::remove_file(&fresh)))
}
