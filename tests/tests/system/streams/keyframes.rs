//! `?frames=key` gives the readers of all protocols only keyframes.

use std::process::Command;

use weft_proto::media::Kind;
use weft_proto::rtsp::machine::ClientMachine;
use weft_tests::clients::Client::Ffmpeg;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::numbered::{NumberedPublisher, number};
use weft_tests::process::Process;
use weft_tests::publisher::Publisher;
use weft_tests::rtc::Aiortc;
use weft_tests::rtsp::{Connection, Player};
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{http, srt, tools};

/// Decodes a URL. The output has a line for each frame, and all warnings.
fn decode(url: &str) -> Process {
    let mut ffprobe = Command::new(tools::ffprobe());
    ffprobe.args(["-v", "warning", "-analyzeduration", "1", "-fpsprobesize", "0", "-threads", "1", "-of", "csv"]);
    ffprobe.args(["-show_entries", "frame=media_type,pts_time,pict_type:side_data=", "-read_intervals", "%+#5", url]);
    Process::start(format!("ffprobe {url}"), ffprobe)
}

#[test]
fn long_all_protocols_have_only_keyframes() {
    let _limit = Deadline::seconds(180);
    let server = Server::start();
    let media = Media::new(Video::H264, Audio::Aac).with_group_seconds(3);
    let _publisher = Ffmpeg.publish_looping(&server, Tcp, "cam", media);
    server.wait_ready("cam");
    let http_url = |file: &str| format!("http://{}/cam/{file}?frames=key", server.hls_address());
    let urls = [
        server.rtsp("cam?frames=key"),
        server.rtmp("cam?frames=key"),
        srt::url(server.ports().srt, "read:cam:frames=key"),
        http_url("stream.mp4"),
        http_url("stream.ts"),
        http_url("stream.flv"),
        http_url("index.m3u8"),
    ];
    let decoders = urls.each_ref().map(|url| decode(url));
    let browser = Aiortc::read(&format!("{}?frames=key", server.whep("cam")));
    for (url, mut decoder) in urls.iter().zip(decoders) {
        assert!(decoder.wait(60).success(), "{url}: {}", decoder.log());
        let log = decoder.final_log();
        let frames = Vec::from_iter(log.lines().filter(|line| line.starts_with("frame,")));
        let is_keyframe = |line: &&str| line.starts_with("frame,video,") && line.contains(",I");
        assert!(frames.len() == 5 && frames.iter().all(is_keyframe), "{url}: {log}");
        assert!(!log.contains("corrupt") && !log.contains("missed"), "{url}: {log}");
        // libavformat leaves the first frame over RTSP without a timestamp.
        let times =
            Vec::from_iter(frames[1..].iter().map(|line| line.split(',').nth(2).unwrap().parse::<f64>().unwrap()));
        assert!(times.windows(2).all(|pair| (pair[1] - pair[0] - 3.0).abs() < 0.05), "{url}: {log}");
    }
    let seen = browser.wait_for("three frames", 60, |said| said["frames"].as_u64() >= Some(3));
    assert!(seen["frames"].as_u64() < Some(25) && seen["sounds"] == 0, "{seen}");
}

#[test]
fn readers_of_keyframes_and_of_all_frames_coexist() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let address = server.rtsp_address();
    let _publisher = NumberedPublisher::start(address, "cam", 1).unwrap();
    let [mut all, mut keyframes] =
        ["cam?frames=all", "cam?frames=key"].map(|path| Player::start(address, &server.rtsp(path)));
    for (player, step, count) in [(&mut keyframes, 25, 3), (&mut all, 1, 50)] {
        let frames = Vec::from_iter((0..count).map(|_| player.video(10)));
        assert!(frames[0].random_access && frames[0].kind == Kind::Video);
        let numbers = Vec::from_iter(frames.iter().map(|frame| number(frame).1));
        assert!(numbers.is_sorted_by(|one, next| one + step == *next), "{numbers:?}");
    }

    let _radio = Publisher::start(address, "radio").unwrap();
    for (target, status, reason) in
        [("cam?frames=I", 400, "must be `key` or `all`"), ("radio?frames=key", 415, "needs video")]
    {
        let response =
            Connection::open(address, &server.rtsp(target), None).unwrap().ask(ClientMachine::describe).unwrap();
        assert!(response.status.code() == status && response.headers.get("Warning").unwrap().contains(reason));
    }
    for file in ["stream.ts?frames=I", "index.m3u8?frames=I&cookieCheck=1"] {
        let answer = http::get(server.hls_address(), &format!("/cam/{file}")).unwrap();
        assert!(answer.status == 400 && answer.body.contains("must be `key` or `all`"), "{file}: {}", answer.body);
    }
}
