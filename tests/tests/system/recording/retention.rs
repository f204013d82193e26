//! Expired recordings that earlier releases kept are still kept, with a warning that names the key to delete them.

use std::fs;

use weft_tests::server::Server;

#[test]
fn kept_recordings_cause_a_warning() {
    let server = Server::with_paths("", "  paused: {record: no, recordDeleteAfter: 24h}\n  linked: {record: yes}\n");
    let (recordings, disk) = (server.folder().join("recordings"), tempfile::tempdir().unwrap());
    fs::create_dir_all(recordings.join("paused")).unwrap();
    std::os::unix::fs::symlink(disk.path(), recordings.join("linked")).unwrap();
    let files = ["paused", "linked"].map(|path| recordings.join(path).join("2020-01-01_00-00-00-000000.mp4"));
    files.iter().for_each(|file| fs::write(file, "footage").unwrap());

    server.wait_log(&["WAR", "recordDeleteWhenOff: yes"]);
    server.wait_log(&["WAR", "recordDeleteThroughLinks: yes"]);
    assert!(files.iter().all(|file| file.exists()));
    assert_eq!(server.api("/v3/recordings/list").json()["itemCount"], 2);
}
