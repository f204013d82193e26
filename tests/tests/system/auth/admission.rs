//! Real clients are admitted with the permission and refused without it, for each protocol, method and action.

use std::process::Command;

use weft_tests::auth_server::PASSWORD;
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::rtc::Aiortc;
use weft_tests::{tools, wait};

use super::setup::{MEDIA, Method, PATH, Protected};

/// An action and a command that performs it. `LOGIN` is `user:secret`; `QUERY` is the same as query parameters.
type Case = (&'static str, &'static str);

const RTSP_LOGIN: [Case; 4] = [
    ("publish", "ffmpeg -i FILE -t 1 -c copy -f rtsp -rtsp_transport tcp rtsp://LOGIN@RTSP/live/a"),
    ("read", "ffmpeg -rtsp_transport tcp -i rtsp://LOGIN@RTSP/PATH SOME"),
    (
        "publish",
        "gst audiotestsrc is-live=true ! mulawenc ! rtspclientsink latency=0 protocols=tcp location=rtsp://LOGIN@RTSP/live/b",
    ),
    ("read", "gst rtspsrc latency=0 protocols=tcp location=rtsp://LOGIN@RTSP/PATH ! fakesink dump=true"),
];

const OTHERS: [Case; 9] = [
    ("read", "ffmpeg -rtsp_transport tcp -i rtsps://RTSPS/PATH?QUERY SOME"),
    ("publish", "ffmpeg -i FILE -t 1 -c copy -f flv rtmp://RTMP/live/c?QUERY"),
    ("read", "ffmpeg -i rtmp://RTMP/PATH?QUERY SOME"),
    ("read", "ffmpeg -i http://LOGIN@HLS/PATH/index.m3u8 SOME"),
    ("read", "curl http://HLS/PATH/index.m3u8?QUERY"),
    ("publish", "aiortc http://WEBRTC/live/d/whip?QUERY"),
    ("read", "aiortc http://WEBRTC/PATH/whep?QUERY"),
    ("api", "curl --user LOGIN http://API/v3/paths/list"),
    ("api", "curl --oauth2-bearer BEARER http://API/v3/paths/list"),
];

const ADOBE: [Case; 3] = [
    ("publish", "ffmpeg -i FILE -t 1 -c copy -f flv rtmp://LOGIN@RTMP/live/e"),
    ("read", "ffmpeg -i rtmp://LOGIN@RTMP/PATH SOME"),
    ("read", "gst rtmp2src location=rtmp://LOGIN@RTMP/PATH ! fakesink dump=true"),
];

#[test]
fn internal_users() {
    try_all(&Protected::start(Method::Internal, ""), &OTHERS);
}

#[test]
fn http_endpoint() {
    try_all(&Protected::start(Method::Http, ""), &OTHERS);
}

#[test]
fn jwt() {
    try_all(&Protected::start(Method::Jwt, ""), &OTHERS);
}

#[test]
fn digest_and_adobe_challenge() {
    try_all(&Protected::start(Method::Internal, "rtspAuthMethods: [digest]\nrtmpAuthChallenge: yes"), &ADOBE);
}

