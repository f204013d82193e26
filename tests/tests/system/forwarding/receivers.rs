//! Real servers receive the published frames and timestamps.

use weft_tests::clients::{Capture, Client, Transport, contents};
use weft_tests::compare::{Tolerance, compare};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::recording::Recording;
use weft_tests::server::Server;
use weft_tests::srt::{SrtClient, url};
use weft_tests::{decoded, ports};

use super::{forward_key, start_nginx, wait_state};

const H264_AAC: Media = Media::new(Video::H264Reordered, Audio::Aac);
const H264_OPUS: Media = Media::new(Video::H264, Audio::Opus);

/// Seconds that a receiver records. The comparison starts at the second keyframe.
const RECORDED_SECONDS: u32 = 3;

#[track_caller]
fn assert_intact(media: Media, receiver: &str, read: &Recording) {
    // RTMP rounds to milliseconds. Over RTSP, ffmpeg follows the sender reports, which slew by up to 0.2 ms a second.
    let compared = compare(media, &contents(&media.nut()), read, Tolerance { track: 8_000, offset: 8_000 });
    assert!(compared.is_ok(), "{receiver}: {compared:?}");
}

#[test]
fn nginx_ffmpeg_and_libsrt() {
    let (_limit, folder) = (Deadline::seconds(120), tempfile::tempdir().unwrap());
    let (_nginx, nginx) = start_nginx(folder.path());
    let rtmp = format!("rtmp://127.0.0.1:{}/live/cam", ports::tcp());
    let rtsp = format!("rtsp://127.0.0.1:{}/cam", ports::tcp());
    let srt = format!("srt://127.0.0.1:{}?passphrase=correct-horse", ports::udp());
    let listeners = [format!("-listen 1 -i {rtmp}"), format!("-rtsp_flags listen -i {rtsp}")];
    let listeners = listeners.map(|input| (Capture::with_ffmpeg(&input), input));
    let transmit = SrtClient::Transmit.capture(&format!("{srt}&mode=listener"), H264_AAC);
    let key = forward_key(&[&format!("{nginx}#$G1"), &rtmp, &rtsp, &srt]);
    let server = Server::with_paths("", &format!("  '~^site/(.+)$': {{{key}}}\n"));
    // A stream that comes by SRT has no RTMP metadata of its own.
    let _publisher = SrtClient::Ffmpeg.publish(&url(server.ports().srt, "publish:site/cam"), H264_AAC);

    wait_state(&server, "site/cam", 0, "forwarding");
    assert_intact(H264_AAC, "nginx", &Capture::with_ffmpeg(&format!("-i {nginx}/cam")).finish(RECORDED_SECONDS));
    for (listener, input) in listeners {
        assert_intact(H264_AAC, &input, &listener.finish(RECORDED_SECONDS));
    }
    assert!(wait_state(&server, "site/cam", 3, "forwarding")["outboundBytes"].as_u64() > Some(50_000));
    assert_intact(H264_AAC, "srt-live-transmit", &transmit.finish(RECORDED_SECONDS));
    assert!(!server.process.log().contains("horse"));
}

