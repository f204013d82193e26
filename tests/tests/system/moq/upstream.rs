//! `moqt://` sources and forwards, between two nodes.

use std::time::Duration;

use weft_tests::deadline::Deadline;
use weft_tests::numbered::{NumberedPublisher, StrictReader};
use weft_tests::server::Server;
use weft_tests::sys::Signal;
use weft_tests::{http, problems, wait};

use super::media::gaps;
use super::{MoqPorts, items, read, wait_items};

const USERS: &str = "authInternalUsers:
  - {user: joe, pass: 'se&cret', permissions: [{action: read}, {action: publish}]}
  - {user: any, permissions: [{action: api}, {action: data}, {action: publish, path: cam}]}
";

const LOGIN: &str = "joe:se%26cret";

#[test]
fn sources_pull_over_both_transports() {
    let _limit = Deadline::seconds(120);
    let (origin, moq) = MoqPorts::server(USERS, "  cam: {data: [boxes]}\n");
    let _publisher = NumberedPublisher::start(origin.rtsp_address(), "cam", 1).unwrap();
    let MoqPorts { web, quic } = moq;
    let pin = format!("sourceFingerprint: '{}'", moq.fingerprint());
    let paths = format!(
        "  native: {{source: 'moqt://{LOGIN}@127.0.0.1:{quic}/cam', {pin}, data: [boxes]}}
  web: {{source: 'moqt://{LOGIN}@127.0.0.1:{web}/#cam', moqTransport: webtransport, {pin}}}
  refused: {{source: 'moqt://joe:wrong@127.0.0.1:{web}/cam', moqTransport: webtransport, {pin}}}
  absent: {{source: 'moqt://{LOGIN}@127.0.0.1:{quic}/none', {pin}}}
  untrusted: {{source: 'moqt://127.0.0.1:{quic}/cam'}}
"
    );
    let (proxy, own) = MoqPorts::server("", &paths);
    for path in ["native", "web"] {
        proxy.wait_ready(path);
        assert_eq!(proxy.path(path).unwrap()["source"]["type"], "moqSource");
        StrictReader::start(proxy.rtsp_address(), path).read_from(1, 60).unwrap();
    }
    problems::wait_start(proxy.api_address(), "sourceFailing", &["refused", "unauthorized"]);
    problems::wait_start(proxy.api_address(), "sourceFailing", &["absent", "noStream"]);
    problems::wait_start(proxy.api_address(), "sourceFailing", &["untrusted", "sourceFingerprint"]);

    let mut reader = read(&own.native("native"), "");
    wait_items(&mut reader, "video0", 5);
    let message = r#"{"name": "boxes", "data": "a person"}"#;
    let posted = http::send("POST", origin.hls_address(), "/cam/data.json", message, Duration::from_secs(20));
    assert_eq!(posted.unwrap().status, 204);
    reader
        .wait_output("the message", 20, |log| items(log, "data").iter().any(|it| it["message"]["data"] == "a person"));
}

#[test]
fn source_loses_nothing_of_a_burst() {
    let _limit = Deadline::seconds(120);
    let (origin, moq) = MoqPorts::server("", "");
    let publisher = NumberedPublisher::start(origin.rtsp_address(), "cam", 1).unwrap();
    let keys = format!("source: '{}', sourceFingerprint: '{}'", moq.native("cam"), moq.fingerprint());
    let (proxy, own) = MoqPorts::server("", &format!("  cam: {{{keys}}}\n"));
    proxy.wait_ready("cam");
    let mut reader = read(&own.native("cam"), "");
    wait_items(&mut reader, "video0", 30);

    // The origin then finds 4.5 s of frames in its socket.
    origin.process.signal(Signal::Stop);
    let stalled_at = publisher.next();
    wait::until("frames to pile up", 20, || (publisher.next() > stalled_at + 112).then_some(()));
    origin.process.signal(Signal::Continue);
    let frames = wait_items(&mut reader, "video0", 150);
    assert_eq!(gaps(&frames), [0; 0]);
}

#[test]
fn forwards_publish_and_reconnect() {
    let _limit = Deadline::seconds(120);
    let keys = format!("{USERS}moqServerCert: server.crt\nmoqServerKey: server.key\n");
    let (mut destination, MoqPorts { web, quic }) = MoqPorts::server(&keys, "");
    let pin = format!("destFingerprint: '{}'", destination.fingerprint());
    let paths = format!(
        "  cam:
    forward:
      - {{dest: 'moqt://{LOGIN}@127.0.0.1:{quic}/native', {pin}}}
      - {{dest: 'moqt://{LOGIN}@127.0.0.1:{web}/live#web', moqTransport: webtransport, {pin}}}
"
    );
    let origin = Server::with_paths("readTimeout: 3s", &paths);
    let _publisher = NumberedPublisher::start(origin.rtsp_address(), "cam", 1).unwrap();
    let check = |destination: &Server| {
        for path in ["native", "live/web"] {
            destination.wait_ready(path);
            let target = format!("{path}?user=joe&pass=se%26cret");
            StrictReader::start(destination.rtsp_address(), &target).read_from(1, 60).unwrap();
        }
    };
    check(&destination);
    destination.kill_and_start();
    check(&destination);
    assert!(!origin.process.log().contains("cret"), "{}", origin.process.log());
}
