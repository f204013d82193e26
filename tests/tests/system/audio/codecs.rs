//! Each original codec and each protocol. ffmpeg encodes the original and decodes the result.

use std::path::Path;
use std::process::Command;

use serde_json::json;
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::media::QUIET;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::signal::{self, H264, HeardSignal};
use weft_tests::{http, ports, tools, wait};

use super::{RTSP, publish};
use crate::recording::support::change;

/// Reads each URL, and checks its audio codec and the signal. An empty codec means no audio.
fn check(server: &Server, readers: &[(String, &str)]) {
    let file = |index: usize| server.folder().join(format!("{index}.nut"));
    let captures = readers.iter().enumerate().map(|(index, (url, _))| signal::capture(url, &file(index)));
    for (index, (mut capture, (url, codec))) in captures.collect::<Vec<_>>().into_iter().zip(readers).enumerate() {
        assert!(capture.wait(60).success(), "{}", capture.log());
        assert_eq!(signal::audio_codec(&file(index)), *codec, "{url}");
        if !codec.is_empty() {
            let heard = HeardSignal::of(&file(index));
            print_figure(&format!("{url}: {heard:.3?}"));
            heard.assert_true(url);
        }
    }
}

/// Publishes each codec, given by a path, ffmpeg options and a number of channels, and reads it converted.
fn check_originals(originals: &[(&str, &str, usize)], target: &str) {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let publishers = originals.iter().map(|(path, options, channels)| publish(options, *channels, &server.rtsp(path)));
    let _publishers: Vec<_> = publishers.collect();
    originals.iter().for_each(|(path, ..)| server.wait_ready(path));
    let readers = originals.iter().map(|(path, ..)| (server.rtsp(&format!("{path}?audio={target}")), target));
    check(&server, &readers.collect::<Vec<_>>());
}

#[test]
fn aac_becomes_opus() {
    let originals = [
        ("narrow", "-c:a aac -ar 8000", 1),
        ("stereo", "-c:a aac -ar 44100", 2),
        ("surround", "-c:a aac -ar 48000", 6),
        ("latm", "-c:a aac -ar 16000 -rtpflags latm", 1),
    ];
    check_originals(&originals, "opus");
}

#[test]
fn mpeg_audio_and_g726_become_opus() {
    let originals = [
        ("mp2", "-c:a mp2 -ar 48000", 1),
        ("mp3", "-c:a libmp3lame -ar 44100", 2),
        ("g726", "-c:a g726le -ar 8000 -b:a 32k", 1),
        ("aal2", "-c:a g726 -ar 8000 -b:a 24k", 1),
    ];
    check_originals(&originals, "opus");
}

#[test]
fn unusual_formats_become_opus() {
    let originals = [
        // ffmpeg describes this layout with a program config element.
        ("program", "-af channelmap=channel_layout=5.1(side) -c:a aac -ar 48000", 6),
        ("wide", "-c:a g726le -ar 16000 -code_size 4 -b:a 64k -strict unofficial", 1),
    ];
    check_originals(&originals, "opus");
}

#[test]
fn other_codecs_become_aac() {
    let originals = [
        ("pcma", "-c:a pcm_alaw -ar 8000", 1),
        ("g722", "-c:a g722 -ar 16000", 1),
        ("lpcm", "-c:a pcm_s24be -ar 44100", 2),
        ("opus", "-c:a libopus -ar 48000", 2),
    ];
    check_originals(&originals, "aac");
}

