//! A node that starts with a wrong clock deletes nothing early, on its disk or in the second storage.

use std::fs;
use std::path::{Path, PathBuf};

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::wait;

use super::support::{
    TICK, assert_says, count_existing, recordings, wait_footage, wait_problem, wait_round, write_days,
};
use super::{stored_files, wait_files};

/// Starts nodes that keep 7 days on their disks and 30 in `home/storage`. The first has five days, all uploaded.
fn with_five_days(home: &Path, names: &[&str]) -> (Cluster, Vec<PathBuf>) {
    let storage = home.join("storage");
    fs::create_dir(&storage).unwrap();
    let upload = format!("recordUploadPath: '{}'", storage.display());
    let setup = |name: &&str| {
        Setup::new(name)
            .with("pathDefaults: {record: yes, recordPath: 'r/%path/%s'}")
            .with_path("cam", &format!("recordDeleteAfter: 7d, {upload}, recordUploadDeleteAfter: 30d"))
            .with_path("tick", &format!("{TICK}, {upload}, recordUploadDeleteAfter: 2s"))
    };
    let mut cluster = Cluster::with(&names.iter().map(setup).collect::<Vec<_>>());
    let node = &mut cluster.nodes[0];
    node.kill();
    let files = write_days(&node.data().with_file_name("r/cam"), 0..5);
    node.start();
    wait::until("the uploads", 60, || (stored_files(&storage).len() == 5).then_some(()));
    wait::until("the log of the clock", 20, || node.data().join("recording-clock.json").exists().then_some(()));
    (cluster, files)
}

/// Restarts the first node 40 days ahead, and waits for a round on its disk.
fn restart_ahead(cluster: &mut Cluster) {
    let node = &mut cluster.nodes[0];
    node.shift_clock(40);
    node.start();
    wait_round(&node.data().with_file_name("r/tick"));
}

#[test]
fn lone_node_holds_footage_until_it_is_released() {
    let home = tempfile::tempdir().unwrap();
    let storage = home.path().join("storage");
    let (mut cluster, files) = with_five_days(home.path(), &["a"]);
    restart_ahead(&mut cluster);
    let api = cluster.nodes[0].api_address();
    wait_footage(api, "cam", |cam| cam["held"]["segments"] == 10);
    assert!(wait_problem(api, "held").contains("a clock that is in doubt"));
    assert!(cluster.nodes[0].log().contains("the clock has advanced by"));
    assert_eq!([count_existing(&files), stored_files(&storage).len()], [5, 5]);

    assert_says(recordings(api, "release --yes"), 0, &["10 segments"]);
    wait::until("the deletion", 40, || (count_existing(&files) + stored_files(&storage).len() == 0).then_some(()));
}

#[test]
fn three_hours_off_are_no_problem() {
    let setup = Setup::new("a").with("pathDefaults: {record: yes, recordPath: 'r/%path/%s'}").with_path("tick", TICK);
    let mut cluster = Cluster::with(&[setup.with_path("cam", "recordDeleteAfter: 7d")]);
    let node = &mut cluster.nodes[0];
    let folder = node.data().with_file_name("r/cam");
    let file = node.data().join("recording-clock.json");
    write_days(&folder, [1]);
    wait::until("the log of the clock", 40, || file.exists().then_some(()));
    node.kill();
    let mut log: serde_json::Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    for end in ["start", "end"] {
        log["present"][end] = (log["present"][end].as_i64().unwrap() - 3 * 3_600_000_000).into();
    }
    fs::write(&file, log.to_string()).unwrap();
    let expired = write_days(&folder, [7]);

    node.start();
    wait_footage(node.api_address(), "cam", |cam| cam["held"]["segments"] == 1);
    assert_eq!(node.ask("/v3/recordings/status")["problems"], serde_json::json!([]));
    assert_eq!(count_existing(&expired), 1);
}

#[test]
fn peers_outvote_a_wrong_clock() {
    let home = tempfile::tempdir().unwrap();
    let (mut cluster, files) = with_five_days(home.path(), &["a", "b", "c"]);
    // Without its own history, the node has only its peers to go by.
    cluster.nodes[0].kill();
    fs::remove_file(cluster.nodes[0].data().join("recording-clock.json")).unwrap();
    restart_ahead(&mut cluster);
    assert!(wait_problem(cluster.nodes[1].api_address(), "clock").contains("ahead of"));
    assert_eq!([count_existing(&files), stored_files(&home.path().join("storage")).len()], [5, 5]);
}

#[test]
fn footage_of_a_slow_clock_outlives_the_data_folder() {
    let setup = Setup::new("a").with("pathDefaults: {record: yes, recordPath: 'r/%path/%s'}").with_path("tick", TICK);
    let mut cluster = Cluster::with(&[setup.with("mode: standalone")]);
    let root = cluster.nodes[0].data().with_file_name("r");
    let log = cluster.nodes[0].data().join("recording-clock.json");
    wait_round(&root.join("tick"));
    wait::until("the log of the clock", 20, || log.exists().then_some(()));
    cluster.nodes[0].shift_clock(-100);
    cluster.nodes[0].start();
    cluster.wait("the node", |cluster| cluster.nodes[0].ready() == Some(200));
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    let recorded = wait_files(&root.join("cam"), 1);
    wait::until("the step to be saved", 20, || fs::read_to_string(&log).ok().filter(|text| text.contains("doubtful")));
    cluster.nodes[0].shift_clock(0);
    for _ in 0..2 {
        cluster.nodes[0].start();
        wait_round(&root.join("tick"));
        cluster.nodes[0].kill();
        cluster.nodes[0].wipe();
    }
    assert_eq!(count_existing(&recorded), 1);
}

#[test]
fn footage_of_1970_gets_its_true_time() {
    let (playback, keys) = super::playback_address();
    let defaults = "pathDefaults: {record: yes, recordSegmentDuration: 1s, recordPath: 'r/%path/%Y-%m-%d_%H-%M-%S-%f'}";
    let mut cluster = Cluster::with(&[Setup::new("a").with(defaults).with(&keys)]);
    let folder = cluster.nodes[0].data().with_file_name("r/cam");
    let begun = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed();
    cluster.nodes[0].shift_clock(1 - begun / 86_400);
    cluster.nodes[0].start();
    cluster.wait("the node", |cluster| cluster.nodes[0].ready() == Some(200));
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    let first = wait_files(&folder, 3).remove(0);
    fs::write(first.with_extension("mp4.protected"), "").unwrap();

    cluster.nodes[0].set_clock();
    cluster
        .wait("the new names", |_| super::files(&folder).iter().all(|file| !file.to_string_lossy().contains("/1970-")));
    let segments = cluster.nodes[0].ask("/v3/recordings/segments/cam");
    assert_eq!(segments["items"][0]["protected"], true);
    let start = weft_proto::time::parse_iso8601(segments["items"][0]["start"].as_str().unwrap()).unwrap();
    assert!(start.unix_micros() / 1_000_000 >= begun - 2, "{segments}");
    // The catalogue learns of a new name just after the folder shows it.
    cluster.wait("one span", |_| {
        let spans = super::support::call(playback, "GET", "/list?path=cam", &serde_json::Value::Null).json();
        spans.as_array().unwrap().len() == 1
    });
}
