//! An upgrade deletes none of the footage that the releases 0.4.0 and 0.5.0 were keeping.
//!
//! `tests/released/make-footage` has made the archives, and describes each path. Each node last ran in June 2025.
//! A standalone node does not count the time in which it was off, so the footage has the same age on any later day.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::{http, ports, rust_files, tools, wait};

use super::support::{change, count_existing, wait_status};

fn start(folder: &Path, api: SocketAddr) -> Process {
    let mut command = Command::new(tools::weft());
    command.arg("weft.yml").current_dir(folder);
    command.env("WEFT_DATADIR", "data").env("WEFT_APIADDRESS", api.to_string()).env("WEFT_RTSP", "no");
    let node = Process::start("the upgraded node", command);
    wait_status(api, "the node", |_| Some(()));
    node
}

fn segments_below(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.extension().is_some_and(|extension| extension == "mp4") {
            files.push(path);
        } else {
            files.extend(segments_below(&path));
        }
    }
    files
}

/// Waits for whole rounds on the disk and in the storage. Each deletes the expired segments that `bait` has for it.
fn wait_rounds(folder: &Path) {
    let baits = folder.join("bait");
    for _ in 0..3 {
        let mut placed = Vec::new();
        for bait in segments_below(&baits) {
            let file = folder.join(bait.strip_prefix(&baits).unwrap());
            // The node may be removing the empty folder.
            wait::until("a place for the bait", 10, || {
                fs::create_dir_all(file.parent()?).ok()?;
                fs::hard_link(&bait, &file).ok()
            });
            placed.push(file);
        }
        assert_eq!(placed.len(), 2);
        wait::until("a round of deletions", 40, || (count_existing(&placed) == 0).then_some(()));
    }
}

#[test]
fn upgrade_from_0_4_deletes_nothing() {
    upgrade_deletes_nothing("66dc123e", |_| {});
}

#[test]
fn upgrade_from_0_5_deletes_nothing() {
    upgrade_deletes_nothing("86859979", |api| {
        let list = |route: &str| http::get(api, &format!("/v3/recordings/{route}")).unwrap().json()["items"].take();
        let notes: Vec<_> =
            list("protected/evidence").as_array().unwrap().iter().map(|row| row["notes"][0]["note"].clone()).collect();
        assert_eq!(notes, [json!("burglary"), json!(null)]);
        // One segment is from before the rename, and one from after it.
        assert_eq!(list("segments/new-name").as_array().unwrap().len(), 2);
    });
}

fn upgrade_deletes_nothing(commit: &str, check: impl Fn(SocketAddr)) {
    let _limit = Deadline::seconds(240);
    let home = tempfile::tempdir().unwrap();
    let folder = home.path();
    let archive = rust_files::root().join(format!("tests/released/{commit}-footage.tar.xz"));
    tools::run(Command::new("tar").arg("-xJf").arg(archive).arg("-C").arg(folder));
    let footage = segments_below(folder);
    let api = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));

    // The second start reads the notes that the first has written.
    for _ in 0..2 {
        let _node = start(folder, api);
        wait_rounds(folder);
        let lost: Vec<_> = footage.iter().filter(|file| !file.exists()).collect();
        assert!(lost.is_empty(), "{lost:#?}");
        check(api);
    }

    // The footage is old enough to expire, so the clock alone has not saved it.
    let _node = start(folder, api);
    change(api, "PATCH", "paths/patch/plain", &json!({"recordDeleteAfter": "7d"}));
    wait::until("the shorter retention", 40, || (segments_below(&folder.join("video/plain")).len() == 1).then_some(()));

    fs::rename(folder.join("unmounted"), folder.join("nas")).unwrap();
    wait::until("the backlog's upload", 60, || (segments_below(&folder.join("nas/backlog")).len() == 3).then_some(()));
}
