//! Servers that test suites start and throw away, several at a time and from one folder.

use std::fs;
use std::net::{TcpListener, TcpStream};

use serde_json::json;
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::{namespace, problems, wait};

use super::site::{Site, stop, users};

#[test]
fn ephemeral_node_neither_reads_nor_writes() {
    let _limit = Deadline::seconds(120);
    let site = Site::new("pathDefaults: {record: yes}");
    for (script, flags) in [("true", "--ephemeral"), ("export WEFT_EPHEMERAL=1", "")] {
        let node = site.start_after(script, flags).unwrap();
        assert!(site.admits_strangers(), "the last run's users are gone");
        assert_eq!(site.patch(&json!({"authInternalUsers": users(), "rtmp": false})), 200);
        assert!(!site.admits_strangers());
        problems::wait_codes(site.api(), &[]);
        assert!(!node.log().contains("WAR"), "{}", node.log());
        stop(node);
        assert!(!site.path("weft-data").exists());
    }

    let node = site.start_after("export WEFT_EPHEMERAL=0", "").unwrap();
    assert!(node.log().contains("weft-data is new"), "{}", node.log());
    assert_eq!(site.patch(&json!({"authInternalUsers": users()})), 200);
    stop(node);
    let node = site.start_after("chmod 0 weft-data", "--ephemeral").unwrap();
    assert!(site.admits_strangers());
    stop(node);
    let node = site.start_after("chmod 700 weft-data", "").unwrap();
    assert!(node.log().contains(&format!("using the data folder {}", site.path("weft-data").display())));
    assert!(!site.admits_strangers());
    stop(node);

    site.start_after("true", "--ephemeral --mode cluster").unwrap_err().assert_says(2, &["cannot be in a cluster"]);
}

#[test]
fn locked_folder_names_both_ways_out() {
    let _limit = Deadline::seconds(60);
    let first = Site::new("");
    let _running = first.start();
    let flags = format!("--data {}", first.path("weft-data").display());
    let refusal = Site::new("").start_after("true", &flags).unwrap_err();
    refusal.assert_says(4, &["another process uses the data folder", "--data", "--ephemeral"]);
}

#[test]
fn default_api_gives_up_its_port() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(60);
        let _holder = TcpListener::bind("0.0.0.0:9997").unwrap();
        let site = Site::new("");
        let start = |text: &str| {
            fs::write(site.path("weft.yml"), text).unwrap();
            Process::start("the node", site.shell("exec \"$WEFT\" --ephemeral"))
        };
        for asked in ["api: yes", "apiAddress: :9997"] {
            assert_eq!(start(asked).wait(30).code(), Some(3), "{asked}");
        }
        let mut node = start("logLevel: info");
        node.wait_output("the warning", 30, |log| log.contains("API is off because its port is taken"));
        wait::until("the RTSP port", 30, || TcpStream::connect("127.0.0.1:8554").ok());
        node.wait_output("the start", 30, |log| log.contains("RTSP listening"));
        node.assert_running();
    });
}
