//! Random administration, and the sequences in which it has found faults.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use weft_tests::chaos::ChaosTool;
use weft_tests::deadline::Deadline;
use weft_tests::tools;

fn replay(steps: &str) {
    replay_with(steps, "");
}

fn replay_with(steps: &str, options: &str) {
    let _limit = Deadline::seconds(240);
    let tool = ChaosTool::new(&[]);
    fs::write(tool.file("steps"), steps).unwrap();
    assert!(!tool.expect(0, &format!("drill steps --reduce-for 0s{options}")).contains("left out"));
}

fn run_seed(seed: u32, steps: usize) {
    let _limit = Deadline::seconds(580);
    let tool = ChaosTool::new(&[]);
    tool.expect(0, &format!("drill --seed {seed} --steps {steps} --reduce-for 0s"));
    let journal = tool.journal(&format!("drill-{seed}"));
    assert_eq!(journal["experiment"]["turns"].as_array().unwrap().len(), steps);
}

#[test]
fn short_drill_passes() {
    run_seed(4, 25);
}

#[test]
fn long_drill_passes() {
    run_seed(1, 80);
}

#[test]
fn long_drill_upgrades_from_the_last_release() {
    replay_with(
        r#"{"step": "grow", "node": "b", "used": false}
           {"step": "grow", "node": "c", "used": false}
           {"step": "add-edge"}
           {"step": "add-camera", "path": "shop/till", "camera": 2, "storage": "cloud"}
           {"step": "upgrade", "node": "b"}
           {"step": "kill-leader"}
           {"step": "copies", "path": "lobby", "copies": 2}
           {"step": "upgrade", "node": "a"}
           {"step": "kill-leader"}
           {"step": "drain", "node": "c"}
           {"step": "upgrade", "node": "c"}
           {"step": "export", "path": "shop/till"}
           {"step": "upgrade", "node": "shop"}
           {"step": "kill-leader"}
           {"step": "export", "path": "lobby"}"#,
        &format!(" --upgrade-from {}", tools::last_release().display()),
    );
}

#[test]
fn long_full_disk_drill_passes() {
    let _limit = Deadline::seconds(580);
    let tool = ChaosTool::new(&[]);
    tool.expect(
        0,
        &format!("drill --full-disk --seed 1 --steps 20 --reduce-for 0s --weft {}", tools::weft().display()),
    );
    assert_eq!(tool.journal("drill-full-disk-1")["experiment"]["turns"].as_array().unwrap().len(), 20);
}

#[test]
fn long_full_disk_outlives_rename_and_typo() {
    let _limit = Deadline::seconds(240);
    let tool = ChaosTool::new(&[]);
    let steps = r#"{"step": "rename-camera", "path": "door", "to": "gate"}
                   {"step": "record-path", "path": "yard", "layout": 1}
                   {"step": "when-full", "policy": "deleteOldest"}
                   {"step": "protect"}
                   {"step": "pause-disk"}
                   {"step": "rename-camera", "path": "gate", "to": "shop/till"}
                   {"step": "storage", "path": "yard", "storage": "nsa", "undo": true}
                   {"step": "forget", "storage": "nsa"}"#;
    fs::write(tool.file("steps"), steps).unwrap();
    tool.expect(0, &format!("drill steps --full-disk --reduce-for 0s --weft {}", tools::weft().display()));
}

#[test]
fn long_pool_outlives_its_core_nodes() {
    replay(
        r#"{"step": "scale-pool", "nodes": 2, "kill": false}
           {"step": "add-edge"}
           {"step": "add-camera", "path": "shop/till", "camera": 2, "storage": "cloud"}
           {"step": "grow", "node": "b", "used": false}
           {"step": "remove-node", "node": "a"}
           {"step": "kill-leader"}
           {"step": "scale-pool", "nodes": 1, "kill": true}
           {"step": "remove-node", "node": "shop"}
           {"step": "restore"}
           {"step": "scale-pool", "nodes": 0, "kill": false}"#,
    );
}

#[test]
fn long_cameras_leave_nodes_that_half_work() {
    replay(
        r#"{"step": "bootstrap", "used": false}
           {"step": "add-camera", "path": "yard", "camera": 2, "storage": null}
           {"step": "wait", "during": {"fault": "unwritable-recordings", "node": "a"}}
           {"step": "wait", "during": {"fault": "closed-relay-port", "node": "b"}}
           {"step": "copies", "path": "yard", "copies": 2, "during": {"fault": "stalling-node", "node": "c"}}"#,
    );
}

#[test]
fn gap_soon_after_a_restart_is_listed() {
    replay(
        r#"{"step":"bootstrap","used":false}
{"step":"wait","during":{"fault":"no-space-to-record"}}"#,
    );
}

#[test]
fn round_trip_and_undo_change_nothing() {
    replay(
        r#"{"step": "round-trip"}
           {"step": "undo", "path": "lobby"}"#,
    );
}

