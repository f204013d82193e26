//! Forwards of an untidy TV channel or a cheap camera meet the requirements of streaming platforms.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};

use weft_proto::rtmp::amf0::{self, Value};
use weft_proto::rtmp::message::kind;
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::signal::{self, H264};
use weft_tests::untidy::{self, MainAudio, UntidyFeed};
use weft_tests::{ports, wait};

use super::sink::{RtmpSink, SinkConnection};
use super::{destinations, forward_key, wait_state};

/// The timestamps of a kind's frames, without its sequence headers.
fn frames(connection: &SinkConnection, kind: u8) -> Vec<u32> {
    connection.of(kind).filter(|message| message.body[1] == 1).map(|message| message.timestamp).collect()
}

fn longest_step(times: &[u32]) -> u32 {
    times.windows(2).map(|pair| pair[1].abs_diff(pair[0])).max().unwrap_or(0)
}

#[test]
fn changing_audio_needs_one_connection() {
    let (_limit, receiver, [main, french]) =
        (Deadline::seconds(120), Server::start(), [(); 2].map(|()| RtmpSink::start()));
    let (source, urls) = (SocketAddr::from(([127, 0, 0, 1], ports::udp())), [main.url("live#a"), french.url("live#b")]);
    let paths = |is_disabled: bool| {
        let [main, french, weft] = [&urls[0], &urls[1], &receiver.rtmp("tv")];
        let forward = format!(
            "{{dest: '{main}'}}, {{dest: '{french}', audioTrack: fr, disabled: {is_disabled}}}, {{dest: '{weft}'}}"
        );
        format!("  tv: {{source: 'udp://{source}', forward: [{forward}]}}\n")
    };
    let server = Server::with_paths("", &paths(false));
    let _feed = UntidyFeed::start(source, MainAudio::Changing);
    receiver.wait_ready("tv");
    let file = receiver.folder().join("second-hop");
    let mut reader = untidy::capture(&receiver.rtmp("tv"), 9, &file);

    let is_degraded = |item: &serde_json::Value| item["degraded"].as_str().is_some_and(|reason| reason.contains("AC3"));
    wait::until("a degraded forward", 30, || destinations(&server, "tv").get(1).is_some_and(is_degraded).then_some(()));
    server.rewrite(&(server.ports().configuration("") + &paths(true)));
    assert_eq!(wait_state(&server, "tv", 1, "idle")["conf"]["disabled"], true);
    let ended = wait::until("the end", 30, || french.connections().pop().filter(|connection| connection.is_closed));
    assert_eq!(
        (ended.command("FCUnpublish")[3].as_str(), ended.command("deleteStream")[3].as_number()),
        (Some("b"), Some(1.0))
    );

    let is_long = |it: &SinkConnection| frames(it, kind::VIDEO).len() > 12 * 25;
    let sent = wait::until("twelve seconds", 60, || main.connections().into_iter().find(is_long));
    assert_eq!(main.connections().len(), 1);
    assert!(
        sent.media.is_sorted_by_key(|message| message.timestamp),
        "{:?}",
        sent.media.iter().map(|it| (it.kind, it.timestamp)).collect::<Vec<_>>()
    );
    let steps = [kind::VIDEO, kind::AUDIO].map(|kind| longest_step(&frames(&sent, kind)));
    assert!(steps[0] <= 41 && steps[1] <= 100, "{steps:?}");
    // Stereo, mono, silence while the audio has stopped, and mono again.
    assert_eq!(sent.of(kind::AUDIO).filter(|message| message.body[1] == 0).count(), 4);
    let metadata = amf0::read_all(&sent.media[0].body).unwrap();
    assert_eq!(metadata[2].as_object().unwrap().get("framerate").and_then(Value::as_number), Some(25.0));
    let shown = wait_state(&server, "tv", 0, "forwarding");
    assert!(
        shown["outboundBitrate"].as_u64() > Some(0) && shown["degraded"] == "" && shown["backlogSeconds"].is_number(),
        "{shown}"
    );

    // The same changes reach another server's readers through its RTMP input.
    assert!(reader.wait(60).success() && untidy::assert_whole_video(&file, 60) > 7 * 25, "{}", reader.log());
}

#[test]
fn camera_audio_is_resampled_and_a_reconnect_is_followed() {
    let (_limit, sink) = (Deadline::seconds(120), RtmpSink::start());
    let server = Server::with_paths("", &format!("  cam: {{{}}}\n", forward_key(&[&sink.url("moving#key")])));
    let _publisher = signal::publish(&format!("{H264} -c:a aac -ar 16000 -f flv"), 1, &server.rtmp("cam"));
    wait::until("the second connection", 30, || (sink.connections().len() == 2).then_some(()));
    assert_eq!(sink.wait_flowing(), 1);
    let all = sink.connections();
    assert_eq!((all[1].app(), all[1].command("publish")[3].as_str()), ("moved", Some("key")));
    let video = [frames(&all[0], kind::VIDEO), frames(&all[1], kind::VIDEO)].concat();
    assert!(longest_step(&video) <= 41 && all[1].of(kind::VIDEO).nth(1).unwrap().body[0] == 0x17, "{video:?}");
    for connection in &all {
        assert_eq!(connection.of(kind::AUDIO).next().unwrap().body[2..], [0x11, 0x90], "48 kHz");
    }
}

/// Reads one HTTP message.
fn read_message(socket: &TcpStream) -> io::Result<String> {
    let (mut reader, mut text) = (BufReader::new(socket), String::new());
    while !text.ends_with("\r\n\r\n") && reader.read_line(&mut text)? > 0 {}
    let length = text.to_lowercase().lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    reader.take(length.unwrap_or(0)).read_to_string(&mut text)?;
    Ok(text)
}

/// Serves one request for each connection.
fn serve(respond: impl Fn(String) -> io::Result<String> + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind(("127.0.0.1", ports::tcp())).unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            let _ = read_message(&socket).and_then(&respond).and_then(|response| socket.write_all(response.as_bytes()));
        }
    });
    address
}

#[test]
fn whip_keeps_its_token_and_falls_back_to_opus() {
    let (_limit, receiver) = (Deadline::seconds(120), Server::start());
    let whip = receiver.webrtc_address();
    // This ingest needs the token, and does not know G.711.
    let ingest = serve(move |request| {
        if !request.contains("Bearer any:secret") {
            return Ok("HTTP/1.1 401 Unauthorized\r\ncontent-length: 0\r\n\r\n".into());
        }
        let mut socket = TcpStream::connect(whip)?;
        socket.write_all(request.replace("PCMA/8000", "NONE/8000").as_bytes())?;
        read_message(&socket)
    });
    let balancer = serve(move |_| {
        Ok(format!("HTTP/1.1 307 Moved\r\nlocation: http://{ingest}/cam/whip\r\ncontent-length: 0\r\n\r\n"))
    });
    let server = Server::with_paths(
        "",
        &format!("  cam: {{forward: [{{dest: 'whip://{balancer}/x', whipBearerToken: 'any:secret'}}]}}\n"),
    );
    let _publisher =
        signal::publish(&format!("{H264} -c:a pcm_alaw -ar 8000 -f rtsp -rtsp_transport tcp"), 1, &server.rtsp("cam"));
    let what = std::fmt::from_fn(|f| write!(f, "Opus: {:?} {}", receiver.path("cam"), server.process.log()));
    wait::until(what, 30, || receiver.path("cam").filter(|path| path["tracks"] == serde_json::json!(["H264", "Opus"])));
}
