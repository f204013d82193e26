//! A damaged file never replaces an intact one. Playback reads the intact one, and `verify --repair` restores the other.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use weft_proto::media::Kind;
use weft_tests::clients::packets;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::server::Server;
use weft_tests::{http, wait};

use super::footage::{Footage, RECORD_PATH, date, serve};
use super::support::{assert_says, backdate, recordings};
use super::{playback_address, stored_files};

fn clip_url(playback: SocketAddr, format: &str) -> String {
    format!("http://{playback}/get?path=cam&start={}&duration=60&format={format}", date(0))
}

fn cut_to_quarter(file: &Path) {
    let content = fs::read(file).unwrap();
    fs::write(file, &content[..content.len() / 4]).unwrap();
}

/// Overwrites the third quarter with zeros, as a failing disk may.
fn zero_middle(file: &Path) {
    let mut content = fs::read(file).unwrap();
    let length = content.len();
    content[length / 2..length * 3 / 4].fill(0);
    fs::write(file, content).unwrap();
}

#[test]
fn disk_and_storage_repair_each_other() {
    let [home, storage] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let footage = Footage::new(12);
    let files = footage.record(home.path());
    backdate(&files);
    let originals: Vec<_> = files.iter().map(|file| fs::read(file).unwrap()).collect();
    let (playback, keys) = playback_address();
    let mut server = Server::with(&format!(
        "{keys}pathDefaults: {{recordPath: '{}/{RECORD_PATH}', recordUploadPath: '{}'}}",
        home.path().display(),
        storage.path().display()
    ));
    let stored = wait::until("the uploads", 60, || Some(stored_files(storage.path())).filter(|all| all.len() == 4));
    server.terminate();
    cut_to_quarter(&files[0]);
    zero_middle(&files[1]);
    zero_middle(&stored[2]);
    backdate(&files);
    server.start_again();
    server.wait_log(&["WAR", "shorter than its upload", "verify --repair"]);
    for format in ["fmp4", "mp4", "hls"] {
        footage.assert_in(clip_url(playback, format));
    }

    let api = server.api_address();
    assert_says(recordings(api, "verify"), 1, &["3 damaged", "--repair"]);
    assert_says(recordings(api, "verify --repair"), 0, &["3 repaired", "0 damaged"]);
    for all in [files, stored_files(storage.path())] {
        assert!(all.iter().map(|file| fs::read(file).unwrap()).eq(originals.iter().cloned()));
    }
}

#[test]
fn copy_repairs_its_original() {
    let (playback, keys) = playback_address();
    let [a, b] = ["a", "b"].map(|name| Setup::new(name).with_path("cam", &format!("recordPath: '{RECORD_PATH}'")));
    let cluster = Cluster::with(&[a.with(&keys), b]);
    let footage = Footage::new(9);
    let [originals, copies] = [0, 1].map(|node| footage.record(cluster.nodes[node].data().parent().unwrap()));
    for file in &copies {
        fs::rename(file, file.to_str().unwrap().replace(".mp4", "@copy.mp4")).unwrap();
    }
    let intact = fs::read(&originals[1]).unwrap();
    cut_to_quarter(&originals[1]);
    footage.assert_in(clip_url(playback, "fmp4"));
    assert_says(recordings(cluster.nodes[1].api_address(), "verify --repair"), 0, &["1 repaired"]);
    assert!(fs::read(&originals[1]).unwrap() == intact);
}

#[test]
fn footage_that_nobody_has_is_a_gap() {
    for damage in [cut_to_quarter, zero_middle] {
        let (server, playback) = serve("");
        let files = Footage::new(9).record(server.folder());
        damage(&files[1]);
        backdate(&files);
        let target = format!("/get?path=cam&start={}&duration=60&format=mp4", date(0));
        let clip = http::fetch(playback, "GET", &target, "", 20).unwrap();
        assert!(clip.header("weft-gaps").is_some_and(|gaps| gaps.contains(&date(6)[..19])), "{}", clip.head);
        let file = server.folder().join("clip.mp4");
        fs::write(&file, clip.body).unwrap();
        assert!((150..225).contains(&packets(&file, Kind::Video).len()));
        assert_says(recordings(server.api_address(), "verify --repair"), 1, &["no holder has it intact"]);
    }
}
