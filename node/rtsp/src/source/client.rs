//! Weft's RTSP client. Drives the state machine over TCP or TLS, and receives interleaved or UDP media.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;
use tracing::debug;
use url::Url;
use weft_config::protocols::rtsp_source::RtspSourceSettings;
use weft_proto::rtp::mikey::MasterKey;
use weft_proto::rtsp::machine::{ClientEvent, ClientMachine};
use weft_proto::rtsp::{Channels, MessageReader, Method, Request, Response, RtspMessage, StatusCode};
use weft_proto::sdp::{MediaDescription, SessionDescription};
use weft_serve::logins::LoginUse;
use weft_serve::pull::http::AGENT;
use weft_serve::pull::{Dialer, PullContext, SourceEnd, login};

use super::super::srtp::SrtpTracks;
use super::ingest::{self, InboundPacket, SessionTracks};
use super::link::{ServerLink, TunnelKind};
use super::login::ConnectionLogin;
use super::play::PlaySession;
use super::udp::UdpReceiver;
use super::{AttemptError, AttemptResult, RtpTransport, setup};

/// The number of packets buffered during setup. Further packets are dropped.
const EARLY_MAX: usize = 1024;

/// Some cameras never respond to OPTIONS but still play.
const OPTIONS_WAIT: Duration = Duration::from_secs(3);

/// Servers do not always honour their advertised timeout, and NAT bindings expire.
const KEEP_ALIVE_INTERVAL_MAX: Duration = Duration::from_secs(30);

/// The message for a connection timeout.
pub(super) const NO_CONNECTION: &str = "no connection";

/// Pulls the source until it ends.
pub(super) async fn pull(pull: &PullContext, url: &Url, rtp_transport: RtpTransport) -> AttemptResult {
    let mut client = Client::connect(pull, url, LoginUse::Stream).await?;
    client.query_options(pull).await?;
    let describe = client.machine.describe();
    let answer = pull.step("no answer to DESCRIBE", client.ask(describe)).await?;
    let session = described(&answer.body)?;
    client.machine.described(session.control.as_deref());
    let is_encrypted = url.scheme() == "rtsps";
    client.uses_srtp = is_encrypted && offers_srtp(&session);
    // Without SRTP, media over UDP would leave the protection of TLS.
    let rtp_transport = if is_encrypted && !client.uses_srtp { RtpTransport::Connection } else { rtp_transport };
    let mut datagrams = (rtp_transport != RtpTransport::Connection).then(|| {
        UdpReceiver::new(RtspSourceSettings::of(&pull.config.protocol_keys).any_port, pull.udp_read_buffer_size)
    });
    let sections = setup::all(pull, &mut client, &session, rtp_transport, &mut datagrams).await;
    let sections = sections.map_err(AttemptError::in_setup)?;
    let RtspSourceSettings { range, scale, .. } = RtspSourceSettings::of(&pull.config.protocol_keys);
    client.play(pull, range.as_deref(), scale.as_deref()).await.map_err(AttemptError::in_setup)?;
    if let Some(datagrams) = &datagrams {
        datagrams.punch_holes(&mut client.srtp).await;
    }
    let transport = if datagrams.is_some() { rtp_transport } else { RtpTransport::Connection };
    let server = client.link.addresses().map(|(_, server)| server.to_string()).unwrap_or_default();
    let tracks = SessionTracks { media: &session.media, sections: &sections, transport, server };
    Err(ingest::receive(pull, tracks, &mut PlaySession::new(client, datagrams)).await)
}

/// Parses the SDP, which must have at least one track that the server sends.
pub(super) fn described(sdp: &[u8]) -> Result<SessionDescription, SourceEnd> {
    let session = weft_proto::sdp::parse(sdp).map_err(|error| SourceEnd::Server(error.to_string()))?;
    if session.sent().is_empty() {
        return Err(SourceEnd::Server("the server's SDP has no track to receive".into()));
    }
    Ok(session)
}

/// Whether all tracks are described as SRTP, with a key that this client can use.
fn offers_srtp(session: &SessionDescription) -> bool {
    let has_key =
        |media: &MediaDescription| media.mikey.as_deref().is_some_and(|key| MasterKey::from_base64(key).is_ok());
    session.sent().into_iter().map(|section| &session.media[section]).all(|media| media.is_secure && has_key(media))
}

