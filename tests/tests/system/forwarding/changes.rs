//! What a platform sees, also while publishers and destinations change; and how failures are reported.

use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use serde_json::json;
use weft_proto::rtmp::amf0::{self, Value};
use weft_proto::rtmp::message::kind;
use weft_tests::deadline::Deadline;
use weft_tests::numbered::NumberedPublisher;
use weft_tests::server::Server;
use weft_tests::{ffmpeg, http, ports, wait};

use super::sink::{RtmpSink, SinkConnection};
use super::{destinations, forward_key, wait_state};

/// Asserts that each track's timestamps never go back, and that the audio keeps up with the video.
fn assert_continuous(connection: &SinkConnection) {
    let [video, audio] = [kind::VIDEO, kind::AUDIO].map(|kind| {
        let timestamps: Vec<u32> = connection.of(kind).map(|message| message.timestamp).collect();
        assert!(timestamps.is_sorted(), "{timestamps:?}");
        *timestamps.last().unwrap()
    });
    assert!(video.abs_diff(audio) < 1_000, "video is at {video} ms, audio at {audio} ms");
}

#[test]
fn one_connection_across_filler_and_publishers() {
    let (_limit, sink) = (Deadline::seconds(120), RtmpSink::start());
    let key = forward_key(&[&sink.url("live-bvc/#?streamname=a&key=b%2Bc")]);
    let server = Server::with_paths(
        "",
        &format!("  cam: {{alwaysAvailable: yes, alwaysAvailableTracks: [{{codec: H264}}], {key}}}\n"),
    );
    assert_eq!(sink.wait_flowing(), 0);
    let first = &sink.connections()[0];
    let connect = first.command("connect")[2].as_object().unwrap();
    assert_eq!(connect.get("tcUrl").and_then(Value::as_str), Some(&*sink.url("live-bvc")));
    let publish: Vec<_> = first.command("publish")[3..].iter().filter_map(Value::as_str).collect();
    assert_eq!(publish, ["?streamname=a&key=b%2Bc", "live"]);
    let metadata = amf0::read_all(&first.media[0].body).unwrap();
    assert_eq!([metadata[0].as_str(), metadata[1].as_str()], [Some("@setDataFrame"), Some("onMetaData")]);
    let number = |name| metadata[2].as_object().unwrap().get(name).and_then(Value::as_number);
    assert!(number("width") > Some(0.0) && number("audiocodecid") == Some(10.0), "{metadata:?}");

    // Each publisher, and the filler after it, has a sequence header of its own.
    let wait_headers = |index: usize, kind, count| {
        wait::until(format!("sequence header {count}"), 30, || {
            (sink.connections().get(index)?.of(kind).filter(|message| message.body[1] == 0).count() >= count)
                .then_some(())
        });
        assert_eq!(sink.wait_flowing(), index);
    };
    let publisher = NumberedPublisher::start(server.rtsp_address(), "cam", 1).unwrap();
    wait_headers(0, kind::VIDEO, 2);
    drop(publisher);
    wait_headers(0, kind::VIDEO, 3);
    assert_continuous(&sink.connections()[0]);

    // Audio is a new track, which needs a new connection. From then on, silence stands in for it.
    let publisher = ffmpeg::publish(&server, "cam", 1);
    wait_headers(1, kind::AUDIO, 1);
    drop(publisher);
    wait_headers(1, kind::AUDIO, 2);
    let _publisher = ffmpeg::publish(&server, "cam", 1);
    wait_headers(1, kind::AUDIO, 3);
    assert_continuous(&sink.connections()[1]);
}

#[test]
fn failures_are_visible_and_delay_nobody() {
    let (_limit, sink, refusing) = (Deadline::seconds(120), RtmpSink::start(), RtmpSink::start());
    let silent = TcpListener::bind(("127.0.0.1", ports::tcp())).unwrap();
    let (hanging, working) = (format!("rtsp://{}/cam", silent.local_addr().unwrap()), sink.url("live/hidden-key"));
    let (closed, refused) =
        (format!("whip://127.0.0.1:{}/cam/whip", ports::tcp()), refusing.url("live#refused-hidden"));
    let metrics = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    let keys = format!("readTimeout: 3s\nmetrics: yes\nmetricsAddress: {metrics}");
    let paths = |urls: &[&str]| format!("  cam: {{{}}}\n", forward_key(urls));
    let server = Server::with_paths(&keys, &paths(&[&hanging, &closed, &refused, "rmtp://h/live/hidden", &working]));
    server.wait_log(&["entry 4 of `forward` is ignored"]);
    let idle = wait_state(&server, "cam", 4, "idle");

    let publisher = NumberedPublisher::start(server.rtsp_address(), "cam", 1).unwrap();
    assert_eq!(sink.wait_flowing(), 0);
    for (index, cause) in
        ["no answer to ANNOUNCE", "Connection refused", "BadName ***", "expects a URL"].iter().enumerate()
    {
        let failed = wait_state(&server, "cam", index, "error");
        assert!(failed["lastError"].as_str().unwrap().contains(cause), "{failed}");
    }
    wait::until("a retry", 30, || (refusing.connections().len() > 1).then_some(()));
    let id = idle["id"].as_str().unwrap();
    let shown = server.api(&format!("/v3/paths/forward/get?path=cam&id={id}")).json();
    assert_eq!((&shown["pos"], &shown["protocol"], &shown["state"]), (&json!(5), &json!("rtmp"), &json!("forwarding")));
    let page = http::get(metrics, "/metrics?path=cam").unwrap().body;
    assert!(
        page.contains(&format!("forward_dests{{id=\"{id}\",path=\"cam\",protocol=\"rtmp\",state=\"forwarding\"}} 1")),
        "{page}"
    );

    let change = json!({"forward": []}).to_string();
    let patch =
        http::send("PATCH", server.api_address(), "/v3/config/paths/patch/cam", &change, Duration::from_secs(20));
    assert_eq!(patch.unwrap().status, 401);
    let views =
        ["/v3/paths/forward/list?path=cam", "/v3/config/paths/list"].map(|route| server.api(route).body).concat();

    // Neither removing the other destinations nor a new publisher touches the connection.
    server.rewrite(&(server.ports().configuration(&keys) + &paths(&[&working])));
    wait::until("the reload", 30, || (destinations(&server, "cam").len() == 1).then_some(()));
    drop(publisher);
    wait::until("the publisher to leave", 30, || (server.path("cam")?["online"] == false).then_some(()));
    let _publisher = NumberedPublisher::start(server.rtsp_address(), "cam", 2).unwrap();
    assert_eq!(sink.wait_flowing(), 0);
    assert_continuous(&sink.connections()[0]);
    let everything = views + &page + &server.process.log();
    assert!(!everything.contains("hidden"), "{everything}");
}
