//! Reads and replaces the small JSON files that lie beside recordings. For those in the data folder, see
//! [`state`](crate::state). Blocks.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use weft_cluster::state_files::Durability;

use crate::sys::{self, ReadAccess};
use crate::unreadable::is_absent;

/// The most that is read of a file.
pub const FILE_BYTES_MAX: u64 = 64 << 20;

/// Returns `None` if there is no such file. Invalid content is [`ErrorKind::InvalidData`].
pub fn read<T: DeserializeOwned>(file: &Path) -> io::Result<Option<T>> {
    read_bytes(file)?.map(|bytes| parse(&bytes)).transpose()
}

/// Returns `None` if there is no such file.
pub(crate) fn read_bytes(file: &Path) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    match File::open(file) {
        Err(_) if is_absent(file) => return Ok(None),
        opened => opened?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?,
    };
    Ok(Some(bytes))
}

/// Accepts a byte order mark, which editors on Windows add.
pub fn parse<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    serde_json::from_slice(text).map_err(|error| {
        // The parser's own message might quote a secret.
        let message = format!("it is damaged at line {}, column {}", error.line(), error.column());
        io::Error::new(ErrorKind::InvalidData, message)
    })
}

/// Replaces a file durably, whole or not at all. Other nodes may do the same in a shared folder.
pub fn write(file: &Path, value: &impl Serialize, access: ReadAccess) -> io::Result<()> {
    weft_cluster::sys::write_whole(file, &serde_json::to_vec(value)?, sys::fs::file_for(access), Durability::Synced)
}
