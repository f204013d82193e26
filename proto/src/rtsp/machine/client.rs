//! The client's end of a session: builds requests, answers challenges, remembers the session.
//!
//! Lenient about what servers say of it: answers without a number, sessions without a name or with several, bases that are
//! no URLs. What a track or the whole session is asked by is in [`urls`].

mod urls;

use core::time::Duration;

use bytes::Bytes;

use super::super::auth::Challenge;
use super::super::uri::without_user_info;
use super::super::{Method, Request, RequestUri, Response, StatusCode, Transport, UserInfo};
use super::checks::SDP_TYPE;
use urls::SessionUrls;

/// Requests of one session, one at a time: send what a builder gives, hand what comes back to
/// [`ClientMachine::response`], send what it asks to be sent again.
#[derive(Debug)]
pub struct ClientMachine {
    urls: SessionUrls,
    user_info: Option<UserInfo>,
    agent: Option<String>,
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
    /// A track is set up in it.
    is_set_up: bool,
}

#[derive(Debug)]
struct InFlightRequest {
    request: Request,
    /// How often it has been sent with credentials.
    answers: u32,
}

/// What came of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientEvent {
    /// The server wants credentials: send this.
    Retry(Request),
    /// The response to the request, whatever its status.
    Done(Method, Response),
    /// A response to nothing we asked; to be passed over.
    Stray,
}

impl ClientMachine {
    /// A client of the stream at `uri`, which may bear user and password. `client_nonce` is random text.
    pub fn new(uri: &str, client_nonce: impl Into<String>) -> Self {
        Self {
            urls: SessionUrls::of(&without_user_info(uri)),
            user_info: RequestUri::parse(uri).ok().and_then(|uri| uri.user_info),
            agent: None,
            client_nonce: client_nonce.into(),
            cseq: 0,
            challenge: None,
            session: None,
            waiting: None,
        }
    }

    /// The same, which says in each request what it is: some cameras let nobody in who does not.
    #[must_use]
    pub fn with_agent(mut self, agent: impl Into<String>) -> Self {
        self.agent = Some(agent.into());
        self
    }

    /// The URL that a response sends the client of `from` to, if it does (RFC 2326 section 11.3). User and password go along
    /// where the host is the same, and where the new URL has none of its own.
    pub fn moved(from: &str, response: &Response) -> Option<String> {
        urls::moved(from, response)
    }

    /// What can be asked.
    pub fn options(&mut self) -> Request {
        self.send(Request::new(Method::Options, self.urls.stream()))
    }

    /// The description.
    pub fn describe(&mut self) -> Request {
        self.send(Request::new(Method::Describe, self.urls.stream()).with("Accept", SDP_TYPE))
    }

    /// Takes the control of the session as a whole from the description: the URL that PLAY and all after it are for.
    pub fn described(&mut self, control: Option<&str>) {
        self.urls.set_session(control);
    }

    /// What is asked of the session from now on is asked by another URL that may be meant as well; false when there is none.
    pub fn try_other_session_url(&mut self) -> bool {
        self.urls.try_other_session()
    }

    /// The URLs that the track with this control may be known by, the likeliest first; one at least.
    pub fn track_urls(&self, control: &str) -> Vec<String> {
        self.urls.track(control)
    }

    /// Describes what is to be sent.
    pub fn announce(&mut self, sdp: impl Into<Bytes>) -> Request {
        self.send(Request::new(Method::Announce, self.urls.stream()).with_body(SDP_TYPE, sdp))
    }

    /// Sets up the track with this control of the description.
    pub fn setup(&mut self, control: &str, transport: &Transport) -> Request {
        let url = self.urls.track(control).swap_remove(0);
        self.setup_at(&url, transport)
    }

    /// Sets up the track with this URL.
    pub fn setup_at(&mut self, url: &str, transport: &Transport) -> Request {
        self.send(Request::new(Method::Setup, url).with("Transport", transport.to_string()))
    }

    /// Starts receiving.
    pub fn play(&mut self) -> Request {
        self.play_from(None, None)
    }

    /// Starts receiving from somewhere else than the present, or at another speed: the headers `Range` and `Scale`
    /// (RFC 2326 sections 12.29 and 12.34).
    pub fn play_from(&mut self, range: Option<&str>, scale: Option<&str>) -> Request {
        let mut request = Request::new(Method::Play, self.urls.session()).with("Range", range.unwrap_or("npt=0-"));
        if let Some(scale) = scale {
            request = request.with("Scale", scale);
        }
        self.send(request)
    }

    /// Starts sending.
    pub fn record(&mut self) -> Request {
        self.send(Request::new(Method::Record, self.urls.session()).with("Range", "npt=0-"))
    }

    /// Stops for a while.
    pub fn pause(&mut self) -> Request {
        self.send(Request::new(Method::Pause, self.urls.session()))
    }

    /// A sign of life.
    pub fn keep_alive(&mut self) -> Request {
        self.send(Request::new(Method::GetParameter, self.urls.session()))
    }

    /// Ends the session.
    pub fn teardown(&mut self) -> Request {
        self.send(Request::new(Method::Teardown, self.urls.session()))
    }

    /// The id of the session, once there is one.
    pub fn session_id(&self) -> Option<&str> {
        self.session.as_ref().map(|session| session.id.as_str())
    }

    /// How long the server waits for a sign of life; 60 seconds when it does not say (RFC 2326 section 12.37).
    pub fn session_timeout(&self) -> Duration {
        self.session.as_ref().map_or(DEFAULT_TIMEOUT, |session| session.timeout)
    }

    /// Handles a response.
    pub fn response(&mut self, response: Response) -> ClientEvent {
        let cseq = response.headers.get("CSeq").and_then(|cseq| cseq.trim().parse().ok());
        // Who sends no number answers the last request.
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
        self.learn(&waiting.request.method, &response);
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
        // Answered already and not merely too late: the password is wrong.
        if waiting.answers > 0 && (same || !stale && waiting.answers > 1) || waiting.answers >= ANSWERS_MAX {
            return None;
        }
        self.challenge = Some((challenge, 0));
        Some(self.send_again(waiting.request.clone(), waiting.answers))
    }

    fn learn(&mut self, method: &Method, response: &Response) {
        if !response.status.is_success() {
            return;
        }
        if let Some(value) = response.headers.get("Session") {
            self.learn_session(value, *method == Method::Setup);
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

    /// Some servers name the timeout in one answer only, and some give each track a session of its own: the first one that a
    /// track was set up in is kept, as FFmpeg does it.
    fn learn_session(&mut self, value: &str, is_set_up: bool) {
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

    fn send_again(&mut self, mut request: Request, answers: u32) -> Request {
        self.cseq = self.cseq.wrapping_add(1);
        request.headers.set("CSeq", self.cseq.to_string());
        if let Some(agent) = &self.agent {
            request.headers.set("User-Agent", agent.clone());
        }
        if let Some(session) = &self.session {
            request.headers.set("Session", session.id.clone());
        }
        let answered = self.authorize(&mut request);
        self.waiting = Some(InFlightRequest { request: request.clone(), answers: answers + u32::from(answered) });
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

/// A nonce may have run out, or belong to an earlier connection; a server that goes on asking does not want us.
const ANSWERS_MAX: u32 = 3;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests;
