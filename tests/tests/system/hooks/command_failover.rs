//! In a cluster, a path's commands run only on its owner and move with it. A client's commands run on its own node.

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::rtsp::Player;

use super::scripts::{Notes, publish_file, wait_exited};

#[test]
fn commands_follow_path_owner() {
    let notes = Notes::new();
    let init = notes.command("init $RTSP_PORT $$", "exec sleep 300");
    let demand = notes.command("demand $RTSP_PORT $MTX_QUERY", &publish_file());
    let (ready, read) = (notes.command("ready $RTSP_PORT", ""), notes.command("read $RTSP_PORT", ""));
    let keys = format!("runOnDemand: {demand}, runOnAvailable: {ready}, runOnRead: {read}, readerHold: 60s");
    let setup = |name| Setup::new(name).with_path("always", &format!("runOnInit: {init}")).with_path("wanted", &keys);
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].map(setup));
    let ports: Vec<String> = cluster.nodes.iter().map(|node| node.rtsp_address().port().to_string()).collect();
    let noted_by =
        |word: &str, node: usize| notes.all(word).last()?.strip_prefix(&ports[node]).map(|rest| rest.trim().to_owned());
    let noted_by_owner = |cluster: &Cluster, word: &str, path: &str| {
        let owner = cluster.owner_of(path).filter(|owner| cluster.nodes[*owner].is_running())?;
        Some((owner, noted_by(word, owner)?))
    };

    let (dies, pid) = cluster.wait_for("runOnInit", |cluster| noted_by_owner(cluster, "init", "always"));
    let (lives, inits, reads) = (cluster.incarnations(), notes.all("init").len(), (dies + 1) % 3);
    let address = cluster.nodes[reads].rtsp_address();
    let mut player = Player::start(address, &format!("rtsp://{address}/wanted?n=1"));
    player.video(20);
    cluster.wait_for("runOnAvailable", |cluster| noted_by_owner(cluster, "ready", "wanted"));

    // This node has no reader, so it gets the query from the reader's node.
    cluster.move_to(dies, "wanted");
    assert_eq!(cluster.wait_for("runOnDemand after the move", |_| noted_by("demand", dies)), "n%3D1");
    cluster.wait_for("runOnAvailable after the move", |_| noted_by("ready", dies));
    let counts = ["init", "demand", "ready"].map(|word| notes.all(word).len());
    cluster.assert_if_undisturbed(&lives, counts == [inits, 2, 2], "only the owner runs commands");

    cluster.nodes[dies].kill();
    wait_exited(&pid);
    cluster.wait_for("runOnInit elsewhere", |cluster| noted_by_owner(cluster, "init", "always"));
    let (_, query) = cluster.wait_for("runOnDemand elsewhere", |cluster| noted_by_owner(cluster, "demand", "wanted"));
    assert_eq!(query, "n%3D1");
    cluster.wait_for("its publisher", |cluster| noted_by_owner(cluster, "ready", "wanted"));
    let received = |cluster: &Cluster| {
        cluster.nodes[reads].get("/v3/rtspsessions/list").and_then(|list| {
            list["items"].as_array()?.iter().find(|session| session["state"] == "read")?["outboundBytes"].as_u64()
        })
    };
    let before = cluster.wait_for("the reader", received);
    while cluster.wait_for("the reader", received) < before + 10_000 {
        player.video(30);
    }
    assert_eq!(notes.all("read"), [ports[reads].as_str()]);
}
