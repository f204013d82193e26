//! Redirects a client to another path or node, or terminates its session.

use std::sync::atomic::Ordering;

use tracing::info;
use weft_cluster::SubscribeError;
use weft_config::redirect::RedirectTarget;
use weft_proto::id::PathName;
use weft_proto::rtsp::machine::Outcome;
use weft_proto::rtsp::{Method, Request, StatusCode};
use weft_serve::http::authority;
use weft_serve::session::capacity::{NewViewer, ViewerRedirect};
use weft_serve::session::permit::{Refusal, Role};
use weft_serve::session::stream_loop::Accepted;

use super::auth::AccessRequest;
use super::session::Session;

/// This server makes two requests, each at most once and in this order.
const REDIRECT_CSEQ: &str = "1";
const TEARDOWN_CSEQ: &str = "2";

/// Whether the reader was authorised but the path has no stream.
pub(super) const fn is_missing_stream(refusal: &Refusal) -> bool {
    matches!(refusal, Refusal::Subscribe(SubscribeError::NoStream | SubscribeError::NotConfigured))
}

impl Session {
    /// The reply to a DESCRIBE of `uri` that finds no stream, if the path has `sourceRedirect` or `fallback`.
    pub(super) fn fallback(&self, uri: &str, request: &AccessRequest) -> Option<Outcome> {
        let config = self.connection.services.config.load();
        let location = match config.redirect(&PathName::new(&request.path).ok()?)? {
            RedirectTarget::Url(url) => url.scheme().starts_with("rtsp").then(|| url.to_string())?,
            // Players need an absolute URL, and only the request URI has the host name that they use for this node.
            RedirectTarget::Path(path) => {
                let mut url = url::Url::parse(uri).ok()?;
                url.set_path(path.as_str());
                url.into()
            }
        };
        Some(Outcome::Refused { status: StatusCode::MOVED_TEMPORARILY, headers: vec![("Location", location)] })
    }

    /// The reply to a new viewer's DESCRIBE if this node is full: a redirect, or else a refusal.
    pub(super) fn turn_away(&self, request: &AccessRequest) -> Option<Outcome> {
        let path = &PathName::new(&request.path).ok().filter(|_| self.reader_slot.is_none())?;
        let Accepted { local_port: port, is_encrypted, is_proxied, .. } = self.connection.accepted;
        let (services, scheme) = (&self.connection.services, if is_encrypted { "rtsps" } else { "rtsp" });
        let viewer = NewViewer { url_name: scheme, path, query: &request.query, port, is_encrypted, is_proxied };
        let location = services.redirect_viewer(viewer).and_then(|ViewerRedirect { host, port, query }| {
            url::Url::parse(&format!("{scheme}://{}/{path}?{query}", authority(&host, port))).ok()
        });
        match location {
            Some(url) => Some(Outcome::Refused {
                status: StatusCode::MOVED_TEMPORARILY,
                headers: vec![("Location", url.into())],
            }),
            None => services
                .check_capacity(self.record.peer)
                .err()
                .map(|full| self.refuse(Role::Reader, &request.path, &full.into())),
        }
    }

    /// Redirects the client to another node during a drain (RFC 2326 section 10.10). Clients that ignore REDIRECT stay
    /// until they are disconnected. Nothing is sent if no other node has a public host name configured.
    pub(super) fn redirect(&mut self, role: &str) {
        let Some(host) = self.connection.elsewhere() else { return };
        let port = self.connection.accepted.local_port;
        let scheme = if self.connection.accepted.is_encrypted { "rtsps" } else { "rtsp" };
        let at = |path: &str| format!("{scheme}://{}/{path}", authority(&host, port));
        // The client's own path may be a stream key.
        let (location, path) = (at(self.machine.path()), self.record.status().path);
        info!(path, session = %self.record.id, peer = %self.record.peer, location = %at(&path), "{role} redirected to another node");
        self.send_request(Request::new(Method::Redirect, location.clone()).with("Location", location), REDIRECT_CSEQ);
    }

    /// Notifies the client that it was kicked or its access was revoked. RTSP 1.0 has no such message, so this uses the
    /// TEARDOWN of RFC 7826 section 13.7.2. Clients that do not support it just see the connection close.
    pub(super) fn tear_down(&mut self) {
        if self.record.stopped().is_some() && self.record.details.has_session.load(Ordering::Relaxed) {
            let request = Request::new(Method::Teardown, "*".to_owned()).with("Terminate-Reason", "Server-Admin");
            self.send_request(request, TEARDOWN_CSEQ);
        }
    }

    fn send_request(&mut self, request: Request, cseq: &str) {
        let mut bytes = Vec::with_capacity(256);
        request.with("CSeq", cseq).with("Session", self.machine.session_id()).write(&mut bytes);
        self.send_bytes(bytes);
    }
}
