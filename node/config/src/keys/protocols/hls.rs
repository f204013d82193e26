//! The keys of the HLS server, and their rules.

use weft_proto::hls::Variant;
use weft_proto::media::marks::Cadence;

use crate::keys::Kind::{Address, Bool, Choice, Duration, Int, Secret, Size, Text, Texts};
use crate::keys::key_set::KeySet;
use crate::keys::listener::Listener;
use crate::keys::section::{
    CertificateFiles, Declaration, ProtocolSection, SourceKind, TrustedProxies, ViewerUrl, Violation, no_rules,
};
use crate::keys::{CENTURY, DAY, Key, key};

/// HLS.
pub static SECTION: ProtocolSection = ProtocolSection {
    title: "HLS",
    keys: KEYS,
    path_keys: &[],
    declare,
    check,
    source: Some(SourceKind { name: "hlsSource", schemes: &["http", "https"], has_cuts: true, check: no_rules }),
    forward_schemes: &[],
    destination_mistake: |_| None,
    viewer_urls: &[ViewerUrl { name: "hls", key: "hlsAddress", scheme: "http", target: "/{path}/index.m3u8" }],
};

static KEYS: &[Key] = &[
    key("hls", Bool, "yes", "The HLS server.").served(),
    key("hlsAddress", Address, ":8888", "Listen address.").served(),
    key("hlsEncryption", Bool, "no", "Serve HTTPS.").served(),
    key("hlsServerKey", Text, "server.key", "File with the private key, for HTTPS.").served(),
    key("hlsServerCert", Text, "server.crt", "File with the certificate, for HTTPS.").served(),
    key("hlsAllowOrigins", Texts, "['*']", "Allowed origins (CORS).").served(),
    key("hlsTrustedProxies", Texts, "[]", "Proxies trusted to report the client's address.").served(),
    key("hlsAlwaysRemux", Bool, "no", "Produce segments even when there are no readers.").shared().served(),
    key("hlsVariant", Choice(&["mpegts", "fmp4", "lowLatency"]), "lowLatency", "Playlist and segment format.")
        .shared()
        .for_new_streams()
        .served(),
    key(
        "hlsSegmentCount",
        Int(0, i64::MAX),
        "7",
        "Segments per playlist: at most 1000, and at least 7 for low latency or 3 otherwise.",
    )
    .shared()
    .for_new_streams()
    .served(),
    key("hlsSegmentDuration", Duration(1, DAY), "1s", "Minimum segment duration.").shared().for_new_streams().served(),
    key("hlsPartDuration", Duration(1, DAY), "200ms", "Minimum part duration, for low latency.")
        .shared()
        .for_new_streams()
        .served(),
    key("hlsSegmentMaxSize", Size, "50M", "Maximum segment size.").shared().for_new_streams().served(),
    key("hlsDirectory", Text, "", "Also write each running muxer's playlists and segments to this folder.")
        .for_new_streams()
        .served(),
    key("hlsMuxerCloseAfter", Duration(0, CENTURY), "60s", "Stop the muxer this long after the last request.")
        .shared()
        .served(),
    key("hlsCDNSecret", Secret, "", "Secret with which a CDN authenticates.").shared().served(),
    key(
        "hlsPlayback",
        Bool,
        "yes",
        "With `playback`, also serve recordings on this port, for the page's timeline, and over RTSP.",
    )
    .served(),
];

fn declare(keys: &KeySet) -> Declaration {
    let http = if keys.bool("hlsEncryption") { Listener::tls } else { Listener::tcp };
    Declaration {
        listeners: http(keys, "hlsAddress", "HLS").into_iter().collect(),
        socket_file: None,
        certificate: Some(CertificateFiles::of(keys, "hlsEncryption", ["hlsServerCert", "hlsServerKey"])),
        trusted_proxies: Some(TrustedProxies::of(keys, "hlsTrustedProxies")),
        cadence: Some(Cadence { segment: keys.duration("hlsSegmentDuration"), part: keys.duration("hlsPartDuration") }),
    }
}

fn check(keys: &KeySet) -> Vec<Violation> {
    let (wanted, listed) = (keys.int("hlsSegmentCount"), segment_count(keys));
    let why = match variant(keys) {
        _ if usize::try_from(wanted) == Ok(listed) => return Vec::new(),
        _ if listed == SEGMENTS_MAX => "that is the maximum",
        Variant::LowLatency => "that is the minimum for `hlsVariant: lowLatency`",
        _ => "that is the minimum for players",
    };
    let message = format!("`hlsSegmentCount` is {wanted}, but {} is used: {why}", segment_count(keys));
    vec![Violation::warning(&["hlsSegmentCount"], message)]
}

/// The value of `hlsVariant`.
pub fn variant(keys: &KeySet) -> Variant {
    match keys.text("hlsVariant").as_str() {
        "mpegts" => Variant::Mpegts,
        "fmp4" => Variant::Fmp4,
        _ => Variant::LowLatency,
    }
}

/// The configured segment count, clamped between the minimum that players need and a maximum.
pub fn segment_count(keys: &KeySet) -> usize {
    let least = if variant(keys) == Variant::LowLatency { 7 } else { 3 };
    usize::try_from(keys.int("hlsSegmentCount")).unwrap_or(0).clamp(least, SEGMENTS_MAX)
}

/// Maximum segments per playlist. Every viewer downloads the playlist again for each new segment.
const SEGMENTS_MAX: usize = 1000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::config;

    #[test]
    fn segment_count_is_clamped() {
        let listed = |text| segment_count(&config(text).protocol_keys);
        assert_eq!(listed("hlsSegmentCount: 3"), 7);
        assert_eq!(listed("hlsSegmentCount: 1\nhlsVariant: fmp4"), 3);
        assert_eq!(listed("hlsSegmentCount: 5000"), 1000);
    }
}
