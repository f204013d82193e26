//! The token that lets commands on the node's machine use its API, regardless of the configured users.
//!
//! Anyone who can read the data folder already has the node's keys. The token is valid on this node only.

use std::io::{self, Write as _};
use std::path::Path;

use uuid::Uuid;
use weft_base::sys::fs::private_file;

/// The token's file name in the data folder.
pub const FILE: &str = "api.token";

/// The user name recorded in the configuration history for the token's holder.
pub(super) const USER: &str = "local";

/// Two random UUIDs.
const CHARS: usize = 64;

/// Reads the token, or creates one if the file is missing or truncated.
pub fn load_or_create(data_dir: &Path) -> io::Result<String> {
    let file = data_dir.join(FILE);
    if let Some(token) = std::fs::read_to_string(&file).ok().filter(|token| token.trim().len() >= CHARS) {
        return Ok(token.trim().to_owned());
    }
    let token = format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
    writeln!(private_file().create(true).truncate(true).open(file)?, "{token}")?;
    Ok(token)
}
