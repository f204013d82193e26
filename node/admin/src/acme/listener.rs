//! The listener at `acmeAddress`. It answers HTTP-01 (RFC 8555 section 8.3); for TLS-ALPN-01 its handshake is the answer.

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::CONNECTION;
use axum::http::{Request, StatusCode};
use axum::response::{IntoResponse, Response};
use hyper::body::Incoming;
use weft_config::Config;
use weft_serve::http::{self, HttpHandler, HttpOptions};
use weft_serve::io::worker::admission::Admission;
use weft_serve::io::worker::bind::BindError;
use weft_serve::server::{Generation, ManagedCertificate, ServerError, Sockets};

/// Advice for a user who lacks permission to bind port 80 or 443.
pub const PRIVILEGED_PORT_HINT: &str =
    "give the process CAP_NET_BIND_SERVICE, or set `acmeAddress` to a port above 1023 and forward this one to it";

/// Binds the configured sockets, reusing those in `old` that still match.
pub(super) fn bind(config: &Config, old: &Sockets) -> Result<Sockets, ServerError> {
    old.reopen(config.acme_declaration(), config, 1).map_err(|mut failure| {
        if let ServerError::Bind(BindError::Other { error, .. }) = &mut failure
            && error.kind() == io::ErrorKind::PermissionDenied
        {
            *error = io::Error::other(format!("{error}; {PRIVILEGED_PORT_HINT}"));
        }
        failure
    })
}

/// Serves until the result is dropped.
pub(super) fn serve(
    sockets: &mut Sockets,
    managed: Arc<ManagedCertificate>,
    admission: Arc<Admission>,
    write_timeout: Duration,
) -> Generation {
    let generation = Generation::default();
    let mut listeners = sockets.take_listeners(&generation);
    let handler = ChallengeHandler { managed };
    let options = HttpOptions { admission, tls: listeners.tls().cloned(), write_timeout };
    listeners.accept("acmeAddress", |listener| http::accept(Rc::new(handler), options, listener));
    generation
}

struct ChallengeHandler {
    managed: Arc<ManagedCertificate>,
}

impl HttpHandler for ChallengeHandler {
    const NAME: &'static str = "ACME";

    type Body = Body;

    async fn answer(self: Rc<Self>, request: Request<Incoming>, _: SocketAddr, _: bool) -> Response {
        let token = request.uri().path().strip_prefix("/.well-known/acme-challenge/");
        let (status, text) = match self.managed.response(|known| known.key_authorization.split('.').next() == token) {
            Some(response) => (StatusCode::OK, response.key_authorization),
            None => (StatusCode::NOT_FOUND, "This port of Weft only answers ACME challenges.\n".to_owned()),
        };
        (status, [(CONNECTION, "close")], text).into_response()
    }
}
