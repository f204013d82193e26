//! Wrong passwords do not lock a node out. The unit tests of `weft_serve::logins` cover the hours that follow.

use serde_json::json;
use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::onvif::OnvifCamera;
use weft_tests::server::Server;
use weft_tests::wait;

use super::recorder::setups;
use super::wait_events;
use crate::recording::support::change;

#[test]
fn budget_covers_all_channels_and_survives_a_kill() {
    let _limit = Deadline::seconds(180);
    let recorder = OnvifCamera::start(&["recorder", "mute"]);
    let mut cluster = Cluster::with_real_timers(&setups(&recorder.source().replace("w0rd", "typo"), ""));
    let [first, second] = [1, 2].map(|count| recorder.wait("wrong login", count)["time"].as_f64().unwrap());
    assert!(second - first > 9.0, "retried after {} s", second - first);
    let owner = cluster.wait_owned("cam1");
    cluster.nodes[owner].kill();
    let asked = &cluster.nodes[(owner + 1) % 3];
    wait::until("the new node to hold the login", 40, || {
        let list = asked.get("/v3/paths/list")?;
        let errors = list["items"].as_array()?.iter().filter_map(|path| path["sourceError"].as_str());
        (errors.filter(|error| error.contains("wrong user or password")).count() == 8).then_some(())
    });
    assert_eq!(recorder.reports("wrong login").len(), 2);
    change(asked.api_address(), "PATCH", "paths/patch/cam1", &json!({"source": recorder.source()}));
    wait_events(asked.api_address(), "cam1", "subscribed");
}

#[test]
fn changed_password_pauses_the_events() {
    assert_events_return_after_a_refusal(&[]);
}

#[test]
fn refused_digest_is_retried_soon() {
    assert_events_return_after_a_refusal(&["digest"]);
}

fn assert_events_return_after_a_refusal(habits: &[&str]) {
    let _limit = Deadline::seconds(120);
    let camera = OnvifCamera::start(habits);
    let server = Server::with_paths("", &format!("  door: {{source: '{}'}}\n", camera.source()));
    wait_events(server.api_address(), "door", "subscribed");
    camera.add_habit("new-password");
    let events = wait_events(server.api_address(), "door", "failing");
    assert!(events["error"].to_string().contains("wrong user or password"), "{events}");
    camera.drop_habit("new-password");
    wait_events(server.api_address(), "door", "subscribed");
    assert_eq!(camera.reports("wrong login").len(), 2);
}

#[test]
fn lockout_and_missing_right_are_named() {
    let _limit = Deadline::seconds(90);
    let locked = OnvifCamera::start(&["locked"]);
    let strict = OnvifCamera::start(&["denies-CreatePullPointSubscription"]);
    let server = Server::with_paths(
        "",
        &format!("  door: {{source: '{}'}}\n  yard: {{source: '{}'}}\n", locked.source(), strict.source()),
    );
    server.wait_log(&["door", "has locked this node out: Locked: wrong password too many times"]);
    server.wait_log(&["yard", "does not allow this user CreatePullPointSubscription"]);
}
