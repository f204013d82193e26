//! Recording, its hooks and its API, and playback.

mod backlogs;
mod buckets;
mod clocks;
mod commands;
mod converted_audio;
mod copies;
mod damage;
mod dates;
mod disk_reserves;
mod displaced;
mod earlier_storages;
mod edge_uploads;
mod evacuation;
mod event_search;
mod events;
mod files;
pub(crate) mod footage;
mod full_disk;
mod gaps;
mod index;
mod killed;
mod languages;
mod marks;
pub(crate) mod messages;
mod minio;
mod outages;
mod owners;
mod ownership;
mod pages;
mod plans;
mod playback;
pub(crate) mod playlists;
mod protection;
mod recovery;
mod released_footage;
mod renames;
mod retention;
mod retirement;
mod rewind;
mod rewind_players;
mod rtsp_replay;
mod s3;
mod seeking;
mod slow_links;
mod snapshots;
mod space;
mod status;
mod storage;
mod strays;
pub(crate) mod support;
mod timeline;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use weft_proto::media::Kind;
use weft_tests::clients::{Client, Transport, packets};
use weft_tests::media::{Audio, Media, Video};
use weft_tests::process::Process;
use weft_tests::urls::Urls;
use weft_tests::{http, ports, tools, wait};

const MEDIA: Media = Media::new(Video::H264, Audio::Aac);

/// Path configuration that records one GOP per segment.
const SHORT: &str = "record: yes, recordPartDuration: 200ms, recordSegmentDuration: 1s";

pub(crate) fn publish(server: &dyn Urls, path: &str) -> Process {
    Client::Ffmpeg.publish(server, Transport::Tcp, path, MEDIA)
}

/// Writes a segment of one second as older MediaMTX versions do: without `mtxi`, and without a duration in its header.
fn write_plain_segment(file: &Path) {
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(["-nostdin", "-v", "error", "-i"]).arg(MEDIA.nut());
    ffmpeg.args(["-an", "-frames:v", "25", "-c", "copy", "-movflags", "empty_moov+default_base_moof+skip_trailer"]);
    tools::run(ffmpeg.args(["-frag_duration", "200000", "-f", "mp4"]).arg(file));
}

/// Returns a free address and the configuration that serves playback on it.
pub(crate) fn playback_address() -> (SocketAddr, String) {
    let address = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    (address, format!("playback: yes\nplaybackAddress: {address}\n"))
}

/// Returns the files in a folder, sorted by name.
pub(crate) fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(|file| file.is_file()).collect();
    files.sort();
    files
}

fn wait_files(folder: &Path, count: usize) -> Vec<PathBuf> {
    let what = format!("{count} files in {}", folder.display());
    wait::until(what, 40, || Some(files(folder)).filter(|files| files.len() >= count))
}

/// Waits until `/list` has `count` spans and the last is at least `seconds` long.
pub(crate) fn wait_spans(playback: SocketAddr, path: &str, count: usize, seconds: f64) -> Vec<Value> {
    wait::until(format_args!("{count} spans of {path}"), 40, || {
        let answer = http::get(playback, &format!("/list?path={path}")).ok().filter(|answer| answer.status == 200)?;
        let spans = answer.json().as_array()?.clone();
        (spans.len() >= count && spans.last()?["duration"].as_f64()? >= seconds).then_some(spans)
    })
}

/// The segments of `cam`, as `/v3/recordings/segments` lists them.
fn listed_segments(api: SocketAddr) -> Vec<Value> {
    let answer = http::fetch(api, "GET", "/v3/recordings/segments/cam", "", 20).unwrap().text();
    serde_json::from_str::<Value>(&answer).unwrap()["items"].as_array().unwrap().clone()
}

/// Deletes a listed segment of `cam`, and returns the status.
fn delete_segment(api: SocketAddr, segment: &Value) -> u16 {
    let target = format!("/v3/recordings/deletesegment?path=cam&start={}", segment["start"].as_str().unwrap());
    http::fetch(api, "DELETE", &target, "", 20).unwrap().status
}

/// The segments of `cam` in a folder that is a second storage.
pub(crate) fn stored_files(storage: &Path) -> Vec<PathBuf> {
    stored_files_of(storage, "cam")
}

fn stored_files_of(storage: &Path, path: &str) -> Vec<PathBuf> {
    let days = std::fs::read_dir(storage.join(path)).into_iter().flatten().flatten();
    let mut stored: Vec<_> = days.flat_map(|day| files(&day.path())).collect();
    stored.retain(|file| file.extension().is_some_and(|extension| extension == "mp4" || extension == "ts"));
    stored.sort();
    stored
}

pub(crate) fn download(url: &str, file: &Path) {
    tools::run(Command::new("curl").args(["-fsS", "--noproxy", "*", url, "-o"]).arg(file));
}

/// Decodes a whole file, asserts that there is no error, and counts the displayed video frames.
pub(crate) fn decode(file: &Path) -> usize {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(["-nostdin", "-v", "error", "-i"]).arg(file);
    ffmpeg.args(["-map", "0", "-vsync", "passthrough", "-enc_time_base", "-1", "-f", "framecrc", "-"]);
    let output = ffmpeg.output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && errors.is_empty(), "{}: {errors}", file.display());
    String::from_utf8_lossy(&output.stdout).lines().filter(|line| line.starts_with("0,")).count()
}

/// Asserts that the concatenated files are a stretch of [`MEDIA`] with no missing, changed or repeated frame.
fn assert_unbroken(files: &[PathBuf]) {
    // Compare only the ends, because containers prefix frames differently.
    let ends = |file: &Path, kind| -> Vec<Vec<u8>> {
        packets(file, kind).iter().map(|packet| packet.data.iter().rev().take(8).copied().collect()).collect()
    };
    for kind in [Kind::Video, Kind::Audio] {
        let recorded: Vec<_> = files.iter().flat_map(|file| ends(file, kind)).collect();
        let is_stretch = ends(&MEDIA.nut(), kind).windows(recorded.len()).any(|stretch| stretch == recorded);
        assert!(is_stretch, "{kind:?}: the {} frames of {files:?} are not as published", recorded.len());
    }
}
