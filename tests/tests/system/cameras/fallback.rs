//! A path that records only on events records all the time while they are down.

use std::collections::BTreeSet;

use serde_json::json;
use weft_tests::auth_server::unix_seconds;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::onvif::OnvifCamera;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::server::Server;
use weft_tests::wait;

use super::events::MOTION;
use super::wait_events;
use crate::recording::files;
use crate::recording::support::change;

#[test]
fn path_records_while_its_events_are_down() {
    let _limit = Deadline::seconds(150);
    let camera = OnvifCamera::start(&[]);
    let keys = format!("source: '{}', recordPreRoll: 2s", camera.source());
    let mut server =
        Server::with_paths("", &format!("  door: {{{keys}}}\n  yard: {{{keys}, onvifRecordFallback: no}}\n"));
    let api = server.api_address();
    let folder = server.folder().join("recordings");
    let count = |extension: &str| {
        files(&folder.join("door")).iter().filter(|file| file.extension().unwrap() == extension).count()
    };
    wait_events(api, "door", "subscribed");
    wait_events(api, "yard", "subscribed");

    camera.add_habit("no-subscriptions");
    camera.restart_services();
    wait_start(api, "cameraEventsFailing", &["door", "recorded all the time"]);
    wait::until("fallback footage", 30, || (count("fallback") == 1).then_some(()));
    assert_eq!(wait_events(api, "yard", "failing")["recordingFallback"], false);
    assert!(files(&folder.join("yard")).is_empty());

    // The node remembers that the events have worked.
    server.kill_and_start();
    wait::until("more fallback footage", 30, || (count("fallback") == 2).then_some(()));

    camera.drop_habit("no-subscriptions");
    assert_eq!(wait_events(api, "door", "subscribed")["recordingFallback"], false);
    camera.notify(MOTION, "IsMotion", "true");
    wait::until("a segment without the mark", 30, || (count("mp4") > count("fallback")).then_some(()));
    wait_end(api, "cameraEventsFailing");
}

#[test]
fn dropped_requests_are_noticed_and_covered() {
    let _limit = Deadline::seconds(150);
    let camera = OnvifCamera::start(&[]);
    let keys = format!("source: '{}', recordPreRoll: 3s, recordSegmentDuration: 1s", camera.source());
    let server = Server::with_paths("", &format!("  door: {{{keys}, recordPath: 'recordings/%path/%s'}}\n"));
    let api = server.api_address();
    let starts = |extension: &str| -> BTreeSet<u64> {
        let mut found = files(&server.folder().join("recordings/door"));
        found.retain(|file| file.extension().unwrap() == extension);
        found.iter().map(|file| file.file_name().unwrap().to_str().unwrap()[..10].parse().unwrap()).collect()
    };
    wait_events(api, "door", "subscribed");
    camera.add_habit("drops-pulls");
    assert_eq!(wait_events(api, "door", "failing")["recordingFallback"], true);
    let noticed = unix_seconds();
    let first = wait::until("fallback footage", 30, || starts("fallback").first().copied());
    assert!(first + 6 <= noticed, "the footage begins only {} s earlier", noticed - first);

    camera.drop_habit("drops-pulls");
    wait_events(api, "door", "subscribed");
    let motion = unix_seconds();
    camera.notify(MOTION, "IsMotion", "true");
    wait::until("a pre-roll without the mark", 30, || {
        starts("mp4").difference(&starts("fallback")).any(|start| start + 2 <= motion).then_some(())
    });
}

#[test]
fn renamed_path_keeps_recording() {
    let _limit = Deadline::seconds(150);
    let camera = OnvifCamera::start(&[]);
    let server = Server::with_paths("", &format!("  door: {{source: '{}', recordPreRoll: 2s}}\n", camera.source()));
    let api = server.api_address();
    wait_events(api, "door", "subscribed");
    camera.add_habit("no-subscriptions");
    camera.restart_services();
    wait_events(api, "door", "failing");
    change(api, "POST", "paths/rename/door", &json!({"name": "gate"}));
    assert_eq!(wait_events(api, "gate", "failing")["recordingFallback"], true);
}

#[test]
fn fallback_makes_way_on_a_full_disk() {
    let _limit = Deadline::seconds(300);
    let camera = OnvifCamera::start(&[]);
    // On a disk of 8 MB, this leaves about 700 kB for recordings.
    let keys = format!("source: '{}', recordMinFree: 6300K, recordSegmentDuration: 1s", camera.source());
    let keys = format!("{keys}, recordPath: 'data/recordings/%path/%s%f'");
    let setup = Setup::new("a").on_small_disk(8).with_path("yard", &keys);
    let cluster = Cluster::with(&[setup.with_path("door", &format!("{keys}, recordPreRoll: 1s"))]);
    let node = &cluster.nodes[0];
    let starts =
        || node.get("/v3/recordings/get/door").and_then(|it| it["segments"].as_array().cloned()).unwrap_or_default();
    wait_events(node.api_address(), "door", "subscribed");
    camera.notify("RuleEngine/LineDetector/Crossed", "ObjectId", "1");
    cluster.wait("the clip", |_| node.log().contains("clip ended"));
    let clip = starts();

    camera.add_habit("no-subscriptions");
    camera.restart_services();
    wait::until("two evictions", 120, || {
        (node.log().matches("the oldest recordings were deleted").count() >= 2).then_some(())
    });
    assert!(!clip.is_empty() && starts().starts_with(&clip));

    // A path with `recordWhenFull: stop` gets the space that the fallback footage has.
    let fallback = starts().split_off(clip.len());
    change(node.api_address(), "PATCH", "paths/patch/yard", &json!({"record": true}));
    wait::until("a full disk", 120, || node.log().contains("No space left for recordings").then_some(()));
    assert!(starts().starts_with(&clip) && starts().iter().all(|segment| !fallback.contains(segment)));

    // Under `deleteOldest` it is ordinary footage, for which older footage goes.
    let before = starts();
    change(node.api_address(), "PATCH", "paths/patch/yard", &json!({"record": false}));
    change(node.api_address(), "PATCH", "pathdefaults/patch", &json!({"recordWhenFull": "deleteOldest"}));
    cluster.wait("the clip to go", |_| !starts().contains(&clip[0]));
    cluster.wait("new footage", |_| starts().iter().filter(|segment| !before.contains(segment)).count() >= 3);
}
