//! Requests to a session's URL, on whichever node has the session.
//!
//! A load balancer may send them to any node. The secret in the URL begins with a tag of the session's node, to which
//! the others pass the request on as a query. The secret is the only authorization, so edges take part too.

use std::sync::Arc;
use std::time::Duration;

use axum::http::header::{ETAG, HeaderValue};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;
use uuid::Uuid;
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_cluster::ownership::{MemberState, NodeId};
use weft_proto::webrtc::answer::Candidate;
use weft_proto::webrtc::description::IceCredentials;
use weft_proto::webrtc::fragment;
use weft_proto::webrtc::screen::ScreenSize;
use weft_serve::http::{Body, ErrorCode};
use weft_serve::session::permit::Role;
use weft_serve::session::registry::{SessionRecord, StopReason};
use weft_serve::view::published_languages;

use super::ice_session::{IceUpdate, entity_tag};
use super::registry::Details;
use super::respond::{HttpError, HttpResponse, add_languages, nothing, ok};
use super::server::WebrtcServer;
use super::session::IceRestart;
use crate::limits::WEBRTC_FORWARDS_MAX;

/// The content type of a `PATCH`, and of the response to an ICE restart.
pub(super) const FRAGMENT: &str = "application/trickle-ice-sdpfrag";

/// The error for a session that no node has.
pub(super) const GONE: HttpError = HttpError::NotFound(ErrorCode::NotFound, "session not found");

/// How long a session may take to restart ICE.
const RESTART_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a request may wait for its turn, and then for the session's node.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(3);

/// The session that a URL names.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SessionUrl {
    secret: Uuid,
    is_publisher: bool,
}

/// A client's request to its session.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(super) enum SessionAction {
    Get,
    /// Asks for the audio languages that the stream has now.
    Languages,
    /// Trickled candidates or an ICE restart. The fragment is in base64, because JSON escapes could sextuple its size.
    Patch {
        if_match: Option<String>,
        fragment: String,
    },
    Delete,
}

/// The query to the session's node.
#[derive(Serialize, Deserialize)]
struct WebrtcSession(SessionUrl, SessionAction);

impl PeerQuery for WebrtcSession {
    const NAME: &str = "webrtcSession";
    const CALLERS: Callers = Callers::Any;
    type Response = SessionOutcome;
}

/// The result of an action. It is not an HTTP response, so that an edge cannot choose what another node sends.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum SessionOutcome {
    Done,
    Languages(Vec<String>),
    Deleted,
    Restarted { fragment: String, tag: String },
    NotFound,
    Malformed,
    Stale,
    PreconditionRequired,
    Busy,
}

/// Creates a session's secret: a version 4 UUID that starts with the node's tag and keeps 90 random bits.
pub(super) fn new_secret(server: &WebrtcServer) -> Uuid {
    server.cluster.get().map_or_else(Uuid::new_v4, |cluster| tagged_secret(cluster.id()))
}

fn tagged_secret(node: NodeId) -> Uuid {
    let random = Uuid::new_v4();
    let (_, middle, version, rest) = random.as_fields();
    Uuid::from_fields(tag(node), middle, version, rest)
}

/// The lower half of a node's id, which is random.
const fn tag(node: NodeId) -> u32 {
    node.0 as u32
}

pub(super) fn add_queries(server: &Arc<WebrtcServer>, router: &mut QueryRouter) {
    router.add(server, async |server, _, WebrtcSession(url, action)| Some(url.perform_here(&server, action).await));
}

impl SessionAction {
    pub(super) fn patch(if_match: Option<String>, fragment: &[u8]) -> Self {
        Self::Patch { if_match, fragment: STANDARD.encode(fragment) }
    }
}

impl SessionUrl {
    pub(super) fn new(secret: Uuid, role: Role) -> Self {
        Self { secret, is_publisher: role == Role::Publisher }
    }

    /// Whether the session is here or could be on another node.
    pub(super) fn may_exist(self, server: &WebrtcServer) -> bool {
        self.find(server).is_some() || self.other_node(server).is_some()
    }

    /// Performs an action on the session's node.
    pub(super) async fn perform(self, server: &WebrtcServer, action: SessionAction) -> Result<HttpResponse, HttpError> {
        let outcome = match self.other_node(server).filter(|_| self.find(server).is_none()) {
            Some(node) => self.forward(server, node, action).await.ok_or_else(|| {
                HttpError::RetryLater(ErrorCode::Unavailable, "the session's node does not answer".into())
            })?,
            None => self.perform_here(server, action).await,
        };
        match outcome {
            SessionOutcome::Done => Ok(nothing()),
            SessionOutcome::Languages(languages) => {
                let mut response = nothing();
                add_languages(response.headers_mut(), &languages);
                Ok(response)
            }
            SessionOutcome::Deleted => Ok(ok("text/plain; charset=utf-8", Body::default())),
            SessionOutcome::Restarted { fragment, tag } => {
                let mut response = ok(FRAGMENT, Body::from(fragment));
                response.headers_mut().extend(HeaderValue::from_str(&tag).map(|tag| (ETAG, tag)));
                Ok(response)
            }
            SessionOutcome::NotFound => Err(GONE),
            SessionOutcome::Malformed => Err(HttpError::Bad("the SDP fragment is not valid UTF-8".into())),
            SessionOutcome::Stale => Err(HttpError::Stale),
            SessionOutcome::PreconditionRequired => Err(HttpError::PreconditionRequired),
            SessionOutcome::Busy => Err(HttpError::RetryLater(ErrorCode::Unavailable, "the session is busy".into())),
        }
    }

