//! The secret by which commands on the node's own machine use its API, whatever the users are.
//!
//! Whoever can read the data folder has the node's keys anyway. The token is good on this node only.

use std::io::{self, Write as _};
use std::path::Path;

use uuid::Uuid;

use crate::sys::fs::private_file;

/// Its file in the data folder.
pub const FILE: &str = "api.token";

/// What the history of the configuration calls its holder.
pub(super) const USER: &str = "local";

/// Two random UUIDs.
const CHARS: usize = 64;

/// Reads the token, or makes one if the file is missing or was cut short.
pub fn load_or_create(data_dir: &Path) -> io::Result<String> {
    let file = data_dir.join(FILE);
    if let Some(token) = std::fs::read_to_string(&file).ok().filter(|token| token.trim().len() >= CHARS) {
        return Ok(token.trim().to_owned());
    }
    let token = format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
    writeln!(private_file().create(true).truncate(true).open(file)?, "{token}")?;
    Ok(token)
}
