//! The server state machine.
//!
//! Each connection has one machine and one session. [`ServerMachine::request`] returns either a response or an action
//! with a [`PendingRequest`]. Once the application has decided, [`ServerMachine::answer`] builds the response and
//! updates the state. Answer each request before passing in the next.

use super::super::auth::Credentials;
use super::super::uri::without_user_info;
use super::super::{Method, Mode, Request, RequestUri, Response, StatusCode, Transport};
use super::action::{Action, Outcome, PendingRequest, RtpInfo, State};
use super::checks::{PUBLIC, SDP_TYPE, accepts_sdp, is_sdp};
use super::setup::{ServerCapabilities, SetUpTrack, announced_track, channels_free, choose, same_transport};
use crate::limits::TRACKS_MAX;

/// The state of one session.
#[derive(Debug)]
pub struct ServerMachine {
    session_id: String,
    capabilities: ServerCapabilities,
    state: State,
    path: String,
    /// The path and query of the last DESCRIBE or ANNOUNCE.
    last_target: (String, String),
    /// The control attributes of the announced tracks.
    controls: Vec<String>,
    tracks: Vec<SetUpTrack>,
    /// Whether PLAY has succeeded with the current tracks.
    has_played: bool,
}

impl ServerMachine {
    /// Creates a machine for a new connection. The session id must be unguessable.
    pub fn new(session_id: String, capabilities: ServerCapabilities) -> Self {
        Self {
            session_id,
            capabilities,
            state: State::Init,
            path: String::new(),
            last_target: (String::new(), String::new()),
            controls: Vec::new(),
            tracks: Vec::new(),
            has_played: false,
        }
    }

    /// Allows only interleaved transport from now on, because the connection is a tunnel.
    pub const fn restrict_to_interleaved(&mut self) {
        (self.capabilities.udp, self.capabilities.multicast) = (None, false);
    }

    /// The current session state.
    pub const fn state(&self) -> State {
        self.state
    }

    /// The id of the session.
    pub fn session_id(&self) -> &str {
        &self.session_id
    }

    /// The path of the session; empty before the first ANNOUNCE or SETUP.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// The tracks in the order they were set up.
    pub fn tracks(&self) -> &[SetUpTrack] {
        &self.tracks
    }

    /// Returns the track that uses an interleaved channel, and whether the channel carries RTCP.
    pub fn track_of_channel(&self, channel: u8) -> Option<(usize, bool)> {
        self.tracks.iter().find_map(|track| {
            let channels = track.transport.interleaved?;
            [(channels.rtp, false), (channels.rtcp, true)]
                .into_iter()
                .find_map(|(own, rtcp)| (own == channel).then_some((track.track, rtcp)))
        })
    }

    /// Handles a request and returns the action to take.
    pub fn request(&mut self, request: &Request) -> Action {
        self.try_request(request).unwrap_or_else(|response| self.respond(request, response))
    }

    /// Builds the response to a pending request and advances the state. A mismatched outcome yields a 500.
    #[expect(clippy::needless_pass_by_value, reason = "a request is answered once")]
    pub fn answer(&mut self, pending: PendingRequest, outcome: Outcome) -> Response {
        let response = self.apply_outcome(&pending, outcome);
        self.finish(response, pending.cseq.as_deref())
    }

    fn try_request(&mut self, request: &Request) -> Result<Action, Response> {
        self.check(request)?;
        let mut uri = RequestUri::parse(&request.uri).map_err(|_| Response::new(StatusCode::BAD_REQUEST))?;
        self.restore_query(&request.method, &mut uri);
        match request.method {
            Method::Options => Ok(self.respond(request, Response::new(StatusCode::OK).with("Public", PUBLIC))),
            Method::GetParameter => Ok(self.respond(request, Response::new(StatusCode::OK))),
            Method::SetParameter if request.body.trim_ascii().is_empty() => {
                Ok(self.respond(request, Response::new(StatusCode::OK)))
            }
            Method::SetParameter => Err(Response::new(StatusCode::PARAMETER_NOT_UNDERSTOOD)),
            Method::Describe => Self::describe(request, uri),
            Method::Announce => Self::announce(request, uri),
            Method::Setup => self.setup(request, uri),
            Method::Play | Method::Record | Method::Pause => self.control(request, uri),
            Method::Teardown => Ok(self.teardown(request)),
            Method::Redirect | Method::Other(_) => Err(Response::new(StatusCode::NOT_IMPLEMENTED)),
        }
    }

    fn describe(request: &Request, uri: RequestUri) -> Result<Action, Response> {
        if !accepts_sdp(request) {
            return Err(Response::new(StatusCode::NOT_ACCEPTABLE));
        }
        let (pending, authorization) = (PendingRequest::new(request, &uri), credentials(request, &uri));
        Ok(Action::Describe { pending, path: uri.path, query: uri.query, authorization })
    }

