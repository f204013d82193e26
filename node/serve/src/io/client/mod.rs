//! Connections that a node opens to other servers: dialing, TLS trust, and an HTTP client for small requests.

mod dial;
mod fingerprint;
mod http;
pub mod tls;

pub use self::dial::dial;
pub use self::http::{AGENT, HttpClient, HttpClientError};
pub use self::tls::Trust;