#[test]
fn another_weft() {
    let _limit = Deadline::seconds(120);
    let users =
        "[{user: ann, pass: s3cret, permissions: [{action: publish}]}, {user: any, permissions: [{action: read}]}]";
    let receiver = Server::with(&format!("webrtcEncryption: yes\nauthInternalUsers: {users}"));
    let pinned =
        |url: String, more: &str| format!("{{dest: '{url}', destFingerprint: '{}'{more}}}", receiver.fingerprint());
    let login = |url: String| url.replace("://", "://ann:s3cret@");
    let aac =
        [login(receiver.rtsp("rtsp")), login(receiver.rtsps("rtsps")), receiver.rtmps("a/rtmps?user=ann&pass=s3cret")];
    let whip = pinned(format!("whips://{}/whip/whip", receiver.webrtc_address()), ", whipBearerToken: 'ann:s3cret'");
    let silent = pinned(receiver.rtmp("a/silent?user=ann&pass=s3cret"), "");
    let aac = aac.map(|url| pinned(url, "")).join(", ");
    let server = Server::with_paths(
        "",
        &format!("  aac: {{forward: [{aac}]}}\n  opus: {{convertAudio: no, forward: [{whip}, {silent}]}}\n"),
    );
    let _publishers = [("aac", H264_AAC), ("opus", H264_OPUS)]
        .map(|(path, media)| Client::Ffmpeg.publish(&server, Transport::Tcp, path, media));

    for (path, index) in [("aac", 0), ("aac", 1), ("aac", 2), ("opus", 0), ("opus", 1)] {
        wait_state(&server, path, index, "forwarding");
    }
    let readers =
        [("rtsp", H264_AAC), ("rtsps", H264_AAC), ("a/rtmps", H264_AAC), ("whip", H264_OPUS)].map(|(path, media)| {
            receiver.wait_ready(path);
            (path, media, Client::Ffmpeg.capture(&receiver, Transport::Tcp, path, media))
        });
    receiver.wait_ready("a/silent");
    decoded::wait(&receiver.rtmp("a/silent"), 25, 20);
    server.wait_log(&["forward skips tracks", "Opus"]);
    for (path, media, reader) in readers {
        assert_intact(media, path, &reader.finish(RECORDED_SECONDS));
    }
    let shown = server.api("/v3/config/paths/list").body + &server.api("/v3/paths/forward/list?path=opus").body;
    assert!(!(shown + &server.process.log()).contains("s3cret"));

    server.rewrite(&server.ports().configuration(""));
    for path in ["rtsp", "rtsps", "a/rtmps", "whip"] {
        let is_offline = || receiver.path(path).is_none_or(|path| path["online"] == false).then_some(());
        weft_tests::wait::until(format!("{path} to end"), 5, is_offline);
    }
}

#[test]
fn rtsp_tunnels() {
    let _limit = Deadline::seconds(120);
    let users =
        "[{user: ann, pass: s3cret, permissions: [{action: publish}]}, {user: any, permissions: [{action: read}]}]";
    let receiver = Server::with(&format!("authInternalUsers: {users}"));
    let tunnels = [
        ("+http", receiver.rtsp("a/http")),
        ("+http", receiver.rtsps("a/https")),
        ("+ws", receiver.rtsp("a/ws")),
        ("+ws", receiver.rtsps("a/wss")),
        ("+ws", format!("rtsp://{}/a/web", receiver.hls_address())),
    ];
    let entries = tunnels.map(|(tunnel, url)| {
        let dest = url.replace("://", &format!("{tunnel}://ann:s3cret@"));
        format!("{{dest: '{dest}', destFingerprint: '{}'}}", receiver.fingerprint())
    });
    let server = Server::with_paths("", &format!("  cam: {{forward: [{}]}}\n", entries.join(", ")));
    let _publisher = Client::Ffmpeg.publish(&server, Transport::Tcp, "cam", H264_AAC);

    let paths = ["a/http", "a/https", "a/ws", "a/wss"];
    let readers = paths.map(|path| {
        receiver.wait_ready(path);
        (path, Client::Ffmpeg.capture(&receiver, Transport::Tcp, path, H264_AAC))
    });
    for (path, reader) in readers {
        assert_intact(H264_AAC, path, &reader.finish(RECORDED_SECONDS));
    }
    let connections = receiver.api("/v3/rtspconns/list").body;
    assert!(
        connections.contains(r#""tunnel":"http""#) && connections.contains(r#""tunnel":"websocket""#),
        "{connections}"
    );
    let shown = wait_state(&server, "cam", 3, "forwarding").to_string();
    assert!(shown.contains(r#""protocol":"rtsps""#) && !shown.contains("s3cret"), "{shown}");
    let refused = wait_state(&server, "cam", 4, "error").to_string();
    assert!(refused.contains("the server refused the tunnel"), "{refused}");

    server.rewrite(&server.ports().configuration(""));
    for path in paths {
        let is_offline = || receiver.path(path).is_none_or(|path| path["online"] == false).then_some(());
        weft_tests::wait::until(format!("{path} to end"), 5, is_offline);
    }
}
