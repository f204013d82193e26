//! Handles HTTP requests: WHIP (RFC 9725), WHEP (draft-ietf-wish-whep), pages and scripts.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, ETAG, HeaderValue, IF_MATCH, LOCATION, ORIGIN, USER_AGENT};
use axum::http::{Method, Request, StatusCode};
use bytes::Buf as _;
use uuid::Uuid;
use weft_cluster::Fabric;
use weft_proto::credentials::ClientCredentials;
use weft_proto::id::{PathKind, PathName};
use weft_proto::webrtc::description::{self, DESCRIPTION_BYTES_MAX};
use weft_proto::webrtc::fragment::FRAGMENT_BYTES_MAX;
use weft_proto::webrtc::screen::ScreenSize;
use weft_serve::auth::Credentials;
use weft_serve::auth::web::LoginPrompt;
use weft_serve::http::{self, Body, ErrorCode};
use weft_serve::io::telemetry::refusals::RefusedClient;
use weft_serve::session::capacity::{NewViewer, is_redirected, without_mark};
use weft_serve::session::permit::{Permit, PermitRequest, Refusal, Role};
use weft_web::files::FileRequest;
use weft_web::snapshot::{self, SnapshotFile};

use super::TAKES_REORDERED;
use super::offer::{self, OpenedSession};
use super::page;
use super::registry::{KIND, fits};
use super::respond::{
    HttpError, HttpResponse, add_languages, finish, link_alternate, link_ice_servers, located, nothing, ok, preflight,
};
use super::server::{LocalServer, WebrtcServer};
use super::session_request::{FRAGMENT, GONE, SessionAction, SessionUrl};

const SDP: &str = "application/sdp";

/// The target of a request.
#[derive(Debug, PartialEq, Eq)]
enum Route {
    /// A path without a trailing slash.
    Bare,
    /// The page that plays it.
    Reader(PathName),
    /// The page that publishes to it.
    Publisher(PathName),
    /// A script.
    Script(Role),
    /// A snapshot, which is the poster of the player page.
    Snapshot(PathName, SnapshotFile),
    /// The WHIP or WHEP endpoint.
    Endpoint(PathName, Role),
    /// A session.
    Session(Uuid, Role),
}

/// The client's address and the relevant parts of its request.
pub(super) struct RequestHead {
    method: Method,
    pub(super) peer: SocketAddr,
    /// The request came through a trusted proxy.
    is_proxied: bool,
    /// Another port passed the request on, from an address where this server does not listen.
    needs_login: bool,
    secure: bool,
    /// The port that the client used to reach this node.
    port: u16,
    /// The URL prefix under which a proxy serves this node.
    prefix: String,
    path: String,
    pub(super) query: String,
    content_type: String,
    credentials: Option<ClientCredentials>,
    login_prompt: LoginPrompt,
    /// The id for the session that an offer opens.
    pub(super) id: Uuid,
    /// The ETag of the targeted ICE session.
    if_match: Option<String>,
    file: FileRequest,
    pub(super) user_agent: String,
    /// The client accepts B-frames.
    pub(super) takes_reordered: bool,
    origin: Option<HeaderValue>,
}

/// Answers a request.
pub(super) async fn answer<B>(
    local_server: Rc<LocalServer>,
    request: Request<B>,
    peer: SocketAddr,
    secure: bool,
) -> HttpResponse
where
    B: http_body::Body + Unpin,
{
    if let Some(probe) = http::HealthProbe::at(request.uri().path()) {
        return local_server.server.services.probes.answer(probe).await;
    }
    let head = RequestHead::new(&local_server.server, &request, peer, secure);
    let mut response = head.serve(&local_server, request.into_body()).await.unwrap_or_else(HttpResponse::from);
    head.login_prompt.apply(&mut response);
    finish(response.headers_mut(), &local_server.server.settings.load().rules.allow_origins, head.origin.as_ref());
    response
}

/// Whether a request is one of the player's: for WHEP, or for the WHIP of talk.
pub(super) fn is_for_player(path: &str) -> bool {
    match Route::of(path) {
        Ok(Route::Endpoint(_, Role::Reader) | Route::Session(_, Role::Reader)) => true,
        Ok(Route::Endpoint(path, Role::Publisher)) => path.kind() == PathKind::Talk,
        Ok(Route::Session(..)) => path.contains("/.talk/whip/"),
        _ => false,
    }
}

