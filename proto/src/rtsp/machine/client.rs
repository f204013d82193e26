//! The client state machine: builds requests, answers challenges and tracks the session.
//!
//! It tolerates responses without `CSeq`, missing or multiple session ids, and bases that are not valid URLs. See
//! [`urls`] for how track and session URLs are resolved.

mod urls;

use core::time::Duration;

use bytes::Bytes;

use super::super::auth::Challenge;
use super::super::uri::without_user_info;
use super::super::{Method, Request, RequestUri, Response, StatusCode, Transport, UserInfo};
use super::checks::SDP_TYPE;
use crate::rtp::mikey::key_management_header;
use urls::SessionUrls;

/// The client side of one session, with one request in flight at a time. Send the request that a builder method
/// returns, pass the response to [`ClientMachine::response`], and send any retry that it returns.
#[derive(Debug)]
pub struct ClientMachine {
    urls: SessionUrls,
    user_info: Option<UserInfo>,
    agent: Option<String>,
    wants_back_channel: bool,
    client_nonce: String,
    cseq: u32,
    challenge: Option<(Challenge, u32)>,
    session: Option<ClientSession>,
    waiting: Option<InFlightRequest>,
}

#[derive(Debug)]
struct ClientSession {
    id: String,
    timeout: Duration,
    /// Whether a track has been set up in this session.
    is_set_up: bool,
}

#[derive(Debug)]
struct InFlightRequest {
    request: Request,
    /// The number of times the request has been sent with credentials.
    auth_attempts: u32,
}

/// The result of handling a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientEvent {
    /// The server requires authentication. Send this request.
    Retry(Request),
    /// The final response to the request, with any status.
    Done(Method, Response),
    /// An unsolicited or provisional response, which should be ignored.
    Stray,
}

impl ClientMachine {
    /// Creates a client for `uri`, which may contain credentials. `client_nonce` is a random string.
    pub fn new(uri: &str, client_nonce: impl Into<String>) -> Self {
        Self {
            urls: SessionUrls::of(&without_user_info(uri)),
            user_info: RequestUri::parse(uri).ok().and_then(|uri| uri.user_info),
            agent: None,
            wants_back_channel: false,
            client_nonce: client_nonce.into(),
            cseq: 0,
            challenge: None,
            session: None,
            waiting: None,
        }
    }

    /// Sends `User-Agent` with every request. Some cameras reject requests without it.
    #[must_use]
    pub fn with_agent(mut self, agent: impl Into<String>) -> Self {
        self.agent = Some(agent.into());
        self
    }

    /// Makes all further requests ask for the back channel (ONVIF Streaming Specification section 5.3).
    pub const fn require_back_channel(&mut self) {
        self.wants_back_channel = true;
    }

    /// Stops sending credentials, because the server no longer accepts them.
    pub fn forget_login(&mut self) {
        self.user_info = None;
    }

    /// Returns the target URL if `response` is a redirect (RFC 2326 section 11.3). The credentials in `from` are kept
    /// if the host is the same and the new URL has none of its own.
    pub fn moved(from: &str, response: &Response) -> Option<String> {
        urls::moved(from, response)
    }

    /// Builds an OPTIONS request.
    pub fn options(&mut self) -> Request {
        self.send(Request::new(Method::Options, self.urls.stream()))
    }

    /// Builds a DESCRIBE request.
    pub fn describe(&mut self) -> Request {
        self.send(Request::new(Method::Describe, self.urls.stream()).with("Accept", SDP_TYPE))
    }

    /// Sets the description's session-level control attribute, which gives the URL for PLAY and later requests.
    pub fn described(&mut self, control: Option<&str>) {
        self.urls.set_session(control);
    }

    /// Switches to the next candidate session URL. Returns `false` if there is none.
    pub fn try_other_session_url(&mut self) -> bool {
        self.urls.try_other_session()
    }

