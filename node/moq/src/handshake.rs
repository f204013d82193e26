//! Accepts a connection up to the point at which the client can ask for a broadcast or offer one.

use std::net::SocketAddr;
use std::time::Instant;

use axum::http::header::{AUTHORIZATION, ORIGIN, USER_AGENT};
use axum::http::{HeaderMap, StatusCode};
use moq_net::origin;
use url::Url;
use web_transport_quinn::proto::ConnectResponse;
use web_transport_quinn::{Request, Session};
use weft_proto::credentials::ClientCredentials;
use weft_serve::auth::web::allow_origin;

use crate::quic::{MoqTransport, SessionTask};
use crate::server::MoqServer;

/// A client that has finished its handshake.
pub(crate) struct Client {
    pub(crate) transport: Session,
    pub(crate) session: moq_net::Session,
    pub(crate) task: SessionTask,
    pub(crate) request: ClientRequest,
    /// The broadcasts that it asks for.
    pub(crate) requested: origin::Dynamic,
    /// The broadcasts that it offers.
    pub(crate) offered: origin::Producer,
}

/// The target and the identity of a client, from whichever layer has them.
#[derive(Debug, Default)]
pub(crate) struct ClientRequest {
    /// The URL's path, which precedes the name of a broadcast.
    root: String,
    pub(crate) query: String,
    /// Those of the query are not here.
    pub(crate) credentials: Option<ClientCredentials>,
    pub(crate) user_agent: String,
    /// Where a client of WebTransport has connected.
    pub(crate) url: Option<Url>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error("WebTransport: {0}")]
    WebTransport(#[from] web_transport_quinn::ServerError),
    #[error("the page's origin is not in `moqAllowOrigins`")]
    Origin,
    #[error("MoQ: {0}")]
    Moq(#[from] moq_net::Error),
}

impl ClientRequest {
    /// The path that a broadcast's name stands for.
    pub(crate) fn path_of(&self, name: &str) -> String {
        let parts = [self.root.trim_matches('/'), name];
        parts.join("/").trim_matches('/').to_owned()
    }

    fn set_target(&mut self, target: &str) {
        let (root, query) = target.split_once('?').unwrap_or((target, ""));
        root.clone_into(&mut self.root);
        query.clone_into(&mut self.query);
    }
}

/// An IPv4 client of a socket for both families has an address of IPv6.
pub(crate) fn client_address(connection: &quinn::Connection) -> SocketAddr {
    let address = connection.remote_address();
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

pub(crate) async fn accept(
    server: &MoqServer,
    connection: quinn::Connection,
    kind: MoqTransport,
) -> Result<Client, HandshakeError> {
    let mut request = ClientRequest::default();
    let transport = match kind {
        MoqTransport::Quic => Session::raw(connection),
        MoqTransport::WebTransport => accept_webtransport(server, connection, &mut request).await?,
    };
    let handshake = moq_net::Server::new().accept_request(Instant::now(), transport.clone()).await?;
    if kind == MoqTransport::Quic {
        request.set_target(handshake.path());
    }
    if let Some(token) = handshake.token() {
        // MediaMTX's clients send the value of an HTTP header, and others the token alone.
        let token = String::from_utf8_lossy(&token.value);
        let bare = || ClientCredentials::from_header(&format!("Bearer {token}"));
        request.credentials = ClientCredentials::from_header(&token).or_else(bare);
    }

    // Announcing the paths would show them to clients that may not read them, so one route covers all names.
    let served = server.cache.origin();
    let requested = served.dynamic("", origin::Route::default())?;
    let offered = server.cache.origin();
    let (session, driver) = handshake.with_publisher(&served).with_subscriber(offered.clone()).ok().await?;
    let task = SessionTask::spawn(transport.clone(), driver);
    Ok(Client { transport, session, task, request, requested, offered })
}

async fn accept_webtransport(
    server: &MoqServer,
    connection: quinn::Connection,
    request: &mut ClientRequest,
) -> Result<Session, HandshakeError> {
    let connect = Request::accept(connection).await?;
    if !is_origin_allowed(&server.settings.load().rules.allow_origins, &connect.headers, &connect.url) {
        connect.reject(StatusCode::FORBIDDEN).await?;
        return Err(HandshakeError::Origin);
    }
    let header = |name| connect.headers.get(name).and_then(|value| value.to_str().ok());
    request.set_target(&connect.url[url::Position::BeforePath..url::Position::AfterQuery]);
    request.credentials = header(AUTHORIZATION).and_then(ClientCredentials::from_header);
    header(USER_AGENT).unwrap_or_default().clone_into(&mut request.user_agent);
    request.url = Some(connect.url.clone());

    // A client that offers no version negotiates it in its first message.
    let version = moq_net::ALPNS.iter().find(|own| connect.protocols.iter().any(|offered| offered == *own));
    let response = version.map_or(ConnectResponse::OK, |version| ConnectResponse::OK.with_protocol(*version));
    Ok(connect.respond(response).await?)
}

/// Browsers apply no CORS to WebTransport. The node's own pages are on other ports of the same host.
fn is_origin_allowed(allowed: &[String], headers: &HeaderMap, target: &Url) -> bool {
    let Some(origin) = headers.get(ORIGIN) else { return true };
    let page = origin.to_str().ok().and_then(|origin| Url::parse(origin).ok());
    page.is_some_and(|page| page.host() == target.host()) || allow_origin(allowed, Some(origin)).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_other_hosts_must_be_listed() {
        let allowed = ["https://site.example".to_owned()];
        let target = Url::parse("https://node.example:8892/cam").unwrap();
        for (origin, expected) in [
            (None, true),
            (Some("https://site.example"), true),
            (Some("https://node.example:8888"), true),
            (Some("https://node.example.other.example"), false),
            (Some("null"), false),
        ] {
            let headers = HeaderMap::from_iter(origin.map(|origin| (ORIGIN, origin.parse().unwrap())));
            assert_eq!(is_origin_allowed(&allowed, &headers, &target), expected, "{origin:?}");
        }
    }

    #[test]
    fn path_joins_url_and_name() {
        for (target, name, path) in
            [("/cam?user=a", "", "cam"), ("/", "cam", "cam"), ("", "a/b", "a/b"), ("/live/", "cam", "live/cam")]
        {
            let mut request = ClientRequest::default();
            request.set_target(target);
            assert_eq!(request.path_of(name), path);
        }
    }
}
