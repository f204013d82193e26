//! Connections that a node opens to other servers: whom it trusts over TLS, and an HTTP client for small requests.

mod fingerprint;
mod http;
pub mod tls;

pub use self::http::{AGENT, HttpClient, HttpClientError};
pub use self::tls::Trust;
