//! The keys of sources that listen for MPEG-TS or RTP on a socket, and the URL of a UDP destination.

use url::Url;
use weft_proto::media::Tracks;
use weft_proto::sdp::{self, MediaDescription};

use crate::keys::Kind::Text;
use crate::keys::key;
use crate::keys::key_set::KeySet;
use crate::keys::section::{Declaration, ProtocolSection, SourceKind, Violation, no_rules};
use crate::syntax::forward_url::parse_template;

/// MPEG-TS on a UDP port or a Unix socket.
pub const MPEGTS: ProtocolSection = ProtocolSection {
    title: "MPEG-TS sources",
    keys: &[],
    path_keys: &[],
    declare: |_| Declaration::default(),
    check: no_rules,
    source: Some(SourceKind {
        name: "mpegtsSource",
        schemes: &["udp", "udp+mpegts", "unix+mpegts"],
        has_cuts: false,
        check: no_rules,
    }),
    forward_schemes: &["udp", "udp+mpegts"],
    destination_mistake: |template| parse_template(template).and_then(|url| UdpDestination::of(&url)).err(),
    viewer_urls: &[],
};

/// RTP on a UDP port or a Unix socket.
pub const RTP: ProtocolSection = ProtocolSection {
    title: "RTP sources",
    path_keys: &[key("rtpSDP", Text, "", "The SDP of a plain RTP source.").shared().served()],
    source: Some(SourceKind {
        name: "rtpSource",
        schemes: &["udp+rtp", "unix+rtp"],
        has_cuts: false,
        check: check_sdp,
    }),
    forward_schemes: &[],
    ..MPEGTS
};

/// A forward's `udp://` URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UdpDestination {
    /// An address, a multicast group or a name.
    pub host: String,
    /// The port.
    pub port: u16,
    /// `ttl`: the routers that a datagram may cross.
    pub ttl: Option<u8>,
    /// `interface`: the name of the network interface to send on.
    pub interface: Option<String>,
}

impl UdpDestination {
    /// Reads a URL. Unknown parameters are ignored, because URLs are often copied from ffmpeg commands.
    pub fn of(url: &Url) -> Result<Self, String> {
        let parameter = |name| url.query_pairs().find(|(own, _)| own == name).map(|(_, value)| value.into_owned());
        let ttl = parameter("ttl").map(|text| text.parse().ok().filter(|ttl| *ttl > 0).ok_or("`ttl` expects 1 to 255"));
        Ok(Self {
            host: url.host_str().unwrap_or_default().trim_matches(['[', ']']).to_owned(),
            port: url.port().filter(|port| *port > 0).ok_or("`dest` needs a port, as in `udp://238.0.0.1:1234`")?,
            ttl: ttl.transpose()?,
            interface: parameter("interface"),
        })
    }
}

/// Parses `rtpSDP`.
pub fn described(keys: &KeySet) -> Result<(Vec<MediaDescription>, Tracks), String> {
    let invalid = |error: &dyn std::fmt::Display| format!("an RTP source needs its description in `rtpSDP`: {error}");
    let media = sdp::parse(keys.text("rtpSDP").as_bytes()).map_err(|error| invalid(&error))?.media;
    if (1..media.len()).any(|at| media[..at].iter().any(|other| other.payload_type == media[at].payload_type)) {
        return Err("the tracks in `rtpSDP` share one port, so each needs its own payload type".into());
    }
    let tracks =
        Tracks::new(media.iter().map(|media| media.track.clone()).collect()).map_err(|error| invalid(&error))?;
    Ok((media, tracks))
}

fn check_sdp(keys: &KeySet) -> Vec<Violation> {
    let problem = described(keys).err();
    problem.map(|message| Violation::warning(&["rtpSDP", "source"], message)).into_iter().collect()
}
