//! A configuration file that is encrypted as for MediaMTX.

use std::net::SocketAddr;
use std::process::Command;

use tempfile::TempDir;
use weft_tests::process::Process;
use weft_tests::{http, ports, tools, wait};

/// `paths: {NAME: }`, sealed by libsodium with the key `mykey`.
const DOOR: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXA0n3vkWrIfFfDT4gQoQXffr+1lIOnI1/ciikSXwdPRA=";
const GATE: &str = "Hh8gISIjJCUmJygpKissLS4vMDEyMzQ1Tw2DIGDZQWfLJHqrTnFjjQLhH5TbfJnDluum84ztVKM=";
const YARD: &str = "PD0+P0BBQkNERUZHSElKS0xNTk9QUVJTcP15DCg2EUoEtSomP0tkSSgDPbSJbnuiiFaXd8+PWAo=";

#[test]
fn starts_reloads_and_imports() {
    let folder = TempDir::new().unwrap();
    let api = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    let weft = |key: &str, arguments: &str| {
        let mut command = Command::new(tools::weft());
        command.args(arguments.split(' ')).current_dir(folder.path()).env("XDG_STATE_HOME", folder.path());
        command.env("MTX_CONFKEY", key).env("WEFT_DATADIR", "data").env("MTX_APIADDRESS", api.to_string());
        command.envs(["RTSP", "RTMP", "HLS", "WEBRTC", "SRT"].map(|server| (format!("MTX_{server}"), "no")));
        command
    };
    let write = |name: &str, text: &str| {
        std::fs::write(folder.path().join("new"), text).unwrap();
        std::fs::rename(folder.path().join("new"), folder.path().join(name)).unwrap();
    };
    let has_path =
        |name: &str| http::get(api, &format!("/v3/config/paths/get/{name}")).is_ok_and(|it| it.status == 200);
    let wait_path = |name: &str| wait::until(name, 30, || has_path(name).then_some(()));

    write("weft.yml", DOOR);
    let refused = weft("other", "weft.yml").output().unwrap();
    assert_eq!(refused.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("MTX_CONFKEY is not its key"), "{refused:?}");
    tools::run(&mut weft("mykey", "config check weft.yml"));

    let mut node = Process::start("the server", weft("mykey", "weft.yml"));
    wait_path("door");
    write("weft.yml", &DOOR[..60]);
    node.wait_output("the failed reload", 20, |log| log.contains("the file is damaged"));
    assert!(has_path("door"));
    write("weft.yml", GATE);
    wait_path("gate");

    write("other.yml", YARD);
    tools::run(&mut weft("mykey", &format!("config import other.yml --merge --yes --api http://{api}")));
    wait_path("yard");
    assert!(!node.log().contains("mykey"));
}