    fn announce(request: &Request, uri: RequestUri) -> Result<Action, Response> {
        if !is_sdp(request) {
            return Err(Response::new(StatusCode::UNSUPPORTED_MEDIA_TYPE));
        }
        let (pending, authorization) = (PendingRequest::new(request, &uri), credentials(request, &uri));
        let sdp = request.body.clone();
        Ok(Action::Announce { pending, path: uri.path, query: uri.query, authorization, sdp })
    }

    fn setup(&self, request: &Request, mut uri: RequestUri) -> Result<Action, Response> {
        let record = self.state == State::ReadyToRecord;
        if let Some(track) = announced_track(&self.controls, &without_user_info(&request.uri), &self.path) {
            (uri.path, uri.track) = (self.path.clone(), Some(track));
            self.restore_query(&request.method, &mut uri);
        }
        self.check_same_path(&uri)?;
        let track = uri.track.unwrap_or(0);
        let others: Vec<SetUpTrack> = self.tracks.iter().filter(|known| known.track != track).cloned().collect();
        // FFmpeg-based readers that receive nothing over UDP pause and set up all tracks again over TCP.
        let may_switch = self.state == State::ReadyToPlay && self.has_played;
        if others.len() < self.tracks.len() && !may_switch {
            return Err(self.not_in_this_state());
        }
        if track >= if record { self.controls.len() } else { TRACKS_MAX } {
            return Err(Response::new(StatusCode::NOT_FOUND));
        }
        let offers = Transport::parse_list(request.headers.get("Transport").unwrap_or_default());
        let unwanted = if record { Mode::Play } else { Mode::Record };
        if offers.iter().any(|offer| offer.mode == Some(unwanted)) {
            return Err(self.not_in_this_state());
        }
        let compatible = choose(offers.clone(), &self.capabilities, &others, record);
        let switches_transport = compatible.is_none() && may_switch;
        let transport = compatible
            .or_else(|| choose(offers, &self.capabilities, &[], record).filter(|_| switches_transport))
            .ok_or_else(|| Response::new(StatusCode::UNSUPPORTED_TRANSPORT))?;
        let mut pending = PendingRequest::new(request, &uri);
        (pending.track, pending.switches_transport) = (track, switches_transport);
        let authorization = credentials(request, &uri);
        let track = uri.track;
        Ok(Action::Setup { pending, path: uri.path, query: uri.query, authorization, track, transport, record })
    }

    /// PLAY, RECORD and PAUSE apply to the whole session, so the track that some old players specify is ignored.
    fn control(&self, request: &Request, uri: RequestUri) -> Result<Action, Response> {
        self.check_same_path(&uri)?;
        let (pending, authorization) = (PendingRequest::new(request, &uri), credentials(request, &uri));
        Ok(match request.method {
            Method::Play => {
                let range = request.headers.get("Range").map(str::to_owned);
                Action::Play {
                    pending,
                    query: uri.query,
                    authorization,
                    range,
                    already_playing: self.state == State::Playing,
                }
            }
            Method::Record => Action::Record { pending, query: uri.query, authorization },
            _ => Action::Pause { pending },
        })
    }

    fn teardown(&mut self, request: &Request) -> Action {
        let response = self.finish(Response::new(StatusCode::OK), request.headers.get("CSeq"));
        self.state = State::Init;
        self.tracks.clear();
        self.controls.clear();
        self.path.clear();
        Action::Teardown(response)
    }

    /// A session covers one stream (RFC 2326 section 11.3.11). `*` and an empty path refer to that stream.
    fn check_same_path(&self, uri: &RequestUri) -> Result<(), Response> {
        if self.state == State::Init || uri.path.is_empty() || uri.path == self.path {
            return Ok(());
        }
        Err(Response::new(StatusCode::AGGREGATE_NOT_ALLOWED))
    }

    /// Restores the query, which may hold a token. GStreamer drops it when joining the base and control URLs.
    fn restore_query(&self, method: &Method, uri: &mut RequestUri) {
        let follows = matches!(method, Method::Setup | Method::Play | Method::Record);
        if follows && uri.query.is_empty() && uri.path == self.last_target.0 {
            uri.query.clone_from(&self.last_target.1);
        }
    }