impl Route {
    fn of(path: &str) -> Result<Self, HttpError> {
        let path = path.strip_prefix('/').unwrap_or(path);
        if path.is_empty() || path == "favicon.ico" {
            return Err(HttpError::NotFound(ErrorCode::NotFound, "not found"));
        }
        let name = |text: &str| PathName::new(text).map_err(|error| HttpError::InvalidPath(error.to_string()));
        match path.rsplit('/').next() {
            Some("reader.js") => return Ok(Self::Script(Role::Reader)),
            Some("publisher.js") => return Ok(Self::Script(Role::Publisher)),
            _ => {}
        }
        if let Some(bare) = path.strip_suffix('/') {
            return name(bare).map(Self::Reader);
        }
        let Some((folder, last)) = path.rsplit_once('/') else { return Ok(Self::Bare) };
        match last {
            "whep" => return Ok(Self::Endpoint(name(folder)?, Role::Reader)),
            "whip" => return Ok(Self::Endpoint(name(folder)?, Role::Publisher)),
            "publish" => return Ok(Self::Publisher(name(folder)?)),
            _ if let Some(file) = SnapshotFile::parse(last) => return Ok(Self::Snapshot(name(folder)?, file)),
            _ => {}
        }
        let role = match folder.rsplit('/').next() {
            Some("whep") => Role::Reader,
            Some("whip") => Role::Publisher,
            _ => return Ok(Self::Bare),
        };
        last.parse().map(|secret| Self::Session(secret, role)).map_err(|_| GONE)
    }
}

impl RequestHead {
    fn new<B>(server: &WebrtcServer, request: &Request<B>, peer: SocketAddr, secure: bool) -> Self {
        let (headers, settings, config) = (request.headers(), server.settings.load(), server.services.config.load());
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
        let (peer, is_proxied) = settings.rules.trust(&config).identify(peer, request);
        Self {
            peer,
            is_proxied,
            needs_login: http::needs_login(request),
            secure,
            port: http::port(request, secure),
            prefix: http::prefix(headers).to_owned(),
            path: request.uri().path().to_owned(),
            query: request.uri().query().unwrap_or_default().to_owned(),
            content_type: text(CONTENT_TYPE).unwrap_or_default(),
            credentials: text(AUTHORIZATION).as_deref().and_then(ClientCredentials::from_header),
            login_prompt: LoginPrompt::of(headers),
            id: Uuid::new_v4(),
            if_match: text(IF_MATCH),
            file: FileRequest::of(headers),
            user_agent: text(USER_AGENT).unwrap_or_default(),
            takes_reordered: headers.get(TAKES_REORDERED).is_some_and(|value| value == "1"),
            origin: headers.get(ORIGIN).cloned(),
            method: request.method().clone(),
        }
    }

    async fn serve<B>(&self, local_server: &Rc<LocalServer>, body: B) -> Result<HttpResponse, HttpError>
    where
        B: http_body::Body + Unpin,
    {
        let target = Route::of(&self.path)?;
        let is_get = matches!(self.method, Method::GET | Method::HEAD);
        match target {
            Route::Endpoint(path, role) => match self.method {
                Method::OPTIONS => Ok(self.options(&local_server.server, &path, role).await),
                Method::POST => self
                    .offer(local_server, path, role, body)
                    .await
                    .inspect_err(|failure| self.refused(&local_server.server, role, failure)),
                Method::GET | Method::HEAD => Ok(nothing()),
                _ => Err(HttpError::Method),
            },
            Route::Session(secret, role) => match self.method {
                Method::OPTIONS => {
                    let mut response = nothing();
                    preflight(response.headers_mut());
                    Ok(response)
                }
                Method::PATCH => self.change(&local_server.server, SessionUrl::new(secret, role), body).await,
                Method::DELETE => {
                    SessionUrl::new(secret, role).perform(&local_server.server, SessionAction::Delete).await
                }
                // Without content, and no error (RFC 9725 section 4.1).
                Method::GET | Method::HEAD => {
                    let action = if self.query == "languages" { SessionAction::Languages } else { SessionAction::Get };
                    SessionUrl::new(secret, role).perform(&local_server.server, action).await
                }
                _ => Err(HttpError::Method),
            },
            Route::Script(role) if is_get => Ok(page::script(&self.file, role)),
            Route::Snapshot(path, file) if is_get => {
                let server = &local_server.server;
                let permit = self.permit(server, &path, Role::Reader).await?;
                Ok(snapshot::answer(&server.services, (permit, self.peer.ip()), &self.query, file, &self.file).await?)
            }
            Route::Bare if is_get => Ok(located(StatusCode::FOUND, &http::folder(&self.path, &self.query))),
            Route::Reader(path) if is_get => self.page(&local_server.server, &path, Role::Reader).await,
            Route::Publisher(path) if is_get => self.page(&local_server.server, &path, Role::Publisher).await,
            _ if self.method == Method::OPTIONS => {
                let mut response = nothing();
                preflight(response.headers_mut());
                Ok(response)
            }
            _ => Err(HttpError::Method),
        }
    }

