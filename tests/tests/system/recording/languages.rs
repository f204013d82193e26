//! A recording with several audio tracks: `language`, and the renditions of its playlist.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;
use weft_proto::media::Kind;
use weft_tests::browser::{Browser, number, screenshot};
use weft_tests::clients::packets;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{http, ports, tools};

use super::{decode, playback_address, wait_spans};

/// Records a show in English at 48 kHz and in Spanish at 32 kHz. Also returns the URL of four seconds of it.
fn record_show() -> (Server, SocketAddr, String) {
    let (playback, keys) = playback_address();
    let port = ports::udp();
    let record = "record: yes, recordSegmentDuration: 2s, readerRewind: 1h";
    let path = format!("  cam: {{source: 'udp+mpegts://127.0.0.1:{port}', {record}}}\n");
    let server = Server::with_paths(&keys, &path);
    let words = format!(
        "-nostdin -v warning -re -f lavfi -i testsrc2=size=160x120:rate=10 -f lavfi -i sine=440:r=48000 \
         -f lavfi -i sine=880:r=32000 -map 0 -map 1 -map 2 -c:v libx264 -preset ultrafast -pix_fmt yuv420p -g 10 \
         -c:a aac -metadata:s:a:0 language=eng -metadata:s:a:1 language=spa -f mpegts udp://127.0.0.1:{port}?pkt_size=1316"
    );
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(words.split_whitespace());
    let _publisher = Process::start("ffmpeg sending two languages", ffmpeg);
    let spans = wait_spans(playback, "cam", 1, 7.0);
    let target = format!("/get?path=cam&start={}&duration=4", spans[0]["start"].as_str().unwrap());
    (server, playback, target)
}

/// The sample rates and the languages of the audio tracks.
fn audio_tracks(url: &str) -> (Vec<String>, Vec<String>) {
    let mut ffprobe = Command::new(tools::ffprobe());
    ffprobe.args(["-v", "error", "-select_streams", "a", "-of", "json", "-show_streams", url]);
    let report: Value = serde_json::from_str(&tools::run(&mut ffprobe)).unwrap();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let tracks = report["streams"].as_array().unwrap().iter();
    tracks.map(|track| (text(&track["sample_rate"]), text(&track["tags"]["language"]))).unzip()
}

#[test]
fn language_chooses_one_audio_track() {
    let (_server, playback, target) = record_show();
    let cases: [(&str, &[&str]); 4] = [
        ("", &["48000", "32000"]),
        ("&language=es-MX", &["32000"]),
        ("&language=spa&audio=aac", &["32000"]),
        ("&language=fr", &["48000"]),
    ];
    for format in ["fmp4", "mp4", "hls"] {
        for (more, expected) in cases {
            let target = format!("{target}&format={format}{more}");
            let answer = http::fetch(playback, "GET", &target, "", 20).unwrap();
            assert_eq!(answer.header("weft-languages"), Some("en,es"), "{target}");
            let renditions = if format == "hls" && more.is_empty() { 2 } else { 0 };
            assert_eq!(answer.text().matches("#EXT-X-MEDIA:TYPE=AUDIO").count(), renditions, "{target}");
            let (rates, languages) = audio_tracks(&format!("http://{playback}{target}"));
            assert_eq!(rates, expected, "{target}");
            if more.is_empty() {
                assert_eq!(languages, if format == "hls" { ["en", "es"] } else { ["eng", "spa"] });
            }
        }
        let url = |more| PathBuf::from(format!("http://{playback}{target}&format={format}{more}"));
        let frames = packets(&url(""), Kind::Video).len();
        assert!(frames > 30, "{format}: {frames}");
        assert_eq!(decode(&url("&language=es")), frames, "{format}");
    }
}

#[test]
fn rewind_offers_each_language() {
    let (server, _, _) = record_show();
    let (rates, languages) = audio_tracks(&format!("{}?rewind=1", server.hls("cam")));
    assert_eq!(rates, ["48000", "32000"]);
    assert_eq!(languages, ["en", "es"]);
}

#[test]
fn long_browsers_play_a_replay_with_two_languages() {
    let (_server, playback, target) = record_show();
    let players = ["hls-js", "shaka"].map(|name| (name, format!("http://{playback}{target}&format=hls")));
    let browser = Browser::for_players(&players, &screenshot("recorded-languages"));
    browser.open_players();
    browser.wait_for("both players in the second file", 60, |state| {
        let mut states = players.iter().map(|(name, _)| &state["players"][*name]);
        states.all(|player| player["failed"] == "" && number(player, "width") == 160.0 && number(player, "time") > 3.0)
    });
}
