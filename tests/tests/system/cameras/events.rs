//! A camera's events: its subscription, webhooks, and marks on the timeline.

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::onvif::OnvifCamera;
use weft_tests::server::Server;
use weft_tests::{http, ports, wait};

use super::{EventReceiver, wait_events};
use crate::recording::{files, playback_address};

pub(super) const MOTION: &str = "tns1:RuleEngine/CellMotionDetector/Motion";

#[test]
fn subscription_is_renewed_and_survives_reboots() {
    let _limit = Deadline::seconds(120);
    let (camera, receiver) = (OnvifCamera::start(&["brief", "wrong-clock"]), EventReceiver::start());
    let mut server = Server::with_paths(&receiver.key(), &format!("  door: {{source: '{}'}}\n", camera.source()));
    let [subscribed, renewed] = ["subscribed", "renewed"].map(|event| camera.wait(event, 1)["time"].as_f64().unwrap());
    assert!(renewed - subscribed > 7.5, "renewed after {} s of 10", renewed - subscribed);
    ["true", "true", "false"].iter().for_each(|state| camera.notify(MOTION, "IsMotion", state));
    let topic = "RuleEngine/CellMotionDetector/Motion";
    let start = json!({"path": "door", "kind": "motion", "phase": "start", "topic": topic, "source": {}, "data": {"IsMotion": "true"}});
    assert_eq!((receiver.wait(1), receiver.wait(2)["phase"].clone()), (start, json!("end")));

    // Its clock jumps by a year, so the next login is refused.
    let before = camera.reports("subscribed").len();
    camera.restart_services();
    camera.wait("subscribed", before + 1);
    camera.notify("x:VideoSource/y:MotionAlarm", "State", "1");
    assert_eq!(receiver.wait(3)["topic"], "VideoSource/MotionAlarm");

    let addresses = [camera.address, camera.rtsp];
    drop(camera);
    assert_eq!(receiver.wait(4)["phase"], "end", "an event ends with its camera");
    let camera = OnvifCamera::at(addresses, &[]);
    camera.wait("subscribed", 1);
    camera.notify("tns1:RuleEngine/MyRuleDetector/Visitor", "State", "true");
    assert_eq!(receiver.wait(5)["kind"], "doorbell");
    assert!(files(&server.folder().join("recordings")).is_empty(), "no clip without `recordPreRoll`");
    server.terminate();
    camera.wait("unsubscribed", 1);
}

#[test]
fn refused_renewal_leaves_no_gap() {
    let _limit = Deadline::seconds(90);
    let camera = OnvifCamera::start(&["brief", "no-renew"]);
    let server = Server::with_paths("", &format!("  door: {{source: '{}'}}\n", camera.source()));
    camera.wait("subscribed", 3);
    assert_eq!(camera.reports("unsubscribed").len(), 2);
    assert!(!server.process.log().contains("events cannot be read"), "it has backed off");
}

#[test]
fn new_owner_subscribes_and_marks_the_timeline() {
    let _limit = Deadline::seconds(120);
    let camera = OnvifCamera::start(&["digest"]);
    let keys = format!("source: '{}', record: yes", camera.source());
    let setups = ["a", "b", "c"].map(|name| Setup::new(name).with(&playback_address().1).with_path("door", &keys));
    let mut cluster = Cluster::with_real_timers(&setups);
    cluster.wait_readable("door");
    camera.wait("subscribed", 1);
    let owner = cluster.wait_owned("door");
    let before = camera.reports("subscribed").len();
    cluster.nodes[owner].kill();
    camera.wait("subscribed", before + 1);
    camera.notify("tns1:RuleEngine/LineDetector/Crossed", "ObjectId", "7");
    let now = std::time::SystemTime::now();
    let [start, end] = [now - HOUR, now + HOUR].map(weft_base::clock::rfc3339);
    for address in [1, 2].map(|step| cluster.nodes[(owner + step) % 3].api_address()) {
        wait::until("the mark", 30, || {
            let events =
                http::get(address, &format!("/console/playback/events?path=door&start={start}&end={end}")).ok()?.json();
            (events.as_array()?.len() == 1).then_some(())
        });
        wait::until("the label", 30, || {
            let found = http::get(address, "/console/playback/search?path=door").ok()?.json();
            (found["items"].as_array()?.len() == 1 && found["items"][0]["label"] == "rule").then_some(())
        });
    }
}

#[test]
fn pushed_events_arrive() {
    let _limit = Deadline::seconds(90);
    let camera = OnvifCamera::start(&["push-only"]);
    let receiver = EventReceiver::start();
    let keys = format!("{}onvifEventAddress: 127.0.0.1:{}\n", receiver.key(), ports::tcp());
    let _server = Server::with_paths(&keys, &format!("  door: {{source: '{}'}}\n", camera.source()));
    camera.wait("subscribed", 1);
    camera.notify(MOTION, "IsMotion", "true");
    assert_eq!(receiver.wait(1)["kind"], "motion");
}

#[test]
fn camera_with_pull_points_is_not_asked_to_push() {
    let _limit = Deadline::seconds(120);
    let camera = OnvifCamera::start(&[]);
    let keys = format!("onvifEventAddress: 127.0.0.1:{}\n", ports::tcp());
    let server = Server::with_paths(&keys, &format!("  door: {{source: '{}'}}\n", camera.source()));
    wait_events(server.api_address(), "door", "subscribed");
    camera.add_habit("push-only");
    camera.restart_services();
    wait_events(server.api_address(), "door", "failing");
    assert_eq!(camera.reports("subscribed").len(), 1);
}

#[test]
fn long_motion_is_confirmed_instead_of_ended() {
    let _limit = Deadline::seconds(150);
    let camera = OnvifCamera::start(&[]);
    let receiver = EventReceiver::start();
    let _server = Server::with_paths(&receiver.key(), &format!("  door: {{source: '{}'}}\n", camera.source()));
    camera.wait("subscribed", 1);
    camera.notify(MOTION, "IsMotion", "true");
    camera.wait("synchronized", 1);
    camera.wait("synchronized", 2);
    camera.notify(MOTION, "IsMotion", "false");
    assert_eq!(receiver.wait(2)["data"], json!({"IsMotion": "false"}));
}

const HOUR: std::time::Duration = std::time::Duration::from_secs(3600);
