//! The token that lets commands on the node's machine use its API, regardless of the configured users.
//!
//! Anyone who can read the data folder already has the node's keys. The token is valid on this node only.

use std::io;

use uuid::Uuid;
use weft_base::state::files::API_TOKEN;
use weft_base::state::{DataFolder, StateFile};

/// The user name recorded in the configuration history for the token's holder.
pub(super) const USER: &str = "local";

/// Two random UUIDs.
const CHARS: usize = 64;

/// Reads the token, or creates one if the file is missing or truncated. Returns `None` if that cannot be stored.
pub fn load_or_create(folder: &DataFolder) -> io::Result<Option<String>> {
    let file = StateFile::<[u8]>::new(folder, API_TOKEN);
    let stored = String::from_utf8(file.read()?.unwrap_or_default()).unwrap_or_default();
    if stored.trim().len() >= CHARS {
        return Ok(Some(stored.trim().to_owned()));
    }
    let token = format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
    Ok(file.save(format!("{token}\n").as_bytes()).then_some(token))
}
