//! This release opens the data folders and recordings of earlier releases. `tests/released` has an archive for each,
//! named after the commit that wrote it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use weft_proto::media::Kind;
use weft_tests::auth_server::unix_seconds;
use weft_tests::clients::packets;
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::server::{Ports, certificate};
use weft_tests::{http, problems, rust_files, tools, wait};

use crate::auth::link_lifetime::send_as;
use crate::cluster::edges::{contents, holds};
use crate::recording::support::{assert_says, run_weft};
use crate::recording::{decode, download, files, playback_address};

/// Each released commit, and whether its archive also has a user and recordings.
const RELEASES: [(&str, bool); 6] = [
    ("266df0e", false),
    ("4a50ae0", true),
    ("c9943f0", true),
    ("f2b4f03", true),
    ("66dc123e", true),
    ("86859979", true),
];

fn unpack(commit: &str) -> TempDir {
    let folder = TempDir::new().expect("create a temporary folder");
    let archive = rust_files::root().join(format!("tests/released/{commit}-data.tar.xz"));
    tools::run(Command::new("tar").arg("-xJf").arg(archive).arg("-C").arg(folder.path()));
    folder
}

/// Starts a node with the stored configuration. The recordings were named in UTC.
fn start(folder: &Path, time_zone: &str) -> Process {
    let mut command = Command::new(tools::weft());
    command.arg("weft.yml").env("WEFT_DATADIR", folder.join("data")).env("TZ", time_zone).current_dir(folder);
    Process::start(folder.display().to_string(), command)
}

fn get(server: SocketAddr, target: &str) -> Value {
    wait::until(target, 30, || http::get(server, target).ok().filter(|response| response.status == 200)).json()
}

fn assert_configuration(api: SocketAddr, has_user: bool) {
    assert_eq!(get(api, "/v3/config/paths/get/api/b")["maxReaders"], 7);
    assert_eq!(get(api, "/v3/config/paths/get/file/a")["maxReaders"], 3);
    assert_eq!(get(api, "/v3/config/pathdefaults/get")["readerHold"], "4s");
    let global = get(api, "/v3/config/global/get");
    let user = global["authInternalUsers"].as_array().into_iter().flatten().find(|user| user["user"] == "kept");
    assert_eq!(user.is_some(), has_user, "{global}");
    if let Some(user) = user {
        let permission = &user["permissions"][0];
        assert!(permission["action"] == "read" && permission["path"] == "api/b" && user["pass"] != "", "{user}");
    }
}

/// Checks the user, the link and the transcoded path of an archive that has a link.
fn assert_link(api: SocketAddr, folder: &Path) {
    let Ok(token) = std::fs::read_to_string(folder.join("link")) else { return };
    let viewer = |login| send_as(api, login, "GET", "/v3/viewer/paths", &Value::Null).json();
    assert_eq!(viewer("staff:staff-word-1")["user"], "staff");
    assert_ne!(get(api, "/v3/config/paths/get/api/d")["transcode"], json!([]));
    let stored = get(api, "/v3/config/global/get")["authLinks"][0].take();
    assert_eq!(stored["note"], "kept");
    let expires = weft_proto::time::parse_iso8601(stored["expires"].as_str().unwrap()).unwrap();
    let is_valid = unix_seconds().cast_signed() < expires.unix_micros() / 1_000_000;
    assert_eq!(viewer(token.trim())["linkExpires"].is_string(), is_valid);
}

/// Checks the logins, titles, former name and note of an archive that has a saved login.
fn assert_records(api: SocketAddr, folder: &Path, commit: &str) {
    let Ok(token) = std::fs::read_to_string(folder.join("login")) else { return };
    let ended = std::fs::read_to_string(folder.join("ended-login")).expect("read the revoked login");
    // The lone node also admits anonymous callers.
    let is_staff =
        |token: &str| send_as(api, token.trim(), "GET", "/v3/viewer/paths", &Value::Null).json()["user"] == "staff";
    assert!(is_staff(&token) && !is_staff(&ended));
    assert_eq!(get(api, "/v3/config/paths/get/new/name")["title"], "仓库");
    assert_ne!(get(api, "/v3/config/paths/get/file/a")["title"], "");
    let global = get(api, "/v3/config/global/get");
    let mut renames = vec![json!({"from": "old/name", "to": "new/name"})];
    if commit == "86859979" {
        renames.push(json!({"from": "first/name", "to": "second/name"}));
    }
    assert_eq!(global["renamedPaths"], json!(renames));
    wait::until("the protected footage", 30, || {
        (get(api, "/v3/recordings/protected/old/name")["items"][0]["notes"][0]["note"] == "incident").then_some(())
    });
    let newest = get(api, "/cluster/config/history").as_array().and_then(|all| all.last().cloned());
    assert_eq!(get(api, "/cluster/config")["revision"], newest.expect("a history")["revision"]);
}

