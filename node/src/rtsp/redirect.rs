//! Asking a client to go on at another node, or at another path.

use tracing::info;
use weft_cluster::SubscribeError;
use weft_proto::id::PathName;
use weft_proto::rtsp::machine::Outcome;
use weft_proto::rtsp::{Method, Request, StatusCode};

use super::auth::AccessRequest;
use super::session::Session;
use crate::config::redirect::RedirectTarget;
use crate::session::permit::Refusal;

/// Of the only request that this server makes.
const CSEQ: &str = "1";

/// Whether a reader was permitted, but the path has nothing for it.
pub(super) const fn is_missing_stream(refusal: &Refusal) -> bool {
    matches!(refusal, Refusal::Subscribe(SubscribeError::NoStream | SubscribeError::NotConfigured))
}

impl Session {
    /// The reply to a DESCRIBE of `uri` that finds no stream, if the path has `sourceRedirect` or `fallback`.
    pub(super) fn fallback(&self, uri: &str, request: &AccessRequest) -> Option<Outcome> {
        let config = self.connection.services.config.load();
        let location = match config.redirect(&PathName::new(&request.path).ok()?)? {
            RedirectTarget::Url(url) => url.scheme().starts_with("rtsp").then(|| url.to_string())?,
            // Players need an absolute URL, and only they know under which name they reach this node.
            RedirectTarget::Path(path) => {
                let mut url = url::Url::parse(uri).ok()?;
                url.set_path(path.as_str());
                url.into()
            }
        };
        Some(Outcome::Refused { status: StatusCode::MOVED_TEMPORARILY, headers: vec![("Location", location)] })
    }

    /// The node is being drained. RFC 2326 section 10.10 lets a server name another one; whoever does not understand that stays
    /// until it is sent away. Where nobody has said under what name clients reach the other nodes, nothing is asked.
    pub(super) fn redirect(&mut self, who: &str) {
        let Some(host) = self.connection.services.fabric.elsewhere() else { return };
        let port = self.connection.accepted.local_port;
        let scheme = if self.connection.accepted.is_encrypted { "rtsps" } else { "rtsp" };
        let path = self.machine.path();
        // An IPv6 address stands in brackets (RFC 3986 section 3.2.2).
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let location = format!("{scheme}://{host}:{port}/{path}");
        info!(path, session = %self.record.id, peer = %self.record.peer, %location, "{who} redirected to another node");
        let request = Request::new(Method::Redirect, location.clone())
            .with("CSeq", CSEQ)
            .with("Session", self.machine.session_id())
            .with("Location", location);
        let mut bytes = Vec::with_capacity(256);
        request.write(&mut bytes);
        self.send_bytes(bytes);
    }
}
