//! A node that is killed while it writes loses no finished part, and its index agrees with the files afterwards.
//! `WEFT_KILLS` sets the number of rounds.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use weft_proto::media::Kind;
use weft_tests::clients::packets;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::sys::Signal;
use weft_tests::{http, tools, wait};

use super::{MEDIA, assert_unbroken, decode, download, files, playback_address};

/// Every frame is a part, and names can be compared with the API's times.
const KEYS: &str = "record: yes, recordPartDuration: 1ms, recordSegmentDuration: 1s, recordPath: 'r/%path/%s.%f'";

#[test]
fn finished_parts_survive_repeated_kills() {
    let rounds: usize = std::env::var("WEFT_KILLS").map_or(3, |rounds| rounds.parse().unwrap());
    let (playback, keys) = playback_address();
    let mut server = Server::with(&format!("{keys}pathDefaults: {{{KEYS}}}"));
    let (root, clip) = (server.folder().join("r"), server.folder().join("clip.mp4"));
    for round in 0..rounds {
        let (path, folder) = (format!("cam{round}"), root.join(format!("cam{round}")));
        let publisher = publish_quickly(&server, &path);
        // Each round ends at another place in a segment.
        let bytes = 50_000 + round as u64 * 7_919 % 100_000;
        let length = |file: &Path| file.metadata().map_or(0, |metadata| metadata.len());
        wait::until("a recording", 40, || {
            (files(&folder).iter().map(|it| length(it)).sum::<u64>() >= bytes).then_some(())
        });
        assert_eq!(server.api(&format!("/v3/recordings/segments/{path}")).status, 200);
        server.process.signal(Signal::Kill);
        server.process.wait(10);
        drop(publisher);
        let segments = files(&folder);
        let frames: usize = segments.iter().map(|segment| finished_frames(segment, &clip)).sum();
        // A kill rarely interrupts the one system call that writes a part, so every other round adds such a remainder.
        if round % 2 == 1 {
            let mut last = fs::File::options().append(true).open(segments.last().unwrap()).unwrap();
            last.write_all(b"\0\0\x01\0moof\0\0\0\x10mfhd").unwrap();
        }
        server.start_again();

        let spans = http::fetch(playback, "GET", &format!("/list?path={path}"), "", 20).unwrap().text();
        let spans: Vec<serde_json::Value> = serde_json::from_str(&spans).unwrap();
        let mut played = 0;
        for span in &spans {
            download(span["url"].as_str().unwrap(), &clip);
            played += decode(&clip);
            assert_unbroken(std::slice::from_ref(&clip));
        }
        assert!(frames > 0 && played == frames, "round {round}: {played} of {frames} frames in {spans:?}");
        assert_eq!(listed_files(&server), (0..=round).flat_map(|round| named_files(&root, round)).collect());
    }
}

/// At four times the real speed, the node writes hundreds of parts a second.
fn publish_quickly(server: &Server, path: &str) -> Process {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(["-nostdin", "-v", "error", "-readrate", "4", "-i"]).arg(MEDIA.nut());
    ffmpeg.args(["-c", "copy", "-f", "rtsp", "-rtsp_transport", "tcp"]).arg(server.rtsp(path));
    Process::start("ffmpeg", ffmpeg)
}

/// Counts the video frames up to the last complete `mdat` box, with ffmpeg.
fn finished_frames(segment: &Path, scratch: &Path) -> usize {
    let (bytes, mut offset, mut end) = (fs::read(segment).unwrap(), 0, 0);
    while let Some(head) = bytes.get(offset..offset + 8) {
        offset += (u32::from_be_bytes(head[..4].try_into().unwrap()) as usize).max(8);
        if offset <= bytes.len() && &head[4..] == b"mdat" {
            end = offset;
        }
    }
    fs::write(scratch, &bytes[..end]).unwrap();
    if end == 0 { 0 } else { packets(scratch, Kind::Video).len() }
}

fn listed_files(server: &Server) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for item in server.api("/v3/recordings/list?itemsPerPage=10000").json()["items"].as_array().unwrap() {
        for segment in item["segments"].as_array().unwrap() {
            let micros = weft_proto::time::parse_iso8601(segment["start"].as_str().unwrap()).unwrap().unix_micros();
            let (path, seconds) = (item["name"].as_str().unwrap(), micros / 1_000_000);
            names.insert(format!("{path}/{seconds}.{:06}.mp4", micros % 1_000_000));
        }
    }
    names
}

fn named_files(root: &Path, round: usize) -> Vec<String> {
    let files = files(&root.join(format!("cam{round}")));
    files.iter().map(|file| file.strip_prefix(root).unwrap().display().to_string()).collect()
}