/// One connection with its session.
pub(crate) struct Client {
    pub(crate) machine: ClientMachine,
    pub(crate) link: ServerLink,
    /// Whether the tracks are set up with SRTP.
    pub(super) uses_srtp: bool,
    pub(super) srtp: SrtpTracks,
    /// The section of each pair of channels.
    pub(super) channels: Vec<(Channels, usize)>,
    pub(super) early: VecDeque<InboundPacket>,
    pub(super) keeps_alive_by_parameter: bool,
    url: String,
    has_login: bool,
    pub(super) login: ConnectionLogin,
    reader: MessageReader,
}

impl Client {
    fn new(url: &Url, link: ServerLink) -> Self {
        let nonce = uuid::Uuid::new_v4().simple().to_string();
        Self {
            machine: ClientMachine::new(url.as_str(), nonce).with_agent(AGENT),
            link,
            uses_srtp: false,
            srtp: SrtpTracks::default(),
            channels: Vec::new(),
            early: VecDeque::new(),
            keeps_alive_by_parameter: false,
            url: url.to_string(),
            has_login: login(url).is_some(),
            login: ConnectionLogin::default(),
            reader: MessageReader::new().skipping_junk(),
        }
    }

    /// Connects to the server of a source, whose logins have a budget.
    pub(super) async fn connect(pull: &PullContext, url: &Url, purpose: LoginUse) -> Result<Self, SourceEnd> {
        let mut login = ConnectionLogin::new(pull, url, purpose)?;
        let link =
            pull.step(NO_CONNECTION, ServerLink::open(pull.dialer(), TunnelKind::of(pull), url, &mut login)).await?;
        Ok(Self { login, ..Self::new(url, link) })
    }

    /// Connects to the destination of a forward.
    pub(crate) async fn connect_to_destination(dialer: Dialer<'_>, url: &str) -> Result<Self, SourceEnd> {
        let (tunnel, url) = TunnelKind::split(url);
        let url = Url::parse(&url).map_err(|error| SourceEnd::Server(format!("invalid URL: {error}")))?;
        let mut login = ConnectionLogin::default();
        let link = dialer.step(NO_CONNECTION, ServerLink::open(dialer, tunnel, &url, &mut login)).await?;
        Ok(Self::new(&url, link))
    }

    /// Describes an error response, and counts it if it refuses the login.
    fn refused(&mut self, method: &Method, response: &Response) -> AttemptError {
        let moved = ClientMachine::moved(&self.url, response);
        let failed = AttemptError::refused(method.name(), response, moved, self.has_login);
        AttemptError { end: self.login.failed(failed.status, failed.end), ..failed }
    }

    /// Queries the server's methods. Some servers do not support OPTIONS.
    async fn query_options(&mut self, pull: &PullContext) -> Result<(), AttemptError> {
        let options = self.machine.options();
        let asked = async {
            let answer = tokio::time::timeout(OPTIONS_WAIT, self.ask(options)).await;
            answer.map_or(Ok(None), |answer| answer.map(Some))
        };
        match pull.step("no answer to OPTIONS", asked).await {
            Ok(answer) => {
                let methods = answer.iter().flat_map(|answer| answer.headers.list("Public"));
                self.keeps_alive_by_parameter =
                    methods.into_iter().any(|method| method.eq_ignore_ascii_case(Method::GetParameter.name()));
                Ok(())
            }
            // Some cameras lock the account after repeated wrong passwords.
            Err(failed) if matches!(failed.end, SourceEnd::Login(_)) => Err(failed),
            Err(failed) if failed.status.is_some() && failed.moved.is_none() => {
                debug!(path = %pull.path, "{}", failed.end);
                Ok(())
            }
            Err(failed) => Err(failed),
        }
    }

    pub(super) async fn play(
        &mut self,
        pull: &PullContext,
        range: Option<&str>,
        scale: Option<&str>,
    ) -> Result<(), AttemptError> {
        loop {
            let play = self.machine.play_from(range, scale);
            match pull.step("no answer to PLAY", self.ask(play)).await {
                Err(failed) if failed.is_url() && self.machine.try_other_session_url() => {}
                answer => return answer.map(drop),
            }
        }
    }