    async fn page(&self, server: &WebrtcServer, path: &PathName, role: Role) -> Result<HttpResponse, HttpError> {
        match self.permit(server, path, role).await {
            Err(Refusal::Auth(error)) => {
                // A refusal has its own status, so it needs its body.
                let page = page::page(&FileRequest::default(), role);
                self.login_prompt.refused_page(error, page).map_err(HttpError::Auth)
            }
            permit => Ok(permit.map(|_| page::page(&self.file, role))?),
        }
    }

    /// Answers a CORS preflight, and lists the ICE servers for authorized clients.
    async fn options(&self, server: &WebrtcServer, path: &PathName, role: Role) -> HttpResponse {
        let mut response = nothing();
        preflight(response.headers_mut());
        response.headers_mut().insert("accept-post", HeaderValue::from_static(SDP));
        // The links may contain passwords, so they need authorization. Browsers hide preflight headers from pages.
        let settings = server.settings.load_full();
        if !settings.ice_servers.is_empty() && self.permit(server, path, role).await.is_ok() {
            link_ice_servers(response.headers_mut(), &settings.ice_servers);
        }
        response
    }

    fn refused(&self, server: &WebrtcServer, role: Role, failure: &HttpError) {
        if let Some(why) = failure.why() {
            let path = server.services.loggable_path(role, &self.path);
            RefusedClient { who: role.as_str(), protocol: KIND.protocol, path, peer: self.peer }.log(why);
        }
    }

    async fn offer<B>(
        &self,
        local_server: &Rc<LocalServer>,
        path: PathName,
        role: Role,
        body: B,
    ) -> Result<HttpResponse, HttpError>
    where
        B: http_body::Body + Unpin,
    {
        let server = &local_server.server;
        if !is_type(&self.content_type, SDP) {
            return Err(HttpError::Format(SDP));
        }
        if let Some(elsewhere) = self.redirect(server, &path, role)? {
            return Ok(located(StatusCode::TEMPORARY_REDIRECT, &elsewhere));
        }
        let _booking = (role == Role::Reader).then(|| server.services.capacity.book());
        let permit = self.permit(server, &path, role).await?;
        if !fits(&server.sessions, self.peer.ip(), 1) {
            return Err(offer::full());
        }
        let sdp = read_body_with_timeout(body, DESCRIPTION_BYTES_MAX).await?;
        let offer = description::parse(&sdp).map_err(|error| HttpError::Bad(error.to_string()))?;
        server.ice_servers.gathered().await;
        let opened = match role {
            Role::Reader => offer::read(local_server, self, permit, &offer, ScreenSize::find(&sdp)).await,
            Role::Publisher => offer::publish(local_server, self, permit, &offer),
        };
        if let (Role::Reader, Err(HttpError::NotFound(..))) = (role, &opened)
            && let Some(to) = http::redirect::location(&server.services.config.load(), &path, "whep", &self.query)
        {
            return Ok(located(StatusCode::TEMPORARY_REDIRECT, &to));
        }
        let OpenedSession { record, answer, entity_tag, left_out, languages } = opened?;
        let mut response = ok(SDP, Body::from(answer));
        *response.status_mut() = StatusCode::CREATED;
        let headers = response.headers_mut();
        for (name, value) in [
            // Use an absolute path: OBS always appends this value to the host.
            (LOCATION, format!("{}{}/{}", self.prefix, self.path, record.details.secret)),
            (ETAG, entity_tag),
            ("id".parse().map_err(|_| HttpError::Method)?, record.id.to_string()),
            ("accept-patch".parse().map_err(|_| HttpError::Method)?, FRAGMENT.to_owned()),
        ] {
            headers.insert(
                name,
                HeaderValue::from_str(&value)
                    .map_err(|_| HttpError::Bad("the path is not valid in a Location header".into()))?,
            );
        }
        http::add_left_out(headers, &left_out);
        add_languages(headers, &languages);
        if record.details.audio_path.get().is_some() && server.services.config.load().has_filler(&path) {
            http::mark_filler(headers);
        }
        link_ice_servers(headers, &server.settings.load().ice_servers);
        if let Some(elsewhere) = self.elsewhere(&server.services.fabric) {
            link_alternate(headers, &elsewhere);
        }
        Ok(response)
    }

    /// Returns where to repeat an offer that this node does not take. Refuses a viewer that cannot be sent on.
    fn redirect(&self, server: &WebrtcServer, path: &PathName, role: Role) -> Result<Option<String>, Refusal> {
        let Self { port, secure: is_encrypted, is_proxied, .. } = *self;
        let fabric = &server.services.fabric;
        if fabric.is_draining() || role == Role::Publisher && fabric.admits_publishers().is_err() {
            return Ok(self.elsewhere(fabric).filter(|_| !is_redirected(&self.query)));
        }
        if role == Role::Reader {
            let viewer = NewViewer { url_name: "whep", path, query: &self.query, port, is_encrypted, is_proxied };
            if let Some(to) = server.services.redirect_viewer(viewer) {
                return Ok(Some(http::at_node(&to.host, is_encrypted, to.port, &self.path, &to.query)));
            }
            server.services.check_capacity(self.peer)?;
        }
        Ok(None)
    }