#[test]
fn readers_share_one_conversion_while_they_need_it() {
    let _limit = Deadline::seconds(150);
    let metrics = std::net::SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    let paths = "  off: {convertAudio: no}\n";
    let server =
        Server::with_paths(&format!("metrics: yes\nmetricsAddress: {metrics}\nhlsMuxerCloseAfter: 1s\n"), paths);
    let _publishers = ["live/cam", "off"].map(|path| publish("-c:a g722 -ar 16000", 1, &server.rtsp(path)));
    ["live/cam", "off"].iter().for_each(|path| server.wait_ready(path));
    let conversions = || server.path("live/cam").expect("the path")["conversions"].clone();
    assert!(conversions().is_null());

    let mut reader = Command::new(tools::ffmpeg());
    reader.args(["-v", "error", "-i", &server.rtmp("live/cam"), "-c", "copy", "-f", "null", "-"]);
    let reader = Process::start("ffmpeg", reader);
    let listed = wait::until("a conversion", 30, || Some(conversions()).filter(|list| list[0]["readers"] == 1));
    assert_eq!(
        json!([listed[0]["from"], listed[0]["to"], listed[0]["converting"]]),
        json!(["G722", "MPEG-4 Audio", true])
    );
    let page = http::fetch(metrics, "GET", "/metrics", "", 20).expect("the metrics").text();
    assert!(page.contains("weft_audio_conversion_readers{codec=\"MPEG-4 Audio\",name=\"live/cam\"} 1"), "{page}");
    let report = server.api("/cluster/inspect/live/cam?seconds=1").json();
    assert_eq!(report["conversions"][0], json!({"from": "G722", "to": "MPEG-4 Audio", "readers": 1}));

    let srt = format!("srt://127.0.0.1:{}?streamid=read:live/cam", server.ports().srt);
    let readers = [
        (server.rtmp("live/cam"), "aac"),
        (srt, "aac"),
        (server.hls("live/cam"), "aac"),
        (server.rtsp("live/cam"), "adpcm_g722"),
        (server.hls("live/cam") + "?audio=original", ""),
        (server.hls("off") + "?audio=aac", ""),
    ];
    check(&server, &readers);
    assert_eq!(server.process.log().matches("audio conversion started").count(), 1);
    drop(reader);
    server.wait_log(&["audio conversion stopped"]);
}

#[test]
fn recording_waits_for_its_conversion() {
    let _limit = Deadline::seconds(90);
    let server = Server::with_paths("", "  cam: {record: yes, recordAudio: aac}\n");
    // Twelve seconds come at once, and are still being converted when the recording is switched off.
    let mut ffmpeg = Command::new(tools::ffmpeg9());
    ffmpeg.args(QUIET).args("-re -readrate_initial_burst 12 -f lavfi -i".split(' '));
    ffmpeg.arg("color=size=64x64:rate=5[out0];sine=sample_rate=48000[out1]");
    ffmpeg.args(format!("{H264} -c:a pcm_s16be {RTSP}").split_whitespace()).arg(server.rtsp("cam"));
    let _publisher = Process::start("ffmpeg publishing a burst", ffmpeg);
    wait::until("the burst", 40, || server.path("cam")?["bytesReceived"].as_u64().filter(|bytes| *bytes > 12 * 96_000));
    change(server.api_address(), "PATCH", "paths/patch/cam", &json!({"record": false}));
    server.wait_log(&["recording stopped"]);
    let files = std::fs::read_dir(server.folder().join("recordings/cam")).unwrap();
    let frames: usize = files.map(|file| video_frames(&file.unwrap().path())).sum();
    assert!(frames >= 11 * 5, "{frames} frames");
}

fn video_frames(file: &Path) -> usize {
    let count = "-v error -select_streams v -count_packets -show_entries stream=nb_read_packets -of csv=p=0".split(' ');
    tools::run(Command::new(tools::ffprobe()).args(count).arg(file)).trim().parse().expect("a number")
}

#[test]
fn recording_is_converted_on_request() {
    let _limit = Deadline::seconds(90);
    let server = Server::with_paths("", "  cam: {record: yes, recordAudio: aac}\n");
    let mut publisher = publish("-c:a pcm_mulaw -ar 8000 -t 4", 1, &server.rtsp("cam"));
    assert!(publisher.wait(60).success(), "{}", publisher.log());
    server.wait_log(&["recording stopped"]);
    let file = std::fs::read_dir(server.folder().join("recordings/cam")).unwrap().next().unwrap().unwrap().path();
    assert_eq!(signal::audio_codec(&file), "aac");
    HeardSignal::of(&file).assert_true("the recording");
    assert_eq!(video_frames(&file), 100, "no frame is lost");
}
