//! The mock camera of the crate `oxvif`. It has no RTSP server, so a node stands in for that.

use std::process::Command;

use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{ports, rust_files};

use super::{EventReceiver, USERS, request};

#[test]
fn media_events_and_ptz_work() {
    let _limit = Deadline::seconds(90);
    let (port, streams, receiver) = (ports::tcp(), Server::start(), EventReceiver::start());
    let program = rust_files::root().join("tests/.tools/oxvif/debug/oxvif-camera");
    assert!(program.is_file(), "{} is missing: `tests/run all cameras` builds it", program.display());
    let mut command = Command::new(program);
    command.arg(port.to_string());
    let mut camera = Process::start("oxvif", command);
    camera.wait_output("its port", 20, |log| log.contains("ready"));
    let _publisher = Ffmpeg9.publish_looping(&streams, Tcp, "mock/h265", Media::new(Video::H264, Audio::Aac));
    let source =
        |password| format!("onvif://admin:{password}@127.0.0.1:{port}?rtspPort={}", streams.rtsp_address().port());
    let paths = format!("  door: {{source: '{}'}}\n  wrong: {{source: '{}'}}\n", source("admin"), source("other"));
    let server = Server::with_paths(&(receiver.key() + USERS), &paths);
    server.wait_ready("door");
    server.wait_log(&["source failed", "wrong user or password"]);

    let kinds: Vec<_> = (1..=4).map(|count| receiver.wait(count)["kind"].clone()).collect();
    assert!(kinds.contains(&"motion".into()) && kinds.contains(&"rule".into()), "{kinds:?}");

    let api = |line: &str| request(server.api_address(), "guard:secret", line);
    for command in ["move/door?pan=0.5&zoom=1", "stop/door", "save/door?name=Yard"] {
        let response = api(&format!("POST /v3/cameras/{command}"));
        assert_eq!(response.status, 200, "{command}: {}", response.body);
    }
    let controls = api("GET /v3/cameras/controls/door").json();
    let saved = controls["presets"].as_array().unwrap().iter().find(|preset| preset["name"] == "Yard").unwrap();
    assert_eq!(api(&format!("POST /v3/cameras/goto/door?preset={}", saved["token"].as_str().unwrap())).status, 200);
}