    fn find(self, server: &WebrtcServer) -> Option<Arc<SessionRecord<Details>>> {
        let role = if self.is_publisher { Role::Publisher } else { Role::Reader };
        server.sessions.get(self.secret).filter(|record| record.role() == Some(role))
    }

    /// The other member that the secret names. A node that is down has lost its sessions.
    fn other_node(self, server: &WebrtcServer) -> Option<NodeId> {
        let cluster = server.cluster.get()?;
        let state = cluster.state().read();
        let mut running = state.members().iter().filter(|(_, member)| member.state != MemberState::Down);
        running.find(|(node, _)| *node != cluster.id() && tag(*node) == self.secret.as_fields().0).map(|(node, _)| node)
    }

    async fn forward(self, server: &WebrtcServer, node: NodeId, action: SessionAction) -> Option<SessionOutcome> {
        static IN_FLIGHT: Semaphore = Semaphore::const_new(WEBRTC_FORWARDS_MAX);
        let _turn = timeout(FORWARD_TIMEOUT, IN_FLIGHT.acquire()).await.ok()?.ok()?;
        query::ask_slowly(server.cluster.get()?, node, &WebrtcSession(self, action), FORWARD_TIMEOUT).await.ok()
    }

    async fn perform_here(self, server: &WebrtcServer, action: SessionAction) -> SessionOutcome {
        let Some(record) = self.find(server) else { return SessionOutcome::NotFound };
        match action {
            SessionAction::Get => SessionOutcome::Done,
            SessionAction::Languages => {
                let stream = record.details.audio_path.get().and_then(|path| server.services.fabric.stream(path));
                SessionOutcome::Languages(stream.map_or_default(|stream| published_languages(&stream)))
            }
            SessionAction::Patch { if_match, fragment } => patch(server, &record, if_match.as_deref(), &fragment).await,
            SessionAction::Delete => {
                record.stop(StopReason::Deleted);
                SessionOutcome::Deleted
            }
        }
    }
}

async fn patch(
    server: &WebrtcServer,
    record: &SessionRecord<Details>,
    if_match: Option<&str>,
    encoded: &str,
) -> SessionOutcome {
    let Ok(bytes) = STANDARD.decode(encoded) else { return SessionOutcome::Malformed };
    let Some(received) = fragment::parse(&bytes) else { return SessionOutcome::Malformed };
    if let Some(screen) = ScreenSize::find(&bytes) {
        *record.details.screen.lock() = Some(screen);
    }
    let update = {
        let mut ice = record.details.ice.lock();
        match ice.check(if_match) {
            Ok(()) => ice.handle_input(received.credentials),
            Err(HttpError::Stale) => return SessionOutcome::Stale,
            Err(_) => return SessionOutcome::PreconditionRequired,
        }
    };
    if update != IceUpdate::Late {
        record.details.permits.lock().add(received.addresses.iter());
    }
    let IceUpdate::Restart(remote) = update else { return SessionOutcome::Done };
    let (answer, answered) = oneshot::channel();
    if record.details.restarts.get().is_none_or(|restarts| restarts.send(IceRestart { remote, answer }).is_err()) {
        return SessionOutcome::NotFound;
    }
    match timeout(RESTART_TIMEOUT, answered).await {
        Ok(Ok(local)) => {
            SessionOutcome::Restarted { fragment: restarted(&local, &server.candidates()), tag: entity_tag(&local) }
        }
        Ok(Err(_)) => SessionOutcome::NotFound,
        Err(_) => SessionOutcome::Busy,
    }
}

/// The SDP fragment that answers an ICE restart (RFC 9725 section 4.3.3).
fn restarted(local: &IceCredentials, candidates: &[Candidate]) -> String {
    let mut text = format!(
        "a=ice-lite\r\na=ice-options:trickle\r\na=ice-ufrag:{}\r\na=ice-pwd:{}\r\nm=audio 9 UDP/TLS/RTP/SAVPF 0\r\na=mid:0\r\n",
        local.ufrag, local.password
    );
    for (place, candidate) in candidates.iter().enumerate() {
        text += &format!("a=candidate:{}\r\n", candidate.to_attribute(place));
    }
    text + "a=end-of-candidates\r\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_names_its_node() {
        let [one, other] = [(); 2].map(|()| tagged_secret(NodeId(0x1234_5678_9abc_def0)));
        assert!(one.to_string().starts_with("9abcdef0-") && one != other, "{one} {other}");
        assert_eq!(one.get_version_num(), 4);
    }
}
