//! Reads and writes texts: YAML with its locations, encodings, single values and URLs. Nothing here knows a key.

pub mod command_words;
pub mod encoding;
pub(crate) mod error;
pub(crate) mod forward_url;
pub mod network;
pub(crate) mod pattern;
pub mod pem;
pub(crate) mod source_url;
pub(crate) mod tree;
pub(crate) mod url_secrets;
pub(crate) mod user_list;
pub mod value;
pub(crate) mod yaml_writer;
