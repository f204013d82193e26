//! The series used by alerts stay at zero until something fails, and then count the failures.

use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::mock::MockServer;
use weft_tests::numbered::NumberedPublisher;
use weft_tests::process::Process;
use weft_tests::publisher::{Publisher, claim_with};
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{http, tools, wait};

use super::{free_address, scrape, series, wait_positive};

/// Returns the values of the series with these prefixes, all from one scrape.
fn values<const N: usize>(address: SocketAddr, starts: [&str; N]) -> [u64; N] {
    let page = scrape(address, "");
    starts.map(|start| series(&page).find(|(series, _)| series.starts_with(start)).expect(start).1 as u64)
}

#[test]
fn hook_and_webhook_failures() {
    let _limit = Deadline::seconds(120);
    let was_asked = AtomicBool::new(false);
    let endpoint = MockServer::start(move |mut stream, _| {
        if stream.read(&mut [0])? > 0 {
            let status = if was_asked.swap(true, Ordering::Relaxed) { 404 } else { 503 };
            write!(stream, "HTTP/1.1 {status} X\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")?;
        }
        stream.read_to_end(&mut Vec::new()).map(drop)
    });
    let (metrics, keys) = free_address();
    let server = Server::with(&format!(
        "{keys}pathDefaults: {{runOnAvailable: 'false', runOnOnline: 'true'}}\n\
         webhooks: [{{url: 'http://{}/', secret: s, events: [available, online]}}]",
        endpoint.address()
    ));
    let expected = [
        ("weft_hook_commands_total{event=\"started\"}", 2),
        ("weft_hook_commands_total{event=\"failed\"}", 1),
        ("weft_hook_commands_total{event=\"dropped\"}", 0),
        ("weft_webhooks_total{result=\"delivered\"}", 0),
        ("weft_webhooks_total{result=\"failed\"}", 2),
        ("weft_webhooks_total{result=\"dropped\"}", 0),
        ("weft_webhook_retries_total", 1),
        ("weft_webhooks_pending", 0),
    ];
    let counts = || values(metrics, expected.map(|(name, _)| name));
    assert_eq!(counts(), [0; 8]);
    let _publisher = Publisher::start(server.rtsp_address(), "cam").unwrap();
    wait::until(format_args!("{expected:?}"), 30, || (counts() == expected.map(|(_, count)| count)).then_some(()));
}

#[test]
fn failing_source() {
    let _limit = Deadline::seconds(120);
    let (metrics, keys) = free_address();
    let server = Server::with(&keys);
    let (route, body) = ("/v3/config/paths/add/door", json!({"source": server.rtsp("camera")}).to_string());
    assert_eq!(http::send("POST", server.api_address(), route, &body, Duration::from_secs(20)).unwrap().status, 200);
    wait_positive(metrics, "weft_source_failing{name=\"door\"}");
    let _camera = NumberedPublisher::start(server.rtsp_address(), "camera", 1).unwrap();
    wait::until("the source to recover", 60, || (!scrape(metrics, "").contains("weft_source_failing{")).then_some(()));
}

#[test]
fn lossy_and_slow_mesh_link() {
    let _limit = Deadline::seconds(180);
    let (metrics, keys) = free_address();
    let cluster = Cluster::with(&[Setup::new("a").with(&keys), Setup::new("b")]);
    let [a, b] = &cluster.nodes[..] else { unreachable!() };
    let skipped = "weft_frames_skipped_total{reason=\"slow_relay\"}";
    assert_eq!(values(metrics, [skipped, "weft_relay_lost_packets_total"]), [0, 0]);
    let mut command = Command::new(tools::chaos());
    command.args("load -q --bitrate 6M --gop 500ms --no-audio --readers 1 --duration 5m".split(' '));
    command.args(["--publish", &a.rtsp("cam"), "--read", &b.rtsp("cam")]);
    let _clients = Process::start("weft-chaos", command);
    wait_positive(metrics, "weft_relay_latency_seconds_count");

    b.limit_bandwidth("a", 2_000_000);
    wait_positive(metrics, skipped);
    b.heal();

    let packets =
        || values(metrics, ["weft_mesh_lost_packets_total{peer=\"b\"", "weft_mesh_sent_packets_total{peer=\"b\""]);
    let before = packets();
    let fault = json!({"peer": "b", "direction": "out", "loss": 0.15, "durationSeconds": 120});
    assert_eq!(a.send("POST", "/cluster/faults", &fault).status, 200);
    let [lost, sent] = wait::until("lost packets", 60, || Some(packets()).filter(|now| now[0] >= before[0] + 5));
    assert!(lost < sent / 2, "{lost} of {sent}");
    wait_positive(metrics, "weft_relay_lost_packets_total");
}

#[test]
fn publisher_packet_loss() {
    let _limit = Deadline::seconds(120);
    let (metrics, keys) = free_address();
    let server = Server::with(&keys);
    let sdp = "v=0\r\ns=-\r\nm=video 0 RTP/AVP 96\r\na=rtpmap:96 H264/90000\r\na=control:trackID=0\r\n";
    let (publisher, _) = claim_with(server.rtsp_address(), "cam", sdp).unwrap();
    // Three keyframes of three fragments each (RFC 6184 section 5.8). The second loses its middle fragment.
    for sequence in (0..9).filter(|sequence| *sequence != 4) {
        let (marker, fragment) = [(0, 0x85), (0, 0x05), (0x80, 0x45)][usize::from(sequence % 3)];
        let header = [0x80, marker | 0x60, 0, sequence, 0, 0, sequence / 3 * 14, 0, 0, 0, 0, 7];
        publisher.send_bytes(&[&[b'$', 0, 0, 16][..], &header, &[0x7c, fragment, 0x88, 0x84]].concat()).unwrap();
    }
    let lost = "weft_frames_skipped_total{reason=\"inbound_loss\"}";
    wait_positive(metrics, lost);
    assert_eq!(values(metrics, [lost]), [1]);
}