    /// Returns the candidate URLs for a track's control attribute, most likely first. There is at least one.
    pub fn track_urls(&self, control: &str) -> Vec<String> {
        self.urls.track(control)
    }

    /// Builds an ANNOUNCE request.
    pub fn announce(&mut self, sdp: impl Into<Bytes>) -> Request {
        self.send(Request::new(Method::Announce, self.urls.stream()).with_body(SDP_TYPE, sdp))
    }

    /// Builds a SETUP request for the track with this control attribute.
    pub fn setup(&mut self, control: &str, transport: &Transport) -> Request {
        let url = self.urls.track(control).swap_remove(0);
        self.setup_at(&url, transport)
    }

    /// Builds a SETUP request for the track at this URL.
    pub fn setup_at(&mut self, url: &str, transport: &Transport) -> Request {
        self.send(Request::new(Method::Setup, url).with("Transport", transport.to_string()))
    }

    /// Like [`Self::setup_at`], with the client's SRTP key as a MIKEY message in Base64.
    pub fn setup_with_key(&mut self, url: &str, transport: &Transport, mikey: &str) -> Request {
        let request = Request::new(Method::Setup, url).with("Transport", transport.to_string());
        self.send(request.with("KeyMgmt", key_management_header(url, mikey)))
    }

    /// Builds a PLAY request.
    pub fn play(&mut self) -> Request {
        self.play_from(None, None)
    }

    /// Builds a PLAY request with a start position (`Range`) and speed (`Scale`) (RFC 2326 sections 12.29 and 12.34).
    pub fn play_from(&mut self, range: Option<&str>, scale: Option<&str>) -> Request {
        let mut request = Request::new(Method::Play, self.urls.session()).with("Range", range.unwrap_or("npt=0-"));
        if let Some(scale) = scale {
            request = request.with("Scale", scale);
        }
        self.send(request)
    }

    /// Builds a RECORD request.
    pub fn record(&mut self) -> Request {
        self.send(Request::new(Method::Record, self.urls.session()).with("Range", "npt=0-"))
    }

    /// Builds a PAUSE request.
    pub fn pause(&mut self) -> Request {
        self.send(Request::new(Method::Pause, self.urls.session()))
    }

    /// Builds a keepalive request.
    pub fn keep_alive(&mut self) -> Request {
        self.send(Request::new(Method::GetParameter, self.urls.session()))
    }

    /// Builds a TEARDOWN request.
    pub fn teardown(&mut self) -> Request {
        self.send(Request::new(Method::Teardown, self.urls.session()))
    }

    /// The session id, once the server has assigned one.
    pub fn session_id(&self) -> Option<&str> {
        self.session.as_ref().map(|session| session.id.as_str())
    }

    /// The server's session timeout, which defaults to 60 seconds (RFC 2326 section 12.37).
    pub fn session_timeout(&self) -> Duration {
        self.session.as_ref().map_or(DEFAULT_TIMEOUT, |session| session.timeout)
    }

    /// Handles a response.
    pub fn response(&mut self, response: Response) -> ClientEvent {
        let cseq = response.headers.get("CSeq").and_then(|cseq| cseq.trim().parse().ok());
        // A response without `CSeq` belongs to the last request.
        let Some(waiting) = self.waiting.take_if(|_| cseq.is_none_or(|cseq: u32| cseq == self.cseq)) else {
            return ClientEvent::Stray;
        };
        if response.status.code() < StatusCode::OK.code() {
            self.waiting = Some(waiting);
            return ClientEvent::Stray;
        }
        if let Some(retry) = self.retry(&waiting, &response) {
            return ClientEvent::Retry(retry);
        }
        self.update_state(&waiting.request.method, &response);
        ClientEvent::Done(waiting.request.method, response)
    }

