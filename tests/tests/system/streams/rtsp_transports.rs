//! RTSP over HTTP and WebSocket, and SRTP, with real clients and between two nodes.

use std::collections::BTreeSet;

use weft_tests::clients::Client::{Ffmpeg, Ffmpeg9, GStreamer};
use weft_tests::clients::Transport::{Http, Https, Rtmp, SrtpTcp, SrtpUdp, Tcp};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;
use weft_tests::ways_out::{self, assert_unaltered};

const H264: Media = Media::new(Video::H264Reordered, Audio::Aac);
const H265: Media = Media::new(Video::H265, Audio::Opus);

/// The values that the items of an API list have in these fields.
fn listed(node: &Server, list: &str, fields: &[&str]) -> Vec<String> {
    let items = node.api(&format!("/v3/{list}/list")).json()["items"].as_array().unwrap().clone();
    let values =
        |item: &serde_json::Value| fields.iter().filter_map(|field| item[field].as_str()).collect::<Vec<_>>().join(" ");
    items.iter().map(values).collect::<BTreeSet<_>>().into_iter().collect()
}

#[test]
fn clients_read() {
    let (_limit, node) = (Deadline::seconds(120), Server::start());
    let ways = [(Ffmpeg, Http), (Ffmpeg, Https), (GStreamer, Http), (GStreamer, SrtpUdp), (GStreamer, SrtpTcp)];
    for (path, media, way_in) in [("h264", H264, Rtmp), ("h265", H265, Tcp)] {
        let _publisher = Ffmpeg9.publish(&node, way_in, path, media);
        let ways = ways.map(|(client, way)| (client, Some(way)));
        assert_unaltered(&node, media, &[(path, 0)], &ways);
        if ways_out::is_exhaustive() {
            let url =
                if media == H264 { node.hls(path) } else { format!("whep://{}/{path}/whep", node.webrtc_address()) };
            let second = Server::with_paths("", &format!("  pulled: {{source: '{url}'}}\n"));
            assert_unaltered(&second, media, &[("pulled", 20_000)], &ways);
        }
    }
}

#[test]
fn gstreamer_publishes_srtp() {
    let (_limit, node) = (Deadline::seconds(120), Server::start());
    for (path, media, way) in [("udp", H264, SrtpUdp), ("tcp", H265, SrtpTcp)] {
        let _publisher = GStreamer.publish(&node, way, path, media);
        node.wait_ready(path);
        let expected = format!("{path} SAVP {}", path.to_uppercase());
        assert!(listed(&node, "rtspssessions", &["path", "profile", "transport"]).contains(&expected));
        ways_out::wait_synchronized(&node, path);
        ways_out::assert_readable(&node, media, &[(path, 20_000)]);
    }
}

fn check_pulled(media: Media) {
    let (_limit, origin) = (Deadline::seconds(120), Server::start());
    let _publisher = Ffmpeg9.publish(&origin, Rtmp, "cam", media);
    origin.wait_ready("cam");
    let [plain, secure] = [origin.rtsp("cam"), origin.rtsps("cam")];
    let tunnel = |url: &str, kind| format!("source: '{}'", url.replacen("://", &format!("+{kind}://"), 1));
    let sources = [
        ("http", tunnel(&plain, "http")),
        ("https", tunnel(&secure, "http")),
        ("ws", tunnel(&plain, "ws")),
        ("wss", tunnel(&secure, "ws")),
        ("srtp_tcp", format!("source: '{secure}'")),
        ("srtp_udp", format!("source: '{secure}', rtspTransport: udp")),
    ];
    let paths = sources.each_ref().map(|(path, keys)| format!("  {path}: {{{keys}}}\n")).concat();
    let node = Server::with_paths(&format!("pathDefaults: {{sourceFingerprint: '{}'}}", origin.fingerprint()), &paths);
    for (path, _) in &sources {
        ways_out::wait_synchronized(&node, path);
    }
    ways_out::assert_readable(&node, media, &sources.map(|(path, _)| (path, 0)));
    assert_eq!(listed(&origin, "rtspconns", &["tunnel"]), ["http", "websocket"]);
    assert_eq!(listed(&origin, "rtspsconns", &["tunnel"]), ["http", "none", "websocket"]);
    assert_eq!(listed(&origin, "rtspssessions", &["profile", "transport"]), ["AVP TCP", "SAVP TCP", "SAVP UDP"]);
    assert_eq!(listed(&origin, "rtspssessions", &["state"]), ["read"]);
}

#[test]
fn node_pulls_h264_and_aac() {
    check_pulled(H264);
}

#[test]
fn node_pulls_h265_and_opus() {
    check_pulled(H265);
}