/// Checks the keys of level 7, the audit trail, and the footage and the event of a renamed path.
fn assert_additions_of_0_5_0(api: SocketAddr, playback: SocketAddr, folder: &Path) {
    let renamed = get(api, "/v3/config/paths/get/second/name");
    assert!(renamed["readerAudio"] == "none" && renamed["recordDeleteAfter"] == "3650d", "{renamed}");
    let standby = get(api, "/v3/config/paths/get/api/e");
    assert!(standby["sourceStandby"] == true && standby["disabled"] == true, "{standby}");
    let trail = get(api, "/cluster/audit?search=second/name");
    assert_eq!(trail["items"][0]["object"], "first/name to second/name", "{trail}");

    let spans = get(playback, "/list?path=first/name");
    let clip = folder.join("renamed.mp4");
    download(spans[0]["url"].as_str().expect("a URL"), &clip);
    assert_eq!(decode(&clip), 60, "{spans}");
    let day = "start=2027-01-05T00:00:00Z&end=2027-01-06T00:00:00Z";
    let events = get(api, &format!("/console/playback/events?path=first/name&{day}"));
    assert_eq!(events.as_array().map(Vec::len), Some(1), "{events}");
    let found = get(playback, "/events/search")["items"].take();
    let [event] = &found.as_array().expect("a list")[..] else { panic!("not one event: {found}") };
    assert!(event["path"] == "second/name" && event["label"].is_null(), "{event}");
    download(event["clip"].as_str().expect("a URL"), &clip);
    assert!(decode(&clip) > 0, "{event}");
}

/// Checks that the API lists all segments below `folder`, and that playback serves every frame of the MP4 ones.
fn assert_recordings(api: SocketAddr, playback: SocketAddr, folder: &Path) {
    let [mp4, ts] = ["mp4", "ts"].map(|format| files(&folder.join("recordings/rec").join(format)));
    for (format, segments) in [("mp4", &mp4), ("ts", &ts)] {
        let listed = wait::until("three segments", 30, || {
            let listed = get(api, &format!("/v3/recordings/get/rec/{format}"));
            (listed["segments"].as_array()?.len() == 3).then_some(listed)
        });
        assert_eq!(segments.iter().map(|segment| decode(segment)).sum::<usize>(), 60, "{listed}");
    }
    let spans = get(playback, "/list?path=rec/mp4");
    let [span] = &spans.as_array().expect("a list")[..] else { panic!("not one span: {spans}") };
    let named = mp4[0].file_stem().expect("a file name").to_string_lossy();
    assert_eq!(span["start"].as_str().expect("a date").replace('T', "_").replace([':', '.'], "-"), named + "Z");

    let payloads = |file: &Path, kind| packets(file, kind).into_iter().map(|packet| packet.data);
    let recorded = [Kind::Video, Kind::Audio]
        .map(|kind| (kind, mp4.iter().flat_map(|segment| payloads(segment, kind)).collect::<Vec<_>>()));
    let clip = folder.join("clip.mp4");
    for format in ["fmp4", "mp4"] {
        download(&format!("{}&format={format}", span["url"].as_str().expect("a URL")), &clip);
        assert_eq!(decode(&clip), 60, "{format}");
        for (kind, recorded) in &recorded {
            assert!(
                !recorded.is_empty() && *recorded == payloads(&clip, *kind).collect::<Vec<_>>(),
                "{format} {kind:?}"
            );
        }
    }
}

/// The files of all recordings and of the second storage below `folder`, with their content.
fn footage_files(folder: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let found = tools::run(Command::new("find").arg(folder).args(["-type", "f", "-path", "*/rec/*"]));
    found.lines().map(|file| (file.into(), std::fs::read(file).expect("read a segment"))).collect()
}

/// Checks the protected footage that has a copy, and the footage that only the second storage has.
fn assert_copies_and_storage(api: SocketAddr, playback: SocketAddr, trio: &Path) {
    let clip = trio.join("clip.mp4");
    for (path, nodes, is_protected) in [("copied", json!(["n2", "n3"]), true), ("stored", json!(["storage"]), false)] {
        wait::until(format_args!("the holders of {path}"), 30, || {
            let listed = get(api, &format!("/v3/recordings/segments/rec/{path}"));
            let last = listed["items"].as_array()?.last()?;
            (last["nodes"] == nodes && last["protected"] == is_protected).then_some(())
        });
        let spans = get(playback, &format!("/list?path=rec/{path}"));
        for format in ["fmp4", "mp4"] {
            download(&format!("{}&format={format}", spans[0]["url"].as_str().expect("a URL")), &clip);
            assert_eq!(decode(&clip), 60, "{path} as {format}: {spans}");
        }
    }
    // The nodes have surveyed their files, and the storage has been taken over without a question.
    let status = wait::until("a complete status", 30, || {
        let status = get(api, "/v3/recordings/status");
        let is_complete = status["missingNodes"] == json!([]) && trio.join("storage/weft-storage.json").exists();
        (is_complete && trio.join("n2/recordings/.weft-retention.json").exists()).then_some(status)
    });
    assert!(status["storages"][0]["state"] == "ok" && status["problems"] == json!([]), "{status}");
}