    fn apply_outcome(&mut self, pending: &PendingRequest, outcome: Outcome) -> Response {
        match (&pending.method, outcome) {
            (_, Outcome::Refused { status, headers }) => {
                headers.into_iter().fold(Response::new(status), |response, (name, value)| response.with(name, value))
            }
            (Method::Describe, Outcome::Described { sdp }) => {
                self.last_target = (pending.path.clone(), pending.query.clone());
                Response::new(StatusCode::OK).with("Content-Base", content_base(&pending.uri)).with_body(SDP_TYPE, sdp)
            }
            // Init => ReadyToRecord
            (Method::Announce, Outcome::Announced { controls }) => {
                self.controls = controls;
                self.state = State::ReadyToRecord;
                self.path.clone_from(&pending.path);
                self.last_target = (pending.path.clone(), pending.query.clone());
                Response::new(StatusCode::OK)
            }
            (Method::Setup, Outcome::SetUp { transport }) => self.apply_setup(pending, transport),
            // ReadyToPlay | Playing => Playing
            (Method::Play, Outcome::Playing { rtp_info, range }) => {
                (self.state, self.has_played) = (State::Playing, true);
                self.playing(&rtp_info, range)
            }
            // ReadyToRecord | Recording => Recording
            (Method::Record, Outcome::Accepted) => {
                self.state = State::Recording;
                Response::new(StatusCode::OK)
            }
            // Playing => ReadyToPlay, Recording => ReadyToRecord, others stay
            (Method::Pause, Outcome::Accepted) => {
                self.state = match self.state {
                    State::Playing => State::ReadyToPlay,
                    State::Recording => State::ReadyToRecord,
                    other => other,
                };
                Response::new(StatusCode::OK)
            }
            _ => Response::new(StatusCode::INTERNAL_SERVER_ERROR),
        }
    }

    /// Init | ReadyToPlay => ReadyToPlay, ReadyToRecord stays
    fn apply_setup(&mut self, pending: &PendingRequest, transport: Transport) -> Response {
        self.tracks.retain(|known| known.track != pending.track && !pending.switches_transport);
        self.has_played &= !pending.switches_transport;
        let fits = self.tracks.iter().all(|track| same_transport(&track.transport, &transport));
        if !fits || transport.interleaved.is_some_and(|wanted| !channels_free(&self.tracks, wanted)) {
            return Response::new(StatusCode::INTERNAL_SERVER_ERROR);
        }
        if self.state == State::Init {
            self.state = State::ReadyToPlay;
            self.path.clone_from(&pending.path);
        }
        let response = Response::new(StatusCode::OK).with("Transport", transport.to_string());
        let uri = without_user_info(&pending.uri);
        self.tracks.push(SetUpTrack { track: pending.track, transport, uri });
        response
    }

    fn playing(&self, rtp_info: &[RtpInfo], range: Option<String>) -> Response {
        let mut response = Response::new(StatusCode::OK);
        let infos: Vec<String> = rtp_info
            .iter()
            .filter_map(|info| {
                let track = self.tracks.iter().find(|track| track.track == info.track)?;
                let sequence = info.sequence.map_or_else(String::new, |sequence| format!(";seq={sequence}"));
                Some(format!("url={}{sequence};rtptime={}", track.uri, info.timestamp))
            })
            .collect();
        if let Some(range) = range {
            response.headers.push("Range", range);
        }
        if !infos.is_empty() {
            response.headers.push("RTP-Info", infos.join(","));
        }
        response
    }

    fn respond(&self, request: &Request, response: Response) -> Action {
        Action::Respond(self.finish(response, request.headers.get("CSeq")))
    }

    /// Adds `CSeq` to a response, and `Session` once a session exists.
    fn finish(&self, mut response: Response, cseq: Option<&str>) -> Response {
        if self.state != State::Init {
            let timeout = self.capabilities.session_timeout.as_secs();
            response.headers.push_front("Session", format!("{};timeout={timeout}", self.session_id));
        }
        if let Some(cseq) = cseq {
            response.headers.push_front("CSeq", cseq.to_owned());
        }
        response
    }
}

/// Builds `Content-Base` with the trailing slash before the query. Players that follow RFC 3986 (GStreamer) drop the
/// query, and without the slash also the last path segment. Players that concatenate (FFmpeg, live555) keep both.
fn content_base(uri: &str) -> String {
    let uri = without_user_info(uri);
    match uri.split_once('?') {
        None => format!("{}/", uri.trim_end_matches('/')),
        Some((path, query)) => format!("{}/?{query}", path.trim_end_matches('/')),
    }
}

/// Returns the credentials from the `Authorization` header, falling back to those in the URI.
fn credentials(request: &Request, uri: &RequestUri) -> Option<Credentials> {
    request.headers.get("Authorization").and_then(Credentials::parse).or_else(|| {
        let info = uri.user_info.clone()?;
        Some(Credentials::Basic { user: info.user, password: info.password })
    })
}

#[cfg(test)]
mod tests;
