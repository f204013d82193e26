//! The setup link, and a whole installation made from it in Chromium. The steps are in `tests/browser/owner.mjs`.

use std::process::Command;

use serde_json::{Value, json};
use weft_tests::browser::{finish_script, script};
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;
use weft_tests::{http, namespace, ports, tools, wait};

use super::send;
use crate::recording::{decode, files};

fn printed_link(server: &Server) -> String {
    wait::until("the setup link", 20, || {
        server.process.log().split(' ').find(|word| word.contains("#setup")).map(str::to_owned)
    })
}

#[test]
fn setup_link_works_once() {
    let mut server = Server::start();
    let token = |link: &str| link.trim().rsplit('=').next().unwrap().to_owned();
    let create = |server: &Server, token: &str, pass: &str| {
        let body = json!({"token": token, "user": "boss", "pass": pass, "keep": ["publish"]});
        send(server, "POST /v3/setup/administrator", "", &body).status
    };
    let printed = token(&printed_link(&server));
    assert_eq!(send(&server, "POST /v3/setup/link", "", &Value::Null).status, 401, "an address is not enough");
    assert_eq!([create(&server, "", "long enough"), create(&server, &printed, "short")], [403, 400]);

    let mut command = Command::new(tools::weft());
    command.args(["setup", "--api", &format!("http://{}", server.api_address()), "--token-file"]);
    let link = tools::run(command.arg(server.folder().join("data/api.token")));
    assert!(link.starts_with(&format!("http://{}/console/#setup?token=", server.api_address())), "{link}");
    let statuses = [&printed, &token(&link), &token(&link)].map(|token| create(&server, token, "long enough"));
    assert_eq!(statuses, [403, 200, 403]);
    assert!(!command.output().unwrap().status.success());

    server.kill_and_start();
    assert!(!server.process.log().contains("#setup"));
    assert_eq!(http::get(server.api_address(), "/v3/paths/list").unwrap().status, 401);
    assert_eq!(http::get(server.hls_address(), "/cam/index.m3u8").unwrap().status, 401);
    weft_tests::publisher::Publisher::start(server.rtsp_address(), "cam").expect("publishing stays open");
    assert_eq!(
        send(&server, "GET /v3/paths/list", "Authorization: Bearer boss:long enough\r\n", &Value::Null).status,
        200
    );
    let stored = files(&server.folder().join("data")).into_iter().flat_map(|file| std::fs::read(file).unwrap());
    assert!(!String::from_utf8_lossy(&Vec::from_iter(stored)).contains("long enough"));
}

#[test]
fn collected_output_of_a_node_in_use_has_no_link() {
    let server = Server::with_paths("", "  door:\n");
    server.wait_log(&["API listening"]);
    assert_eq!(server.api("/v3/viewer/paths").json()["needsSetup"], true);
    assert!(!server.process.log().contains("#setup"));
}

#[test]
fn owner_sets_a_node_up_in_browser() {
    let _limit = Deadline::seconds(400);
    let cameras = Server::with(
        "authInternalUsers: [{user: any, permissions: [{action: publish}]}, {user: cam, pass: 'p@ss/w:rd', permissions: [{action: read}]}]\n",
    );
    let _publishers = ["door", "office"]
        .map(|path| Ffmpeg9.publish_looping(&cameras, Tcp, path, Media::new(Video::H264, Audio::Aac)));
    ["door", "office"].iter().for_each(|path| cameras.wait_ready(path));
    let server = Server::with(&format!("playbackAddress: 127.0.0.1:{}\n", ports::tcp()));
    let downloads = tempfile::tempdir().unwrap();

    let mut command = script("owner.mjs");
    command.args([printed_link(&server), format!("rtsp://{}", cameras.rtsp_address())]);
    command.arg(downloads.path()).arg(tools::target().join("screenshots"));
    finish_script(command, 360);
    assert!(matches!(&files(downloads.path())[..], [clip] if decode(clip) > 100));
}

/// The steps are in `tests/browser/defaults.mjs`.
#[test]
fn owner_takes_every_default_in_browser() {
    const DISK_BYTES: u64 = 14 << 20;
    namespace::alone(|| {
        let _limit = Deadline::seconds(500);
        let cameras = Server::start();
        let _publisher = Ffmpeg9.publish_looping(&cameras, Tcp, "cam", Media::new(Video::H264, Audio::Aac));
        cameras.wait_ready("cam");
        let disk = tempfile::tempdir().unwrap();
        // Most of the disk holds other files.
        tools::mount_disk(disk.path(), &(3 * DISK_BYTES).to_string());
        std::fs::write(disk.path().join("other"), vec![1; 2 * DISK_BYTES as usize]).unwrap();
        let place = disk.path().join("%path/%s");
        let server = Server::with(&format!(
            "playbackAddress: 127.0.0.1:{}\npathDefaults: {{recordPath: '{}', recordSegmentDuration: 5s, recordMinFree: 7M}}",
            ports::tcp(),
            place.display()
        ));
        let mut command = script("defaults.mjs");
        command.args([printed_link(&server), cameras.rtsp("cam"), DISK_BYTES.to_string()]);
        command.arg(tools::target().join("screenshots"));
        finish_script(command, 480);
        tools::unmount(disk.path());
    });
}
