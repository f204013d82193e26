//! The path keys of RTSP sources, their rules, and a source's settings.

use crate::keys::Kind::{Bool, Choice, Choices, Numbers, Text};
use crate::keys::key_set::KeySet;
use crate::keys::section::{SourceKind, Violation};
use crate::keys::{Key, key};
use crate::syntax::value::parse_duration;

pub(super) const KIND: SourceKind = SourceKind {
    name: "rtspSource",
    schemes: &["rtsp", "rtsps", "rtsp+http", "rtsps+http", "rtsp+ws", "rtsps+ws", "onvif", "onvifs"],
    has_cuts: false,
    check,
};

pub(super) static KEYS: &[Key] = &[
    key(
        "rtspTransport",
        Choice(&["automatic", "udp", "multicast", "tcp"]),
        "automatic",
        "Transport for pulling RTSP; `automatic` tries `tcp`, then `udp`, then `multicast`.",
    )
    .shared()
    .served(),
    key(
        "rtspClient",
        Choice(&["auto", "weft", "retina"]),
        "auto",
        "Client for pulling RTSP; `auto` tries `weft`, then `retina` after a protocol error.",
    )
    .shared()
    .served(),
    key("rtspAnyPort", Bool, "no", "Accept RTP from ports that the server did not announce.").shared().served(),
    key("rtspRangeType", Choice(&["", "clock", "npt", "smpte"]), "", "Type of the Range header.").shared().served(),
    key("rtspRangeStart", Text, "", "Start of the range.").shared().served(),
    key("rtspScale", Text, "", "Playback speed (Scale header).").shared().served(),
    key("rtspUDPSourcePortRange", Numbers(2), "[32768, 60999]", "Local ports for pulling over UDP.").shared().served(),
    key(
        "onvifEvents",
        Choices(&["motion", "person", "vehicle", "animal", "doorbell", "sound", "tamper", "input", "rule", "other"]),
        "[motion, person, vehicle, animal, doorbell, sound, tamper, input, rule]",
        "The events of an `onvif://` source that start clips and reach webhooks. With `[]`, Weft does not subscribe.",
    )
    .shared()
    .served(),
    key(
        "onvifRecordFallback",
        Bool,
        "yes",
        "Record a path with `recordPreRoll` all the time while its camera's events, which once worked, are down.",
    )
    .shared()
    .served(),
];

/// How one source is pulled.
pub struct RtspSourceSettings {
    /// The implementation that pulls it.
    pub client: RtspClient,
    /// The transport of its media.
    pub transport: RtspSourceTransport,
    /// Accept packets from ports that the server did not announce.
    pub any_port: bool,
    /// The `Range` header; none for live.
    pub range: Option<String>,
    /// The `Scale` header.
    pub scale: Option<String>,
    /// The first and the last local port for media over UDP.
    pub udp_ports: (u16, u16),
}

/// The values of `rtspClient`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RtspClient {
    /// Try Weft's own client, then retina.
    Auto,
    /// Weft's own client.
    Weft,
    /// The `retina` crate.
    Retina,
}

/// The values of `rtspTransport`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RtspSourceTransport {
    /// Try TCP, then UDP, then multicast.
    Automatic,
    /// UDP to this node.
    Udp,
    /// UDP to a multicast group.
    Multicast,
    /// Interleaved on the RTSP connection.
    Tcp,
}

impl RtspSourceSettings {
    /// retina is used only over TCP, and cannot send `Range` or `Scale`.
    pub const fn suits_retina(&self) -> bool {
        let allows_tcp = matches!(self.transport, RtspSourceTransport::Automatic | RtspSourceTransport::Tcp);
        allows_tcp && self.range.is_none() && self.scale.is_none()
    }