    /// The next keep-alive deadline: half the session timeout from now.
    pub(crate) fn keep_alive_at(&self) -> Instant {
        let every = self.machine.session_timeout().max(Duration::from_secs(2)) / 2;
        let due = Instant::now() + every.min(KEEP_ALIVE_INTERVAL_MAX);
        self.login.accepted().map_or(due, |account| account.schedule_keep_alive(due))
    }

    pub(crate) fn send(&mut self, request: &Request) {
        let mut bytes = Vec::new();
        request.write(&mut bytes);
        self.link.send(bytes);
    }

    async fn send_permitted(&mut self, request: &Request) -> Result<(), SourceEnd> {
        if request.headers.get("Authorization").is_some() {
            self.login.before_sending().await?;
        }
        self.send(request);
        Ok(())
    }

    /// Sends a request, authenticating if challenged. Any unsuccessful status is an error.
    pub(crate) async fn ask(&mut self, request: Request) -> Result<Response, AttemptError> {
        self.send_permitted(&request).await?;
        loop {
            while let Some(incoming) = self.next()? {
                match incoming {
                    RtspMessage::Interleaved { channel, data } => {
                        let inbound = self.inbound(channel, data);
                        self.early.extend(inbound.filter(|_| self.early.len() < EARLY_MAX));
                    }
                    RtspMessage::Request(request) => self.answer(&request),
                    RtspMessage::Response(response) => match self.machine.response(response) {
                        ClientEvent::Retry(again) => self.send_permitted(&again).await?,
                        ClientEvent::Stray => {}
                        ClientEvent::Done(_, response) if response.status.is_success() => {
                            self.login.succeeded();
                            return Ok(response);
                        }
                        ClientEvent::Done(method, response) => {
                            return Err(self.refused(&method, &response));
                        }
                    },
                }
            }
            self.exchange().await?;
        }
    }

    pub(crate) fn next(&mut self) -> Result<Option<RtspMessage>, SourceEnd> {
        self.reader.next().map_err(|error| SourceEnd::Server(format!("the server does not speak RTSP: {error}")))
    }

    /// Handles the messages of a server that only receives. Its reports and refused keep-alives are ignored.
    pub(crate) fn ignore_input(&mut self) -> Result<(), SourceEnd> {
        while let Some(message) = self.next()? {
            match message {
                RtspMessage::Request(request) => self.answer(&request),
                RtspMessage::Response(response) => {
                    if let ClientEvent::Retry(again) = self.machine.response(response) {
                        self.send(&again);
                    }
                }
                RtspMessage::Interleaved { .. } => {}
            }
        }
        Ok(())
    }

    /// Writes queued data until some input has been read.
    pub(crate) async fn exchange(&mut self) -> Result<(), SourceEnd> {
        self.link.exchange(self.reader.buffer()).await
    }

    /// Responds to a server request. Servers may disconnect if ignored (RFC 2326 section 10).
    pub(crate) fn answer(&mut self, request: &Request) {
        let status = match request.method {
            Method::Other(_) => StatusCode::NOT_IMPLEMENTED,
            _ => StatusCode::OK,
        };
        let mut response = Response::new(status);
        for name in ["CSeq", "Session"] {
            if let Some(value) = request.headers.get(name) {
                response = response.with(name, value);
            }
        }
        if request.method == Method::Options {
            response = response.with("Public", "OPTIONS, GET_PARAMETER, SET_PARAMETER, ANNOUNCE, REDIRECT, TEARDOWN");
        }
        let mut bytes = Vec::new();
        response.write(&mut bytes);
        self.link.send(bytes);
    }

    pub(super) fn inbound(&self, channel: u8, bytes: Bytes) -> Option<InboundPacket> {
        let has_channel = |(channels, _): &&(Channels, usize)| channels.rtp == channel || channels.rtcp == channel;
        let (channels, section) = self.channels.iter().find(has_channel)?;
        Some(InboundPacket { section: *section, is_rtcp: channels.rtcp == channel, bytes })
    }
}