    fn retry(&mut self, waiting: &InFlightRequest, response: &Response) -> Option<Request> {
        if response.status != StatusCode::UNAUTHORIZED || self.user_info.is_none() {
            return None;
        }
        let stale = response.headers.get_all("WWW-Authenticate").any(|value| {
            let lower = value.to_ascii_lowercase().replace(['"', ' '], "");
            lower.contains("stale=true")
        });
        let challenge = Challenge::choose(response.headers.get_all("WWW-Authenticate"))?;
        let same = self.challenge.as_ref().is_some_and(|(known, _)| *known == challenge);
        let was_fresh = self.challenge.as_ref().is_some_and(|(_, answers)| *answers == 1);
        // The nonce cannot have been too old, so the password is wrong. Cameras count each attempt towards a lockout.
        if waiting.auth_attempts > 0 && (same || !stale && was_fresh) || waiting.auth_attempts >= AUTH_ATTEMPTS_MAX {
            return None;
        }
        self.challenge = Some((challenge, 0));
        Some(self.send_again(waiting.request.clone(), waiting.auth_attempts))
    }

    fn update_state(&mut self, method: &Method, response: &Response) {
        if !response.status.is_success() {
            return;
        }
        if let Some(value) = response.headers.get("Session") {
            self.update_session(value, *method == Method::Setup);
        }
        match method {
            Method::Describe => {
                let headers = &response.headers;
                let mut bases = headers.get_all("Content-Base").chain(headers.get_all("Content-Location"));
                if let Some(base) = bases.find(|base| !base.trim().is_empty()) {
                    self.urls.set_base(base);
                }
            }
            Method::Teardown => self.session = None,
            _ => {}
        }
    }

    /// Some servers send the timeout in only one response, and some create a session per track. Like FFmpeg, this keeps
    /// the first session in which a track was set up.
    fn update_session(&mut self, value: &str, is_set_up: bool) {
        let mut parts = value.split(';').map(str::trim);
        let id = parts.next().unwrap_or_default();
        if id.is_empty() {
            return;
        }
        let timeout = parts.find_map(|part| {
            let (name, value) = part.split_once('=')?;
            let seconds = name.trim().eq_ignore_ascii_case("timeout").then(|| value.trim().parse().ok())?;
            seconds.filter(|seconds| *seconds > 0).map(Duration::from_secs)
        });
        let known = self.session.take();
        let timeout = timeout.or(known.as_ref().map(|known| known.timeout)).unwrap_or(DEFAULT_TIMEOUT);
        self.session = Some(match known {
            Some(known) if known.is_set_up => ClientSession { timeout, ..known },
            _ => ClientSession { id: id.to_owned(), timeout, is_set_up },
        });
    }

    fn send(&mut self, request: Request) -> Request {
        self.send_again(request, 0)
    }

    fn send_again(&mut self, mut request: Request, auth_attempts: u32) -> Request {
        self.cseq = self.cseq.wrapping_add(1);
        request.headers.set("CSeq", self.cseq.to_string());
        if let Some(agent) = &self.agent {
            request.headers.set("User-Agent", agent.clone());
        }
        if self.wants_back_channel {
            request.headers.set("Require", "www.onvif.org/ver20/backchannel");
        }
        if let Some(session) = &self.session {
            request.headers.set("Session", session.id.clone());
        }
        let answered = self.authorize(&mut request);
        self.waiting =
            Some(InFlightRequest { request: request.clone(), auth_attempts: auth_attempts + u32::from(answered) });
        request
    }

    fn authorize(&mut self, request: &mut Request) -> bool {
        let (Some((challenge, count)), Some(UserInfo { user, password })) = (&mut self.challenge, &self.user_info)
        else {
            return false;
        };
        *count = count.saturating_add(1);
        let nonce = (self.client_nonce.as_str(), *count);
        let credentials = challenge.answer(&request.method, &request.uri, user, password, nonce);
        request.headers.set("Authorization", credentials.to_header());
        true
    }
}

/// Allows retries for a nonce that expired or came from an earlier connection. Further challenges count as a refusal.
const AUTH_ATTEMPTS_MAX: u32 = 3;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests;
