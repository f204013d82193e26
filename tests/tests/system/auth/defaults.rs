//! Security measures that need no configuration.

use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::{namespace, tools};

use super::setup::user;

#[test]
fn open_public_port_logs_warning() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(60);
        let warns = |host: &str, more: &str| {
            let rtmp = format!("rtmpAddress: {host}");
            let server = Server::configured(|ports| ports.configuration(more).replace("rtmpAddress: 127.0.0.1", &rtmp));
            server.process.log().contains("and anybody may publish; to close it, write `authInternalUsers")
        };
        let add_address = |address| tools::run(Command::new("ip").args(["address", "add", address, "dev", "lo"]));
        add_address("10.0.0.1");
        assert!(!warns("", ""));
        add_address("198.18.0.1");
        assert!(warns("", ""));
        assert!(!warns("10.0.0.1", "") && !warns("", &format!("authInternalUsers: [{}]", user("publish"))));
    });
}

#[test]
fn data_files_are_private() {
    let _limit = Deadline::seconds(60);
    let cluster = weft_tests::cluster::Cluster::form(&["a"]);
    let listed = tools::run(Command::new("find").arg(cluster.nodes[0].data()).args(["-printf", "%y %m %f\n"]));
    assert!(listed.contains("api.token") && listed.contains(".key"), "{listed}");
    assert!(listed.lines().all(|line| ["f 600", "d 750", "d 700"].contains(&&line[..5])), "{listed}");
}
