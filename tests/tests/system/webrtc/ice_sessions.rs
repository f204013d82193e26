//! Requests to a WHIP session identify their ICE session (RFC 9725 section 4.3.1), so late requests have no effect.
//! Any node of a cluster accepts them.

use std::net::SocketAddr;

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::http::{self, BinaryAnswer};
use weft_tests::server::Server;
use weft_tests::wait;

const SDP: &str = "application/sdp";
const FRAGMENT: &str = "application/trickle-ice-sdpfrag";

/// These clients never complete the handshake, and a session must outlast all requests.
const PATIENT: &str = "webrtcHandshakeTimeout: 60s\n";

/// Returns the SDP lines with the ICE credentials for `name`.
fn credentials(name: &str) -> String {
    format!("a=ice-ufrag:{name}\r\na=ice-pwd:a-password-of-{name}\r\n")
}

/// Returns an offer to publish H.264.
fn offer(name: &str) -> String {
    let (ice, fingerprint) = (credentials(name), ["AB"; 32].join(":"));
    format!(
        "v=0\r\no=- 1 2 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\na=group:BUNDLE 0\r\n{ice}a=fingerprint:sha-256 {fingerprint}\r\n\
         m=video 9 UDP/TLS/RTP/SAVPF 96\r\nc=IN IP4 0.0.0.0\r\na=mid:0\r\na=sendonly\r\na=rtcp-mux\r\na=setup:actpass\r\n\
         a=rtpmap:96 H264/90000\r\na=fmtp:96 packetization-mode=1;profile-level-id=42e01f\r\n"
    )
}

fn request(server: SocketAddr, method: &str, path: &str, kind: &str, tag: Option<&str>, body: &str) -> BinaryAnswer {
    let tag = tag.map_or_else(String::new, |tag| format!("If-Match: {tag}\r\n"));
    let head = format!("{tag}Content-Type: {kind}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    http::fetch(server, method, path, &head, 20).expect("a response")
}

#[test]
fn late_candidate_cannot_undo_ice_restart() {
    let _limit = Deadline::seconds(60);
    let server = Server::with(PATIENT);
    restart_ice_and_delete(server.webrtc_address(), server.webrtc_address());
}

#[test]
fn any_node_accepts_session_requests() {
    let _limit = Deadline::seconds(120);
    let mut cluster =
        Cluster::with_real_timers(&["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols().with(PATIENT)));
    let [a, b] = [0, 1].map(|at| cluster.nodes[at].webrtc_address());
    restart_ice_and_delete(a, b);

    let opened = request(a, "POST", "/cam/whip", SDP, None, &offer("first"));
    let url = opened.header("location").expect("a URL");
    let guessed = format!("{}{}", &url[..url.len() - 12], "0".repeat(12));
    for wrong in [guessed, url.replace("whip", "whep")] {
        assert_eq!(request(b, "DELETE", &wrong, "", None, "").status, 404, "{wrong}");
    }
    assert_eq!(request(b, "PATCH", url, SDP, None, "").status, 415);
    assert_eq!(request(b, "GET", url, "", None, "").status, 204);
    cluster.nodes[0].kill();
    cluster.wait("the session to be gone with its node", |_| request(b, "GET", url, "", None, "").status == 404);
}

/// Opens a session at `owner`, and sends all further requests to `server`.
fn restart_ice_and_delete(owner: SocketAddr, server: SocketAddr) {
    let opened = request(owner, "POST", "/cam/whip", SDP, None, &offer("first"));
    assert_eq!(opened.status, 201, "{}", opened.text());
    let (url, first) = (opened.header("location").expect("a URL"), opened.header("etag").expect("a tag"));
    assert!(first.len() > 2 && first.starts_with('"') && first.ends_with('"'), "{first}");
    for method in ["GET", "HEAD"] {
        let answer = request(server, method, url, "", None, "");
        assert_eq!((answer.status, answer.body.len()), (204, 0), "{method}");
    }
    let patch = |tag, name| request(server, "PATCH", url, FRAGMENT, tag, &credentials(name));
    assert_eq!(patch(None, "first").status, 204, "clients without ETag support are served");

    let restarted = patch(Some("*"), "second");
    let second = restarted.header("etag").expect("another tag");
    assert!(restarted.status == 200 && second != first, "{} {second}", restarted.status);
    assert_eq!(patch(Some(first), "first").status, 412);
    for tag in [None, Some("*")] {
        assert_eq!(patch(tag, "first").status, 204, "old credentials must not restart ICE");
    }
    assert_eq!(patch(Some(second), "second").status, 204);
    assert_eq!(patch(None, "second").status, 428, "a client that has used ETags must send one");
    assert_eq!(request(server, "DELETE", url, "", Some(first), "").status, 200, "DELETE ignores the ETag");
    wait::until("the session to end", 30, || (request(server, "GET", url, "", None, "").status == 404).then_some(()));
}