/// Starts two of three nodes of release 0.1.0, whose stored level is too low for any change.
fn assert_absent_member_holds_the_level_down(api: SocketAddr) {
    let stored = unpack("4a50ae0");
    let _nodes = ["n1", "n2"].map(|name| start(&stored.path().join("trio").join(name), "UTC"));
    problems::wait_start(api, "levelHeldDown", &["n3", "weft cluster remove"]);
    assert_configuration(api, true);
    let add_path = || http::send("POST", api, "/v3/config/paths/add/later", "{}", Duration::from_secs(20)).unwrap();
    let refused = add_path();
    assert!(refused.status == 503 && refused.body.contains("n3 last ran a release before 0.5.0"), "{}", refused.body);

    assert_says(run_weft(api, Path::new("/"), "cluster remove n3 --yes", None), 0, &[]);
    problems::wait_end(api, "levelHeldDown");
    assert_eq!(add_path().status, 200);
    assert_configuration(api, true);
}

#[test]
fn standalone_data_opens() {
    let _limit = Deadline::seconds(240);
    for (commit, has_recordings) in RELEASES {
        let stored = unpack(commit);
        let (folder, ports, (playback, keys)) = (stored.path().join("alone"), Ports::free(), playback_address());
        certificate(&folder);
        // The stored file, on free ports. The log level must come from the stored API change.
        let file = std::fs::read_to_string(folder.join("weft.yml")).expect("read the configuration");
        let listeners =
            ports.configuration(&keys).replace("logLevel: debug\n", "").replace("paths:\n  all_others:\n", "");
        std::fs::write(folder.join("weft.yml"), listeners + &file.replace("playback: yes\n", "")).expect("write it");
        let _node = start(&folder, "XYZ-9");
        let api = SocketAddr::from(([127, 0, 0, 1], ports.api));
        assert_configuration(api, has_recordings);
        assert_eq!(get(api, "/v3/config/global/get")["logLevel"], "debug");
        if has_recordings {
            assert_recordings(api, playback, &folder);
            assert_link(api, &folder);
            assert_records(api, &folder, commit);
        }
        if commit == "86859979" {
            assert_additions_of_0_5_0(api, playback, &folder);
        }
    }
}

#[test]
fn cluster_data_opens() {
    let _limit = Deadline::seconds(240);
    // The members' addresses are stored too, so no other test may use 127.0.0.31 to 34, and the releases take turns.
    let address = |node: u8, port: u16| SocketAddr::from(([127, 0, 0, 30 + node], port));
    for (commit, has_recordings) in RELEASES {
        let stored = unpack(commit);
        let trio = stored.path().join("trio");
        let footage = footage_files(&trio);
        let folders = ["n1", "n2", "n3", "n4"].map(|name| trio.join(name));
        let nodes: Vec<_> = folders.iter().filter(|it| it.exists()).map(|folder| start(folder, "UTC")).collect();
        for api in [1, 2, 3].map(|node| address(node, 9997)) {
            let status = wait::until("a quorum", 30, || {
                Some(get(api, "/cluster/status")).filter(|status| status["quorum"] == json!(true))
            });
            assert_eq!(status["nodes"].as_array().map(Vec::len), Some(nodes.len()), "{status}");
            assert_configuration(api, has_recordings);
        }
        if has_recordings {
            // The files are on the second node.
            assert_recordings(address(1, 9997), address(1, 9996), &trio.join("n2"));
            assert_link(address(1, 9997), &trio);
            assert_records(address(1, 9997), &trio, commit);
        }
        if commit == "86859979" {
            assert_additions_of_0_5_0(address(1, 9997), address(1, 9996), &trio);
        }
        if folders[3].exists() {
            // The edge had the whole log, with this hash of a user's password.
            let is_clean = || !holds(&contents(&folders[3].join("data")), "sha256:j1tsRqDEw9xvq");
            wait::until("the edge to erase its log", 30, || is_clean().then_some(()));
            if commit == "c9943f0" {
                assert_configuration(address(4, 9997), true);
            }
            // Later it has a scope, and knows no other paths.
            assert_eq!(get(address(4, 9997), "/v3/config/paths/get/shop/door")["name"], "shop/door");
        }
        if trio.join("storage").exists() {
            assert_copies_and_storage(address(1, 9997), address(1, 9996), &trio);
        }
        assert!(footage.iter().all(|(file, content)| std::fs::read(file).is_ok_and(|now| now == *content)));
    }
    assert_absent_member_holds_the_level_down(address(1, 9997));

    // This edge has a Raft log and no view, and starts without its uplink.
    let stored = unpack("c9943f0");
    let _edge = start(&stored.path().join("trio/n4"), "UTC");
    assert_configuration(address(4, 9997), true);
}
