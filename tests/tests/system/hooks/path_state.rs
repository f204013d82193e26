//! Behavior that backends rely on when they track paths through hooks and the API.

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;
use weft_tests::{rtsp, wait};

use super::scripts::{Notes, publish_file, terminate};
use crate::auth::setup::send_json;

#[test]
fn failed_demand_is_retried_for_new_readers() {
    let _limit = Deadline::seconds(90);
    let (notes, folder) = (Notes::new(), tempfile::tempdir().unwrap());
    let away = folder.path().join("away");
    let demand = notes.command("start $$", &format!("test -e {} || exec {}", away.display(), publish_file()));
    let server = Server::with_paths("", &format!("  cam: {{runOnDemand: {demand}, readerHold: 1m}}\n"));
    let describe = || {
        let mut connection = rtsp::Connection::open(server.rtsp_address(), &server.rtsp("cam"), None).unwrap();
        // The answer waits for the camera, and the next reader arrives meanwhile.
        std::thread::spawn(move || connection.ask(|client| client.describe()).is_ok());
    };
    let _stays = rtsp::Player::start(server.rtsp_address(), &server.rtsp("cam")).in_background();
    std::fs::write(&away, "").unwrap();
    terminate(&notes.wait("start", 0));

    let mut readers = 0;
    wait::until("two failed starts", 30, || {
        describe();
        readers += 1;
        (notes.all("start").len() >= 3).then_some(())
    });
    assert!(readers > 4, "starts are paced, but {readers} readers caused two");
    assert_eq!(server.path("cam").unwrap()["ready"], false);
    std::fs::remove_file(&away).unwrap();
    wait::until("the camera to return", 30, || {
        describe();
        server.path("cam").filter(|path| path["ready"] == true)
    });
}

#[test]
fn ready_follows_the_hook_on_every_node() {
    let _limit = Deadline::seconds(90);
    let notes = Notes::new();
    let keys = format!("pathDefaults: {{readerHold: 1m, runOnNotReady: {}}}", notes.command("gone $RTSP_PATH", ""));
    let cluster = Cluster::with(&["a", "b", "c"].map(|name| Setup::new(name).with(&keys)));
    let publisher = Publisher::start(cluster.nodes[1].rtsp_address(), "cam").unwrap();
    let path = |node: usize| cluster.nodes[node].send("GET", "/v3/paths/get/cam", &json!(null)).json();
    cluster.wait("the path to be ready", |_| path(0)["ready"] == true);
    let _held = [0, 1].map(|node| {
        let address = cluster.nodes[node].rtsp_address();
        rtsp::Player::start(address, &format!("rtsp://{address}/cam"))
    });
    drop(publisher);
    assert_eq!(notes.wait("gone", 0), "cam");
    for path in (0..3).map(path) {
        assert!(path["ready"] == false && path["available"] == false && path["readyTime"].is_null(), "{path}");
    }
}

#[test]
fn commands_get_the_user() {
    let _limit = Deadline::seconds(60);
    let notes = Notes::new();
    let [online, read, demand] =
        ["online", "read", "demand"].map(|word| notes.command(&format!("{word} $MTX_USER"), ""));
    let server = Server::with_paths(
        "authInternalUsers: [{user: 'ann@home', pass: x, permissions: [{action: publish}]}, \
         {user: bob, pass: x, permissions: [{action: read}]}]",
        &format!(
            "  cam: {{runOnOnline: {online}, runOnRead: {read}, runOnDemand: {demand}, runOnDemandStartTimeout: 30s}}\n"
        ),
    );
    let (address, url) = (server.rtsp_address(), server.rtsp("cam?user=bob&pass=x"));
    let player = std::thread::spawn(move || rtsp::Player::start(address, &url));
    assert_eq!(notes.wait("demand", 0), "bob");
    let _publisher = Publisher::start(address, "cam?user=ann@home&pass=x").unwrap();
    let _player = player.join().unwrap();
    assert_eq!([notes.wait("online", 0), notes.wait("read", 0)], ["ann%40home", "bob"]);
}

#[test]
fn deleting_a_path_ends_its_publisher() {
    let _limit = Deadline::seconds(60);
    let server = Server::with_paths("", "  cam:\n");
    let [deleted, other] = ["cam", "other"].map(|path| Publisher::start(server.rtsp_address(), path).unwrap());
    assert_eq!(send_json(&server, "POST", "/v3/config/paths/add/other", "{}").status, 200);
    assert_eq!(send_json(&server, "DELETE", "/v3/config/paths/delete/cam", "").status, 200);
    wait::until("the publisher to be disconnected", 20, || (!deleted.is_connected()).then_some(()));
    assert!(other.is_connected());
}
