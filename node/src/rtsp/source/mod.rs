//! RTSP and RTSPS sources: cameras that this node reads from.
//!
//! [`client`] drives our own machine, over TCP, TLS, UDP and multicast. What it cannot get out of a server because of how that
//! speaks is tried at once with the crate `retina` ([`retina_session`]), which knows other cameras' mistakes: plain RTSP over
//! TCP only. What worked is remembered for the source. Both give packets to [`intake`], which makes units of them as of a
//! publisher's.

mod client;
pub(super) mod config;
mod datagrams;
mod failed;
mod group;
mod intake;
mod playing;
mod retina_session;
mod setup;

use std::fmt;

use tracing::{debug, info};
use url::Url;

use crate::source::{Pull, SourceEnd};
use config::{RtspSourceTransport, Settings};
use failed::Failed;

/// What RTP comes over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Over {
    Connection,
    /// To ports of ours.
    Datagrams,
    /// To a multicast group.
    Group,
}

/// How a server is spoken to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Own(Over),
    Retina,
}

impl fmt::Display for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Own(Over::Connection) => "over TCP",
            Self::Own(Over::Datagrams) => "over UDP",
            Self::Own(Over::Group) => "over multicast",
            Self::Retina => "with the fallback RTSP client",
        })
    }
}

/// All ways, as a source's record numbers them from 1 on.
const WAYS: [Way; 4] = [Way::Own(Over::Connection), Way::Own(Over::Datagrams), Way::Own(Over::Group), Way::Retina];

/// Servers that a source is sent to one after the other: platforms have one that knows the camera and one that has it.
const REDIRECTS_MAX: usize = 5;

/// Pulls until it ends; says why it did.
pub(super) async fn pull(pull: &Pull) -> SourceEnd {
    let mut url = pull.url.clone();
    for _ in 0..=REDIRECTS_MAX {
        let parsed = match Url::parse(&url) {
            Ok(parsed) => parsed,
            Err(error) => return SourceEnd::Server(format!("invalid URL: {error}")),
        };
        let failed = any_way(pull, &parsed).await;
        let Some(to) = failed.moved else { return failed.end };
        if let Err(end) = may_follow(&parsed, &to) {
            return end;
        }
        url = to;
    }
    SourceEnd::Server("too many redirects".into())
}

/// Whether a source may go where its server sends it.
fn may_follow(from: &Url, to: &str) -> Result<(), SourceEnd> {
    let scheme = Url::parse(to).map(|to| to.scheme().to_owned()).unwrap_or_default();
    let problem = match (from.scheme(), scheme.as_str()) {
        ("rtsps", "rtsp") => "the server redirects to an rtsp:// URL, which is not encrypted",
        (_, "rtsp" | "rtsps") => return Ok(()),
        _ => "the server redirects to a URL that is not rtsp://",
    };
    Err(SourceEnd::Server(problem.into()))
}

/// The ways that the configuration allows, in the order in which they are tried.
fn ways(pull: &Pull, url: &Url) -> Vec<Way> {
    let settings = Settings::of(pull);
    let retina = settings.range.is_none() && settings.scale.is_none();
    let retina = retina.then_some(Way::Retina);
    match settings.transport {
        // Media over UDP would leave TLS: SRTP is not offered yet.
        _ if url.scheme() == "rtsps" => vec![Way::Own(Over::Connection)],
        RtspSourceTransport::Udp => vec![Way::Own(Over::Datagrams)],
        RtspSourceTransport::Multicast => vec![Way::Own(Over::Group)],
        RtspSourceTransport::Automatic => {
            let own = [Over::Connection, Over::Datagrams, Over::Group].map(Way::Own);
            own.into_iter().chain(retina).collect()
        }
        RtspSourceTransport::Tcp => [Way::Own(Over::Connection)].into_iter().chain(retina).collect(),
    }
}

/// Pulls by the way that worked last, or else by the first that does.
async fn any_way(pull: &Pull, url: &Url) -> Failed {
    let ways = ways(pull, url);
    let known = WAYS.get(usize::from(pull.record.way()).wrapping_sub(1)).filter(|way| ways.contains(way));
    if let Some(way) = known {
        let failed = by(pull, url, *way).await;
        if !failed.is_of_protocol() {
            return failed;
        }
        pull.record.remember(0);
    }
    let mut first: Option<Failed> = None;
    for way in ways {
        if first.as_ref().is_some_and(|failed| !failed.wants(way)) {
            continue;
        }
        if let Some(failed) = &first {
            debug!(path = %pull.path, "{}; retrying {way}", failed.end);
        }
        let failed = by(pull, url, way).await;
        // What is said is what the first way met, unless another one got further.
        let is_better = first.as_ref().is_none_or(|first| first.is_transport() || !failed.is_of_protocol());
        if is_better {
            first = Some(failed);
        }
        if first.as_ref().is_some_and(|failed| !failed.is_of_protocol()) {
            break;
        }
    }
    first.unwrap_or_else(|| SourceEnd::Closed.into())
}

async fn by(pull: &Pull, url: &Url, way: Way) -> Failed {
    let Err(failed) = match way {
        Way::Own(over) => client::pull(pull, url, over).await,
        Way::Retina => retina_session::pull(pull, url).await,
    };
    let number = WAYS.iter().position(|known| *known == way).map_or(0, |index| index as u8 + 1);
    if failed.has_played && pull.record.way() != number {
        if way != WAYS[0] {
            info!(path = %pull.path, "the source is tried {way} first from now on");
        }
        pull.record.remember(number);
    }
    failed
}

/// What a way to a server comes to: it ends only by failing.
type Pulled = Result<std::convert::Infallible, Failed>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_encrypted_stays_so() {
        let may = |from: &str, to: &str| may_follow(&Url::parse(from).unwrap(), to).is_ok();
        assert!(may("rtsp://a/", "rtsp://b/") && may("rtsp://a/", "rtsps://b/") && may("rtsps://a/", "rtsps://b/"));
        assert!(!may("rtsps://a/", "rtsp://a/") && !may("rtsp://a/", "http://a/") && !may("rtsp://a/", "x"));
    }
}
