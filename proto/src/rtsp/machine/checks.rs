//! Request validation that runs before method dispatch.

use super::super::{Method, Request, Response, StatusCode};
use super::action::State;
use super::server::ServerMachine;

impl ServerMachine {
    /// Checks the version, method, options, session and state, in that order.
    pub(super) fn check(&self, request: &Request) -> Result<(), Response> {
        if request.version.major != 1 {
            return Err(Response::new(StatusCode::VERSION_NOT_SUPPORTED));
        }
        match request.method {
            Method::Other(_) => return Err(not_implemented(StatusCode::NOT_IMPLEMENTED)),
            Method::Redirect => return Err(not_implemented(StatusCode::METHOD_NOT_ALLOWED)),
            _ => {}
        }
        check_options(request)?;
        self.check_session(request)?;
        self.check_state(&request.method)
    }

    /// A `Session` header must match this session, and is required from PLAY onwards (RFC 2326 section 12.37).
    fn check_session(&self, request: &Request) -> Result<(), Response> {
        let open = self.state() != State::Init;
        let provided = request.headers.get("Session").map(|value| value.split(';').next().unwrap_or_default().trim());
        let known = match provided {
            Some(id) => open && id == self.session_id(),
            None => !open || !needs_session(&request.method),
        };
        // Players may send a stale session id with OPTIONS and DESCRIBE.
        if known || matches!(request.method, Method::Options | Method::Describe) {
            return Ok(());
        }
        Err(Response::new(StatusCode::SESSION_NOT_FOUND))
    }

    fn check_state(&self, method: &Method) -> Result<(), Response> {
        if self.allowed().contains(method) { Ok(()) } else { Err(self.not_in_this_state()) }
    }

    /// The methods that are valid in the current state (RFC 2326 appendix A.2).
    fn allowed(&self) -> Vec<Method> {
        let now: &[Method] = match (self.state(), self.tracks().is_empty()) {
            (State::Init, _) => &[Method::Announce, Method::Setup],
            (State::ReadyToPlay, _) => &[Method::Setup, Method::Play, Method::Pause],
            (State::ReadyToRecord, true) => &[Method::Setup],
            (State::ReadyToRecord, false) => &[Method::Setup, Method::Record, Method::Pause],
            // Some players repeat PLAY as a keepalive.
            (State::Playing, _) => &[Method::Play, Method::Pause],
            (State::Recording, _) => &[Method::Record, Method::Pause],
        };
        [ALWAYS_ALLOWED, now].concat()
    }

    pub(super) fn not_in_this_state(&self) -> Response {
        let names: Vec<String> = self.allowed().iter().map(|method| method.name().to_owned()).collect();
        Response::new(StatusCode::METHOD_NOT_VALID_IN_THIS_STATE).with("Allow", names.join(", "))
    }
}

/// Rejects required options, since none are supported (RFC 2326 section 12.32). The exception is the ONVIF back
/// channel: the client gets a description without one, because go2rtc would otherwise reconnect and retry.
fn check_options(request: &Request) -> Result<(), Response> {
    let required = request.headers.list("Require").chain(request.headers.list("Proxy-Require"));
    let unknown = required.filter(|option| !option.eq_ignore_ascii_case(BACK_CHANNEL)).collect::<Vec<_>>().join(", ");
    if unknown.is_empty() {
        return Ok(());
    }
    Err(Response::new(StatusCode::OPTION_NOT_SUPPORTED).with("Unsupported", unknown))
}

/// Whether the client accepts SDP (RFC 2326 section 12.1).
pub(super) fn accepts_sdp(request: &Request) -> bool {
    let mut accepted = request.headers.list("Accept").map(|media| media.split(';').next().unwrap_or_default().trim());
    let none = request.headers.get("Accept").is_none_or(|value| value.trim().is_empty());
    none || accepted
        .any(|media| ["application/sdp", "application/*", "*/*"].iter().any(|ok| ok.eq_ignore_ascii_case(media)))
}

/// Whether the request body is SDP, which is assumed if `Content-Type` is missing.
pub(super) fn is_sdp(request: &Request) -> bool {
    let content_type = request.headers.get("Content-Type").unwrap_or(SDP_TYPE);
    content_type.split(';').next().unwrap_or_default().trim().eq_ignore_ascii_case(SDP_TYPE)
}

fn needs_session(method: &Method) -> bool {
    matches!(method, Method::Play | Method::Pause | Method::Record | Method::Teardown)
}

fn not_implemented(status: StatusCode) -> Response {
    Response::new(status).with("Allow", PUBLIC)
}

const ALWAYS_ALLOWED: &[Method] =
    &[Method::Options, Method::Describe, Method::GetParameter, Method::SetParameter, Method::Teardown];

/// ONVIF Streaming Specification, section 5.3.
const BACK_CHANNEL: &str = "www.onvif.org/ver20/backchannel";

/// The supported methods (RFC 2326 section 10.1).
pub(super) const PUBLIC: &str =
    "DESCRIBE, ANNOUNCE, SETUP, PLAY, RECORD, PAUSE, GET_PARAMETER, SET_PARAMETER, TEARDOWN, OPTIONS";

/// The only supported description format.
pub(super) const SDP_TYPE: &str = "application/sdp";