#[test]
fn long_events_outlive_their_name_and_node() {
    replay(
        r#"{"step": "label", "path": "lobby"}
           {"step": "rename-camera", "path": "lobby", "to": "yard"}
           {"step": "add-camera", "path": "lobby", "camera": 2, "storage": null}
           {"step": "grow", "node": "b", "used": false}
           {"step": "label", "path": "lobby"}
           {"step": "label", "path": "shop/door"}
           {"step": "remove-node", "node": "a"}"#,
    );
}

#[test]
fn long_replays_follow_renames_and_retention() {
    replay(
        r#"{"step": "grow", "node": "b", "used": false}
           {"step": "protect", "path": "lobby"}
           {"step": "retention", "path": "lobby", "short": true}
           {"step": "scale-pool", "nodes": 1, "kill": false}
           {"step": "rename-camera", "path": "lobby", "to": "yard"}
           {"step": "replay", "node": "b", "user": "guard", "path": "lobby", "from": 3600, "to": 0}
           {"step": "add-camera", "path": "lobby", "camera": 2, "storage": null}
           {"step": "replay", "node": "a", "user": "guard", "path": "lobby", "from": 3600, "to": 0}
           {"step": "add-edge"}
           {"step": "replay", "node": "shop", "user": "owner", "path": "shop/door", "from": 3600, "to": 0}
           {"step": "drain", "node": "a"}
           {"step": "replay", "node": "pool1", "user": "guard", "path": "yard", "from": 3600, "to": 0}
           {"step": "replay", "node": "b", "user": "guard", "path": "shop/door", "from": 15, "to": 5}
           {"step": "delete-camera", "path": "shop/door"}
           {"step": "replay", "node": "a", "user": "owner", "path": "shop/door", "from": 3600, "to": 0}"#,
    );
}

#[test]
fn ca_key_outlives_the_only_voter() {
    replay(
        r#"{"step": "grow", "node": "b", "used": false}
           {"step": "remove-node", "node": "a"}
           {"step": "grow", "node": "c", "used": false}"#,
    );
}

#[test]
fn storages_outlive_a_restore() {
    replay(
        r#"{"step": "storage", "path": "lobby", "storage": "cloud"}
           {"step": "delete-camera", "path": "shop/door"}
           {"step": "wait", "during": {"fault": "camera-outage", "path": "lobby"}}
           {"step": "wait", "during": {"fault": "camera-outage", "path": "lobby"}}
           {"step": "restore"}
           {"step": "add-edge"}
           {"step": "add-camera", "path": "shop/till", "camera": 2, "storage": "cloud"}"#,
    );
}

#[test]
fn rollback_ends_only_newer_links() {
    replay(
        r#"{"step": "add-link", "link": 1, "user": "owner", "right": "playback", "path": "shop/door"}
           {"step": "wait", "during": {"fault": "no-space-to-record"}}
           {"step": "replace-camera", "path": "shop/door", "camera": 2}
           {"step": "add-link", "link": 2, "user": "owner", "right": "playback", "path": "shop/door"}
           {"step": "roll-back", "changes": 1}"#,
    );
}

#[test]
fn idle_storage_is_watched() {
    replay(
        r#"{"step": "disable-camera", "path": "shop/door", "disabled": true}
           {"step": "grow", "node": "b", "used": false}
           {"step": "remove-node", "node": "a"}
           {"step": "wait", "during": {"fault": "absent-storage"}}"#,
    );
}

#[test]
fn failure_is_reduced_and_saved() {
    let _limit = Deadline::seconds(240);
    let tool = ChaosTool::new(&[]);
    let liar = format!("#!/bin/sh\n[ \"$2\" = import ] || exec '{}' \"$@\"\n", tools::weft().display());
    fs::write(tool.file("liar"), liar).unwrap();
    fs::set_permissions(tool.file("liar"), fs::Permissions::from_mode(0o755)).unwrap();
    let import = r#"{"step":"import","path":"yard","camera":2}"#;
    fs::write(tool.file("steps"), format!("\u{feff}{{\"step\": \"export\", \"path\": \"lobby\"}}\r\n{import}"))
        .unwrap();
    let output = tool.expect(1, "drill steps --weft liar --patience 15s");
    assert!(output.contains("liar config import") && output.contains(r#""Exit codes are true": 1"#), "{output}");
    assert_eq!(tool.result("drill-replay.steps").trim(), import);
    assert!(output.contains("liar' --patience 15s"), "{output}");
}

#[test]
fn mistakes_are_refused_before_the_start() {
    let tool = ChaosTool::new(&[]);
    for (step, words) in [
        (r#"{"step": "dance"}"#, "unknown variant `dance`"),
        (r#"{"step": "restore", "durin": {}}"#, "unknown key"),
        (r#"{"step": "export", "path": "loby"}"#, "step 1 is not possible"),
    ] {
        fs::write(tool.file("steps"), step).unwrap();
        assert!(tool.expect(2, "drill steps").contains(words));
    }
    assert!(tool.expect(2, "drill --upgrade-from /bin/false").contains("check --upgrade-from"));
}
