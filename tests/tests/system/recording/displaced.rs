//! A segment ends when its name no longer leads to it, and footage below a mount point is reported.

use std::fs;

use weft_tests::numbered::NumberedPublisher;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::server::Server;
use weft_tests::{namespace, tools};

use super::support::{assert_says, recordings};
use super::{assert_unbroken, files, playback_address, publish, wait_files, wait_spans};

/// Segments last an hour.
const PATHS: &str = "  cam: {record: yes, recordPartDuration: 200ms, recordPath: 'r/%path/%s%f'}\n";

#[test]
fn renamed_folder_loses_no_frame() {
    let (playback, keys) = playback_address();
    let mut server = Server::with_paths(&keys, PATHS);
    let [folder, aside] = ["r/cam", "aside"].map(|name| server.folder().join(name));
    let _publisher = publish(&server, "cam");
    wait_spans(playback, "cam", 1, 0.3);
    fs::rename(&folder, &aside).unwrap();
    wait_files(&folder, 1);
    wait_spans(playback, "cam", 1, 0.3);
    server.terminate();
    assert_unbroken(&[files(&aside), files(&folder)].concat());
}

#[test]
fn late_mount_reports_hidden_footage() {
    namespace::alone(|| {
        let (playback, keys) = playback_address();
        let mut server = Server::with_paths(&keys, PATHS);
        let api = server.api_address();
        let [root, folder] = ["r", "r/cam"].map(|name| server.folder().join(name));
        let publisher = NumberedPublisher::start(server.rtsp_address(), "cam", 1).unwrap();
        wait_spans(playback, "cam", 1, 0.3);
        let hidden = files(&folder).remove(0);
        let content = fs::read(&hidden).unwrap();
        tools::mount_disk(&root, "1g");
        wait_files(&folder, 1);
        wait_spans(playback, "cam", 1, 0.3);

        drop(publisher);
        server.kill_and_start();
        wait_start(api, "footageHidden", &[hidden.file_name().unwrap().to_str().unwrap()]);
        fs::write(&hidden, content).unwrap();
        wait_end(api, "footageHidden");

        // No segment is open this time.
        tools::mount_disk(&folder, "1g");
        wait_start(api, "footageHidden", &["r/cam was mounted"]);
        assert_says(recordings(api, "forget r --yes"), 0, &["Forgot"]);
        wait_end(api, "footageHidden");
        tools::unmount(&root);
    });
}
