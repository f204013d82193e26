//! A recorder with eight channels that allows three subscriptions.

use serde_json::json;
use weft_tests::browser::script;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::onvif::OnvifCamera;
use weft_tests::server::Server;
use weft_tests::{tools, wait};

use super::wait_events;
use crate::cluster::edges::administer;
use crate::recording::files;
use crate::recording::support::change;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Three nodes with the paths `cam1` to `cam8`.
pub(super) fn setups(source: &str, keys: &str) -> [Setup; 3] {
    let add = |setup: Setup, channel| {
        setup.with_path(&format!("cam{channel}"), &format!("source: '{source}?profile=main{channel}', {keys}"))
    };
    NAMES.map(|name| (1..=8).fold(Setup::new(name), add))
}

/// Waits until one node has all channels and their events, and returns it.
fn wait_together(cluster: &Cluster, asked: usize, is_wanted: impl Fn(usize) -> bool) -> usize {
    wait::until("all channels on one node", 60, || {
        let list = cluster.nodes[asked].get("/v3/paths/list")?;
        let paths = list["items"].as_array()?;
        let has_all = |name| {
            paths.iter().filter(|it| it["node"] == name && it["cameraEvents"]["state"] == "subscribed").count() == 8
        };
        NAMES.into_iter().position(has_all).filter(|node| is_wanted(*node))
    })
}

#[test]
fn all_channels_get_clips_after_a_kill() {
    let _limit = Deadline::seconds(180);
    let recorder = OnvifCamera::start(&["recorder", "mute"]);
    let folder = tempfile::tempdir().unwrap();
    let keys = format!("recordPreRoll: 1s, recordPath: '{}/%path/%s-%f'", folder.path().display());
    let mut cluster = Cluster::with_real_timers(&setups(&recorder.source(), &keys));
    let clips = |channel: usize| files(&folder.path().join(format!("cam{channel}"))).len();
    let owner = wait_together(&cluster, 0, |_| true);
    for channel in 1..=8 {
        assert_eq!(clips(channel), 0, "the motion was on other channels");
        recorder.detect_motion(channel);
        wait::until("a clip", 30, || (clips(channel) > 0).then_some(()));
    }

    let before: Vec<usize> = (1..=8).map(clips).collect();
    cluster.nodes[owner].kill();
    let heir = wait_together(&cluster, (owner + 1) % 3, |node| node != owner);
    (1..=8).for_each(|channel| recorder.detect_motion(channel));
    for (channel, before) in (1..=8).zip(before) {
        wait::until("an event and a clip on the new node", 30, || {
            let events = wait_events(cluster.nodes[heir].api_address(), &format!("cam{channel}"), "subscribed");
            (events["lastEventTime"].is_string() && clips(channel) > before).then_some(())
        });
    }
}

#[test]
fn channels_move_together() {
    let _limit = Deadline::seconds(180);
    let recorder = OnvifCamera::start(&["recorder", "mute"]);
    let cluster = Cluster::with(&setups(&recorder.source(), ""));
    let first = wait_together(&cluster, 0, |_| true);
    assert_eq!(recorder.reports("subscribed").len(), 1);
    assert_eq!(cluster.nodes[0].ask("/cluster/rebalance")["moves"], json!([]), "a device is not split");

    let second = (first + 1) % 3;
    administer(&cluster, &format!("move cam5 {}", NAMES[second]));
    wait_together(&cluster, 0, |node| node == second);
    recorder.wait("unsubscribed", 1);

    administer(&cluster, &format!("drain {}", NAMES[second]));
    let third = wait_together(&cluster, 0, |node| node != second);
    let last = 3 - second - third;
    change(cluster.nodes[0].api_address(), "PATCH", "paths/patch/cam8", &json!({"sourceNodes": [NAMES[last]]}));
    wait_together(&cluster, 0, |node| node == last);
}

/// The steps are in `tests/browser/recorder.mjs`.
#[test]
fn all_channels_are_added_in_browser() {
    let _limit = Deadline::seconds(180);
    let recorder = OnvifCamera::start(&["recorder", "mute"]);
    // Without an administrator, the console first asks for one.
    let server = Server::with(
        "authInternalUsers:
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}, {action: read}]}
  - {user: boss, pass: secret, permissions: [{action: api}]}",
    );
    let mut command = script("recorder.mjs");
    command.arg(format!("http://{}/console/", server.api_address())).arg(tools::target().join("screenshots"));
    tools::run(command.arg(recorder.address.to_string()));
    (1..=8).for_each(|channel| server.wait_ready(&format!("shop/{channel}")));
    let last = server.api("/v3/config/paths/get/shop/8").json();
    assert!(last["title"] == "Shop 8" && last["source"].as_str().unwrap().ends_with("?profile=main8"), "{last}");
}