    /// This request's URL on another node. The clients of a proxy get none, because it may be their only way to the nodes.
    fn elsewhere(&self, fabric: &Fabric) -> Option<String> {
        let host = fabric.elsewhere().filter(|_| !self.is_proxied)?;
        Some(http::at_node(&host, self.secure, self.port, &self.path, &without_mark(&self.query)))
    }

    /// Handles a PATCH: trickled candidates or an ICE restart.
    async fn change<B>(&self, server: &WebrtcServer, session: SessionUrl, body: B) -> Result<HttpResponse, HttpError>
    where
        B: http_body::Body + Unpin,
    {
        if !session.may_exist(server) {
            return Err(GONE);
        }
        if !is_type(&self.content_type, FRAGMENT) {
            return Err(HttpError::Format(FRAGMENT));
        }
        let fragment = read_body_with_timeout(body, FRAGMENT_BYTES_MAX).await?;
        session.perform(server, SessionAction::patch(self.if_match.clone(), &fragment)).await
    }

    async fn permit(&self, server: &WebrtcServer, path: &PathName, role: Role) -> Result<Permit, Refusal> {
        let request = PermitRequest {
            role,
            path: path.as_str(),
            query: &self.query,
            protocol: KIND.protocol,
            peer: self.peer,
            credentials: self.credentials.as_ref().map(Credentials::from),
            id: (self.method == Method::POST).then_some(self.id),
            user_agent: &self.user_agent,
            needs_login: self.needs_login,
        };
        server.services.permit(request).await
    }
}

/// Timeout for reading a request body.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads the whole body, with a timeout.
async fn read_body_with_timeout<B: http_body::Body + Unpin>(body: B, bytes_max: usize) -> Result<Vec<u8>, HttpError> {
    let result = tokio::time::timeout(REQUEST_TIMEOUT, read_body(body, bytes_max)).await;
    result.map_err(|_| HttpError::Bad("timed out reading the request body".into()))?
}

/// Reads the whole body, up to `bytes_max`.
async fn read_body<B: http_body::Body + Unpin>(mut body: B, bytes_max: usize) -> Result<Vec<u8>, HttpError> {
    if body.size_hint().lower() > bytes_max as u64 {
        return Err(HttpError::TooLarge);
    }
    let mut bytes = Vec::new();
    while let Some(frame) = std::future::poll_fn(|cx| std::pin::Pin::new(&mut body).poll_frame(cx)).await {
        let frame = frame.map_err(|_| HttpError::Bad("the request ended early".into()))?;
        let Ok(mut data) = frame.into_data() else { continue };
        while data.has_remaining() {
            let chunk = data.chunk();
            if bytes.len() + chunk.len() > bytes_max {
                return Err(HttpError::TooLarge);
            }
            bytes.extend_from_slice(chunk);
            let taken = chunk.len();
            data.advance(taken);
        }
    }
    Ok(bytes)
}

fn is_type(received: &str, wanted: &str) -> bool {
    received.split(';').next().is_some_and(|word| word.trim().eq_ignore_ascii_case(wanted))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_map_to_routes() {
        let name = |text: &str| PathName::new(text).unwrap();
        let secret = Uuid::from_u128(7);
        for (url, target) in [
            ("/cam", Route::Bare),
            ("/cam/front", Route::Bare),
            ("/cam/front/", Route::Reader(name("cam/front"))),
            ("/cam/front/publish", Route::Publisher(name("cam/front"))),
            ("/cam/front/whep", Route::Endpoint(name("cam/front"), Role::Reader)),
            ("/cam/whip", Route::Endpoint(name("cam"), Role::Publisher)),
            (&format!("/cam/whep/{secret}"), Route::Session(secret, Role::Reader)),
            (&format!("/a/b/whip/{secret}"), Route::Session(secret, Role::Publisher)),
        ] {
            assert_eq!(Route::of(url).unwrap(), target, "{url}");
        }
        assert!(Route::of("/").is_err() && Route::of("/cam/whep/guess").is_err());
    }

    #[test]
    fn content_type_ignores_parameters() {
        assert!(is_type("application/sdp", SDP) && is_type("Application/SDP; charset=utf-8", SDP));
        assert!(!is_type("", SDP) && !is_type("application/sdpx", SDP));
    }
}
