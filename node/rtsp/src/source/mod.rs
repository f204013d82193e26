//! RTSP and RTSPS sources: cameras that this node reads from.
//!
//! [`client`] is Weft's own client, for TCP, TLS, UDP, multicast, SRTP and the tunnels of [`link`].
//! [`retina_session`] uses the crate `retina`, which tolerates
//! other camera bugs but supports only plain TCP. `rtspClient` selects one; by default retina is tried after a protocol error,
//! and the source remembers what worked. Both pass packets to [`ingest`], which treats them like a publisher's.
//! [`camera`] wraps them with ONVIF and talk, and [`login`] keeps a wrong password from locking this node out.

pub(super) mod camera;
pub(super) mod client;
mod codec_check;
pub(super) mod error;
mod ingest;
pub(super) mod link;
mod login;
mod multicast;
mod play;
mod retina_session;
mod setup;
mod udp;

use std::fmt;

use tracing::{debug, info};
use url::Url;
use weft_config::protocols::rtsp_source::{RtspClient, RtspSourceSettings, RtspSourceTransport};
use weft_serve::pull::{PullContext, SourceEnd};

use error::AttemptError;
use link::TunnelKind;

/// The transport for RTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RtpTransport {
    Connection,
    /// Unicast UDP.
    Datagrams,
    /// Multicast UDP.
    Group,
}

impl RtpTransport {
    /// MediaMTX's name for it.
    const fn name(self) -> &'static str {
        match self {
            Self::Connection => "TCP",
            Self::Datagrams => "UDP",
            Self::Group => "UDP-multicast",
        }
    }
}

/// A client implementation and its transport.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientBackend {
    Own(RtpTransport),
    Retina,
}

impl fmt::Display for ClientBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Own(RtpTransport::Connection) => "over TCP",
            Self::Own(RtpTransport::Datagrams) => "over UDP",
            Self::Own(RtpTransport::Group) => "over multicast",
            Self::Retina => "with the fallback RTSP client",
        })
    }
}

/// All backends. A source's status stores the index plus one.
const BACKENDS: [ClientBackend; 4] = [
    ClientBackend::Own(RtpTransport::Connection),
    ClientBackend::Own(RtpTransport::Datagrams),
    ClientBackend::Own(RtpTransport::Group),
    ClientBackend::Retina,
];

/// The redirect limit. Video platforms often redirect from a directory server to the one with the stream.
const REDIRECTS_MAX: usize = 5;

/// Pulls an RTSP URL and returns the reason it ended.
async fn pull(pull: &PullContext) -> SourceEnd {
    // A tunnel also applies to the targets of redirects.
    let (_, mut url) = TunnelKind::split(&pull.url);
    for _ in 0..=REDIRECTS_MAX {
        let parsed = match Url::parse(&url) {
            Ok(parsed) => parsed,
            Err(error) => return SourceEnd::Server(format!("invalid URL: {error}")),
        };
        let failed = any_backend(pull, &parsed).await;
        let Some(to) = failed.moved else { return failed.end };
        if let Err(end) = may_follow(&parsed, &to) {
            return end;
        }
        url = to;
    }
    SourceEnd::Server("too many redirects".into())
}

/// Checks that a redirect is allowed.
fn may_follow(from: &Url, to: &str) -> Result<(), SourceEnd> {
    let scheme = Url::parse(to).map(|to| to.scheme().to_owned()).unwrap_or_default();
    let problem = match (from.scheme(), scheme.as_str()) {
        ("rtsps", "rtsp") => "the server redirects to an rtsp:// URL, which is not encrypted",
        (_, "rtsp" | "rtsps") => return Ok(()),
        _ => "the server redirects to a URL that is not rtsp://",
    };
    Err(SourceEnd::Server(problem.into()))
}

/// The backends that the configuration allows, in the order in which they are tried.
fn backends(pull: &PullContext, url: &Url) -> Vec<ClientBackend> {
    use RtpTransport::{Connection, Datagrams, Group};
    let (settings, is_encrypted, is_tunnel) =
        (RtspSourceSettings::of(&pull.config.protocol_keys), url.scheme() == "rtsps", TunnelKind::of(pull).is_some());
    let transports: &[RtpTransport] = match settings.transport {
        _ if is_tunnel => &[Connection],
        RtspSourceTransport::Automatic => &[Connection, Datagrams, Group],
        RtspSourceTransport::Tcp => &[Connection],
        RtspSourceTransport::Udp => &[Datagrams],
        RtspSourceTransport::Multicast => &[Group],
    };
    let own = transports.iter().copied().map(ClientBackend::Own);
    let retina = (!is_encrypted && !is_tunnel && settings.suits_retina()).then_some(ClientBackend::Retina);
    match settings.client {
        RtspClient::Auto => own.chain(retina).collect(),
        RtspClient::Weft => own.collect(),
        RtspClient::Retina => retina.into_iter().collect(),
    }
}

/// Pulls with the backend that last worked, or else tries each in turn.
async fn any_backend(pull: &PullContext, url: &Url) -> AttemptError {
    let backends = backends(pull, url);
    let known =
        BACKENDS.get(usize::from(pull.record.backend()).wrapping_sub(1)).filter(|backend| backends.contains(backend));
    if let Some(backend) = known {
        let failed = pull_with(pull, url, *backend).await;
        if !failed.is_protocol_error() {
            return failed;
        }
        pull.record.remember(0);
    }
    let mut first: Option<AttemptError> = None;
    for backend in backends {
        if first.as_ref().is_some_and(|failed| !failed.wants(backend)) {
            continue;
        }
        if let Some(failed) = &first {
            debug!(path = %pull.path, "{}; retrying {backend}", failed.end);
        }
        let failed = pull_with(pull, url, backend).await;
        // Report the first backend's error unless a later one got further.
        if first.as_ref().is_none_or(|first| failed.supersedes(first, backend)) {
            first = Some(failed);
        }
        if first.as_ref().is_some_and(|failed| !failed.is_protocol_error()) {
            break;
        }
    }
    first.unwrap_or_else(|| {
        SourceEnd::Server("`rtspClient: retina` does not support rtsps:// or tunnels: use `auto` or `weft`".into())
            .into()
    })
}

async fn pull_with(pull: &PullContext, url: &Url, backend: ClientBackend) -> AttemptError {
    let Err(failed) = match backend {
        ClientBackend::Own(rtp_transport) => client::pull(pull, url, rtp_transport).await,
        ClientBackend::Retina => retina_session::pull(pull, url).await,
    };
    let number = BACKENDS.iter().position(|known| *known == backend).map_or(0, |index| index as u8 + 1);
    if failed.has_played && pull.record.backend() != number {
        if backends(pull, url).first() != Some(&backend) {
            info!(path = %pull.path, "the source is tried {backend} first from now on");
        }
        pull.record.remember(number);
    }
    failed
}

/// An attempt always ends with an error.
type AttemptResult = Result<std::convert::Infallible, AttemptError>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirect_cannot_drop_tls() {
        let may = |from: &str, to: &str| may_follow(&Url::parse(from).unwrap(), to).is_ok();
        assert!(may("rtsp://a/", "rtsp://b/") && may("rtsp://a/", "rtsps://b/") && may("rtsps://a/", "rtsps://b/"));
        assert!(!may("rtsps://a/", "rtsp://a/") && !may("rtsp://a/", "http://a/") && !may("rtsp://a/", "x"));
    }
}