    /// Reads the keys of a path.
    pub fn of(keys: &KeySet) -> Self {
        Self {
            client: match keys.text("rtspClient").as_str() {
                "weft" => RtspClient::Weft,
                "retina" => RtspClient::Retina,
                _ => RtspClient::Auto,
            },
            transport: match keys.text("rtspTransport").as_str() {
                "udp" => RtspSourceTransport::Udp,
                "multicast" => RtspSourceTransport::Multicast,
                "tcp" => RtspSourceTransport::Tcp,
                _ => RtspSourceTransport::Automatic,
            },
            any_port: keys.bool("rtspAnyPort"),
            range: range(&keys.text("rtspRangeType"), &keys.text("rtspRangeStart")).ok().flatten(),
            scale: Some(keys.text("rtspScale")).filter(|scale| !scale.is_empty()),
            udp_ports: udp_ports(keys).unwrap_or_default(),
        }
    }
}

fn check(keys: &KeySet) -> Vec<Violation> {
    let mut found = Vec::new();
    if let Err(expected) = range(&keys.text("rtspRangeType"), &keys.text("rtspRangeStart")) {
        let message = format!("`rtspRangeStart` expects {expected}");
        found.push(Violation::error(&["rtspRangeStart", "rtspRangeType"], message));
    }
    if udp_ports(keys).is_none() {
        let message = "`rtspUDPSourcePortRange` expects the first and the last port of a range";
        found.push(Violation::error(&["rtspUDPSourcePortRange"], message));
    }
    let settings = RtspSourceSettings::of(keys);
    if settings.client == RtspClient::Retina && !settings.suits_retina() {
        let message = "`rtspClient: retina` supports only TCP, without `rtspRangeType` or `rtspScale`: \
                       use `auto` or `weft` for this path";
        found.push(Violation::error(&["rtspClient"], message));
    }
    found
}

fn udp_ports(keys: &KeySet) -> Option<(u16, u16)> {
    let [first, last] = keys.numbers("rtspUDPSourcePortRange")[..] else { return None };
    (1.0 <= first && first < last && last <= 65535.0).then_some((first as u16, last as u16))
}

/// Builds the `Range` header (RFC 2326 section 12.29). `Err` describes a valid `rtspRangeStart`.
fn range(kind: &str, start: &str) -> Result<Option<String>, &'static str> {
    let seconds = || parse_duration(start).map(|start| start.as_secs_f64());
    match kind {
        "" => Ok(None),
        "clock" if is_clock(start) => Ok(Some(format!("clock={start}-"))),
        "clock" => Err("a time like `20230812T120000Z`"),
        "npt" => seconds().map(|from| Some(format!("npt={from}-"))).ok_or("a duration like `30s`"),
        _ => seconds().map(|from| Some(smpte(from))).ok_or("a duration like `30s`"),
    }
}

fn is_clock(text: &str) -> bool {
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    text.strip_suffix('Z')
        .and_then(|text| text.split_once('T'))
        .is_some_and(|(day, time)| day.len() == 8 && time.len() >= 6 && is_digits(day) && is_digits(time))
}

fn smpte(seconds: f64) -> String {
    let whole = seconds as u64;
    format!("smpte={}:{:02}:{:02}-", whole / 3600, whole / 60 % 60, whole % 60)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, LoadSource};

    #[test]
    fn formats_range_header() {
        assert_eq!(range("", "x"), Ok(None));
        assert_eq!(range("clock", "20230812T120000Z").unwrap().as_deref(), Some("clock=20230812T120000Z-"));
        assert_eq!(range("npt", "1m0.5s").unwrap().as_deref(), Some("npt=60.5-"));
        assert_eq!(range("smpte", "1h2m3s").unwrap().as_deref(), Some("smpte=1:02:03-"));
        assert!(range("clock", "yesterday").is_err() && range("npt", "").is_err());
    }

    #[test]
    fn retina_refuses_unsupported_settings() {
        let file = tempfile::NamedTempFile::with_suffix(".yml").unwrap();
        let load = |more: &str| {
            let text = format!("paths: {{cam: {{source: 'rtsp://a/', rtspClient: retina, {more}}}}}");
            std::fs::write(&file, text).unwrap();
            Config::load(&LoadSource::file(file.path()))
        };
        assert!(load("rtspTransport: tcp").is_ok());
        for more in ["rtspTransport: udp", "rtspScale: '2'", "rtspRangeType: npt, rtspRangeStart: 1s"] {
            assert!(load(more).unwrap_err().to_string().contains("`rtspClient: retina` supports only"), "{more}");
        }
    }
}
