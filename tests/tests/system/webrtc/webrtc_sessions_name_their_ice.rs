//! Requests to a WHIP session say which ICE session they mean (RFC 9725 section 4.3.1): what comes late changes nothing.

use weft_tests::deadline::Deadline;
use weft_tests::http::{self, BinaryAnswer};
use weft_tests::server::Server;

const SDP: &str = "application/sdp";
const FRAGMENT: &str = "application/trickle-ice-sdpfrag";

/// What a client says of ICE under this name.
fn credentials(name: &str) -> String {
    format!("a=ice-ufrag:{name}\r\na=ice-pwd:a-password-of-{name}\r\n")
}

/// What a client says that publishes H.264.
fn offer(name: &str) -> String {
    let (ice, print) = (credentials(name), ["AB"; 32].join(":"));
    format!(
        "v=0\r\no=- 1 2 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\na=group:BUNDLE 0\r\n{ice}a=fingerprint:sha-256 {print}\r\n\
         m=video 9 UDP/TLS/RTP/SAVPF 96\r\nc=IN IP4 0.0.0.0\r\na=mid:0\r\na=sendonly\r\na=rtcp-mux\r\na=setup:actpass\r\n\
         a=rtpmap:96 H264/90000\r\na=fmtp:96 packetization-mode=1;profile-level-id=42e01f\r\n"
    )
}

fn ask(server: &Server, method: &str, path: &str, kind: &str, tag: Option<&str>, body: &str) -> BinaryAnswer {
    let tag = tag.map_or_else(String::new, |tag| format!("If-Match: {tag}\r\n"));
    let head = format!("{tag}Content-Type: {kind}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    http::fetch(server.webrtc_address(), method, path, &head, 20).expect("an answer")
}

#[test]
fn a_candidate_that_comes_after_a_restart_does_not_undo_it() {
    let _limit = Deadline::seconds(60);
    // Nobody shakes hands here, and the session is to last as long as all that is asked of it.
    let server = Server::with("webrtcHandshakeTimeout: 60s\n");
    let opened = ask(&server, "POST", "/cam/whip", SDP, None, &offer("first"));
    assert_eq!(opened.status, 201, "{}", opened.text());
    let (url, first) = (opened.header("location").expect("a URL"), opened.header("etag").expect("a tag"));
    assert!(first.len() > 2 && first.starts_with('"') && first.ends_with('"'), "{first}");
    for method in ["GET", "HEAD"] {
        let answer = ask(&server, method, url, "", None, "");
        assert_eq!((answer.status, answer.body.len()), (204, 0), "{method}");
    }
    let patch = |tag, name| ask(&server, "PATCH", url, FRAGMENT, tag, &credentials(name));
    assert_eq!(patch(None, "first").status, 204, "clients that know no tags are served");

    let restarted = patch(Some("*"), "second");
    let second = restarted.header("etag").expect("another tag");
    assert!(restarted.status == 200 && second != first, "{} {second}", restarted.status);
    assert_eq!(patch(Some(first), "first").status, 412);
    for tag in [None, Some("*")] {
        assert_eq!(patch(tag, "first").status, 204, "nothing begins anew with what was before");
    }
    assert_eq!(patch(Some(second), "second").status, 204);
    assert_eq!(patch(None, "second").status, 428, "it knows tags");
    assert_eq!(ask(&server, "DELETE", url, "", Some(first), "").status, 200, "whatever it names");
    assert_eq!(ask(&server, "GET", url, "", None, "").status, 404);
}