fn try_all(node: &Protected, more: &[Case]) {
    let _limit = Deadline::seconds(240);
    let _publisher = node.publish();
    for &(action, command) in RTSP_LOGIN.iter().chain(more) {
        let (secret, other) = (node.secret(action), if action == "read" { "publish" } else { "read" });
        run(node, command, action, &secret).unwrap_or_else(|said| panic!("{command}: {said}"));
        let refused = [(other, node.secret(other)), (action, format!("{}AAAA", &secret[..secret.len() - 4]))];
        // aiortc takes a second to start.
        for (user, secret) in &refused[..if command.starts_with("aiortc") { 1 } else { 2 }] {
            let failed = node.counted("failed");
            let said = run(node, command, user, secret).expect_err(command);
            assert!(node.counted("failed") > failed, "{command} failed for another reason: {said}");
            assert!(said.contains("Unauthorized") || said.contains(": check "), "{command} gives no advice: {said}");
        }
    }
    let mut list = Command::new(tools::weft());
    list.args(["sessions", "--json", "--api", &format!("http://{}", node.server.api_address()), "--data"]);
    let sessions = tools::run(list.arg(node.server.folder().join("data")));
    assert!(sessions.contains(r#""user":"publish""#), "{sessions}");
    for text in [sessions, node.server.api("/v3/config/global/get").body, node.server.process.log()] {
        assert!(!text.contains(PASSWORD) && !text.contains("eyJhbGci"), "a secret leaked: {text}");
    }
}

/// Runs a client. The error holds its output.
fn run(node: &Protected, template: &str, user: &str, secret: &str) -> Result<(), String> {
    let ports = node.server.ports();
    let hosts = [
        ("RTSPS", ports.rtsps),
        ("RTSP", ports.rtsp),
        ("RTMP", ports.rtmp),
        ("HLS", ports.hls),
        ("WEBRTC", ports.webrtc),
        ("API", ports.api),
    ];
    let template = template.replace("PATH", PATH).replace("SOME", "-frames:v 1 -an -c copy -f null -");
    let line = hosts.iter().fold(template, |line, (name, port)| line.replace(name, &format!("127.0.0.1:{port}")));
    let line = match node.method {
        // ffmpeg truncates RTSP credentials to 128 bytes.
        Method::Jwt if line.starts_with("ffmpeg") && line.contains("rtsp://") => {
            let moved = |word: &str| {
                word.strip_prefix("rtsp://LOGIN@").map_or(word.into(), |rest| format!("rtsp://{rest}?QUERY"))
            };
            line.split(' ').map(moved).collect::<Vec<_>>().join(" ")
        }
        Method::Jwt => line.replace("BEARER", secret),
        _ => line.replace("BEARER", "LOGIN"),
    };
    let line = line.replace("LOGIN", &format!("{user}:{secret}")).replace("QUERY", &node.query(user, secret));
    let (program, arguments) = line.split_once(' ').expect("a command");
    let (program, options) = match program {
        "ffmpeg" => (tools::ffmpeg(), "-nostdin -loglevel error -analyzeduration 300000 -fpsprobesize 0"),
        "gst" => (tools::gst_launch(), "-q"),
        "curl" => ("curl".into(), "--silent --location --fail-with-body"),
        _ => return run_aiortc(arguments),
    };
    let mut command = Command::new(program);
    command.args(options.split(' '));
    command.args(arguments.split(' ').map(|word| if word == "FILE" { MEDIA.nut() } else { word.into() }));
    let joins = || node.server.process.log().matches("publisher joined path=live/b ").count();
    let (joins_before, mut process) = (joins(), Process::start(&line, command));
    // gst-launch 1.22 sometimes hangs or fails while it stops. It has succeeded once it publishes, or dumps a buffer.
    let outcome = || {
        let has_begun = joins() > joins_before || process.log().contains("00000000 (0x");
        (has_begun || process.ended().is_some()).then_some(has_begun)
    };
    if line.starts_with("gst") && wait::until(&line, 40, outcome) {
        return Ok(());
    }
    if process.wait(40).success() {
        return Ok(());
    }
    // The output may still be in the pipe.
    Err(wait::until(format!("the output of {line}"), 5, || Some(process.log()).filter(|log| !log.is_empty())))
}

fn run_aiortc(url: &str) -> Result<(), String> {
    let client = if url.contains("/whip") { Aiortc::publish(url, "vp8", "pcmu") } else { Aiortc::read(url) };
    let answer = client.wait_for("an answer", 40, |said| said["status"].is_u64());
    if answer["status"] != 201 {
        return Err(answer.to_string());
    }
    client.wait_for("a connection", 40, |said| said["state"] == "connected");
    Ok(())
}
