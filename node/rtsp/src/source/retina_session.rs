//! Pulls plain RTSP over TCP with the crate `retina`.
//!
//! Raw packets are used so that every codec works. retina exposes them only as slices, so each is copied once. It does
//! not send receiver reports.

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt};
use retina::client::{
    Credentials, InitialSequenceNumberPolicy, InitialTimestampPolicy, PacketItem, PlayOptions, Playing, Session,
    SessionOptions, SetupOptions, TcpTransportOptions, Transport, UnknownRtcpSsrcPolicy,
};
use url::Url;
use weft_proto::rtsp::{Response, StatusCode};
use weft_serve::logins::LoginUse;
use weft_serve::pull::http::AGENT;
use weft_serve::pull::{PullContext, SourceEnd, login};

use super::client::described;
use super::ingest::{self, InboundPacket, PacketSource, SessionTracks};
use super::login::ConnectionLogin;
use super::{AttemptError, AttemptResult};

/// The maximum packets per batch. A keyframe at 8 Mbit/s and 25 fps has about 200.
const BATCH_MAX: usize = 256;

/// Pulls the source until it ends.
pub(super) async fn pull(pull: &PullContext, url: &Url) -> AttemptResult {
    // retina answers challenges by itself.
    let mut budget = ConnectionLogin::new(pull, url, LoginUse::Stream)?;
    pull.step("no answer to an earlier login", budget.before_sending()).await?;
    let (url, credentials) = split_credentials(url);
    let has_login = credentials.is_some();
    let server = weft_serve::pull::host_and_port(url.as_str());
    let failed = |method: &str, error: &retina::Error| attempt_error(method, error, has_login);
    let options = SessionOptions::default().creds(credentials).user_agent(AGENT.to_owned());
    let asked = async { Session::describe(url, options).await.map_err(|error| failed("DESCRIBE", &error)) };
    let answer = pull.step("no answer to DESCRIBE", asked).await;
    let mut session =
        answer.map_err(|failed| AttemptError { end: budget.failed(failed.status, failed.end), ..failed })?;
    budget.succeeded();
    let description = described(session.sdp())?;
    let sections = description.sent();
    for section in &sections {
        let tcp = SetupOptions::default().transport(Transport::Tcp(TcpTransportOptions::default()));
        let set_up = async { session.setup(*section, tcp).await.map_err(|error| failed("SETUP", &error)) };
        pull.step("no answer to SETUP", set_up).await?;
    }
    // Timing comes from RTP timestamps and sender reports, because the values in the PLAY response are often wrong.
    let play = PlayOptions::default()
        .initial_timestamp(InitialTimestampPolicy::Ignore)
        .initial_seq(InitialSequenceNumberPolicy::Ignore)
        .unknown_rtcp_ssrc(UnknownRtcpSsrcPolicy::ProcessPackets);
    let played = async { session.play(play).await.map_err(|error| failed("PLAY", &error)) };
    let session = pull.step("no answer to PLAY", played).await?;
    let tracks = SessionTracks {
        media: &description.media,
        sections: &sections,
        transport: super::RtpTransport::Connection,
        server,
    };
    Err(ingest::receive(pull, tracks, &mut RetinaSession(session)).await)
}

/// Splits the credentials from the URL. They are sent only in response to a challenge.
fn split_credentials(url: &Url) -> (Url, Option<Credentials>) {
    let credentials = login(url).map(|(username, password)| Credentials { username, password });
    let mut bare = url.clone();
    // This fails only for URLs without a host, which the session rejects.
    let _ = bare.set_username("");
    let _ = bare.set_password(None);
    (bare, credentials)
}

fn attempt_error(method: &str, error: &retina::Error, has_login: bool) -> AttemptError {
    match error.status_code().filter(|status| *status >= 300).and_then(StatusCode::new) {
        Some(status) => AttemptError::refused(method, &Response::new(status), None, has_login),
        None => broken(error).into(),
    }
}

/// Keeps the first line of the error. The rest holds addresses and stream positions.
fn broken(error: &retina::Error) -> SourceEnd {
    SourceEnd::Server(error.to_string().lines().next().unwrap_or_default().to_owned())
}

struct RetinaSession(Session<Playing>);

impl PacketSource for RetinaSession {
    async fn receive(&mut self, inbound: &mut Vec<InboundPacket>) -> Result<(), SourceEnd> {
        let mut next = self.0.next().await;
        loop {
            match next.ok_or(SourceEnd::Closed)? {
                Ok(item) => inbound.extend(packet(&item)),
                Err(error) => return Err(broken(&error)),
            }
            let more = if inbound.len() < BATCH_MAX { self.0.next().now_or_never() } else { None };
            match more {
                Some(more) => next = more,
                None => return Ok(()),
            }
        }
    }

    fn report(&mut self, _: Vec<(usize, Bytes)>) -> Vec<usize> {
        // retina cannot send reports.
        Vec::new()
    }

    async fn teardown(&mut self) {
        // Closing the connection ends the session.
    }
}

fn packet(item: &PacketItem) -> Option<InboundPacket> {
    let (section, is_rtcp, bytes) = match item {
        PacketItem::Rtp(packet) => (packet.stream_id(), false, packet.raw()),
        PacketItem::Rtcp(packet) => (packet.stream_id(), true, packet.raw()),
        _ => return None,
    };
    Some(InboundPacket { section, is_rtcp, bytes: Bytes::copy_from_slice(bytes) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_credentials_from_url() {
        let (url, credentials) = split_credentials(&Url::parse("rtsp://me:p%40ss+w@host:554/cam?a=b").unwrap());
        assert_eq!(url.as_str(), "rtsp://host:554/cam?a=b");
        assert_eq!(credentials.map(|known| (known.username, known.password)), Some(("me".into(), "p@ss+w".into())));
        assert_eq!(split_credentials(&url), (url.clone(), None));
    }
}
