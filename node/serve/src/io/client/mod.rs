//! Connections that a node opens to other servers: dialing, TLS trust, HTTP connections, and a pool of them for small requests.

mod dial;
mod fingerprint;
mod http;
pub(crate) mod http_connection;
pub mod tls;

pub use self::dial::{dial, race_addresses};
pub use self::http::{HttpClient, HttpClientError};
pub use self::http_connection::AGENT;
pub use self::tls::Trust;
