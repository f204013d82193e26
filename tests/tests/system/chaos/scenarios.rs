//! `weft-chaos load --scenario` compares two servers, and `mergeWrite` loses nothing.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use serde_json::Value;
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::tools;

fn load(words: &str) -> Command {
    let mut chaos = Command::new(tools::chaos());
    chaos.args("load --json --quiet --bitrate 20k --gop 400ms --join-rate 500/s --late 10s".split(' '));
    chaos.args(words.split(' '));
    chaos
}

#[test]
fn scenario_prints_ratios() {
    let _limit = Deadline::seconds(120);
    let mut chaos = load("--scenario fan-out --rounds 1 --fps 5 --no-audio --warmup 200ms --duration 1s");
    let comparison: Value =
        serde_json::from_str(&tools::run(chaos.arg("--weft").arg(tools::weft()).arg("--against").arg(tools::weft())))
            .unwrap();
    let memory = &comparison["rows"][1];
    assert_eq!(
        (&memory["case"], &memory["measure"]),
        (&"one stream, 500 readers".into(), &"resident memory, MB".into())
    );
    let [weft, other, ratio] = ["weft", "other", "ratio"].map(|key| memory[key].as_f64().unwrap());
    assert!(weft > 1.0 && (weft / other - ratio).abs() < 1e-9, "{comparison}");

    for (program, cause) in [("no-such-server", "No such file"), ("false", "does not listen")] {
        let refused = load("--scenario cameras --weft").arg(program).output().unwrap();
        let message = String::from_utf8_lossy(&refused.stderr);
        assert!(refused.status.code() == Some(2) && message.contains(cause), "{message}");
    }
}

#[test]
fn whole_table_covers_every_protocol_and_prints_rows_early() {
    let _limit = Deadline::seconds(400);
    let mut chaos = Command::new(tools::chaos());
    chaos.args("load --json --bitrate 20k --gop 400ms --join-rate 500/s --late 10s --fps 5".split(' '));
    chaos.args("--scenario all --rounds 1 --warmup 200ms --duration 1s".split(' '));
    // Under another name, it relays as MediaMTX does.
    let folder = tempfile::tempdir().unwrap();
    let other = folder.path().join("other");
    std::os::unix::fs::symlink(tools::weft(), &other).unwrap();
    let output = chaos.arg("--weft").arg(tools::weft()).arg("--against").arg(other).output().unwrap();
    let (comparison, progress) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{comparison}\n{progress}");

    let comparison: Value = serde_json::from_str(&comparison).unwrap();
    let rows = comparison["rows"].as_array().unwrap();
    let count = |measure: &str| rows.iter().filter(|row| row["measure"] == measure).count();
    // Recorded cameras have no readers.
    assert_eq!((count("CPU, % of a core"), count("first frame p50, ms")), (10, 9), "{comparison}");
    assert_eq!(rows.iter().filter(|row| row["bare"].as_f64() > Some(0.0)).count(), 7, "{comparison}");
    assert!(rows.iter().all(|row| row["other"].is_null() == (row["case"] == "100 MoQ readers")), "{comparison}");
    let position = |text| progress.find(text).unwrap();
    assert!(position("resident memory") < position("100 RTSP/UDP readers"), "{progress}");
}

#[test]
fn capacity_reports_every_protocol_and_a_failing_server() {
    let _limit = Deadline::seconds(200);
    let mut chaos = load("--scenario capacity --viewers-max 5 --max-latency 10s --warmup 1s --duration 1s");
    let report = tools::run(chaos.args(["--against", "false", "--weft"]).arg(tools::weft()));
    let report: Value = serde_json::from_str(&report).unwrap();
    let rows = report["rows"].as_array().unwrap();
    let (of_weft, of_other): (Vec<_>, Vec<_>) = rows.iter().partition(|row| row["server"] == "Weft");
    // Only Weft gets the case of MoQ.
    assert_eq!((of_weft.len(), of_other.len()), (6, 5), "{report}");
    for weft in of_weft {
        assert!(weft["viewers"] == 5 && weft["limit"] == "viewers_max", "{weft}");
        assert!(weft["steps"][0]["latency_p99_ms"].as_f64() > Some(0.0), "{weft}");
    }
    for other in of_other {
        assert!(other["limit"] == "error" && other["error"].as_str().unwrap().contains("does not listen"), "{other}");
    }
}

#[test]
fn capacity_of_a_running_server_ends_at_its_refusals() {
    let _limit = Deadline::seconds(120);
    // Two workers can each give away the last place in the same instant.
    let server = Server::with("capacityReaders: 3\nworkers: 1");
    let url = server.rtmp("live/load");
    let words = "--scenario capacity --viewers-max 9 --max-latency 10s --warmup 1s --duration 1s";
    let report: Value =
        serde_json::from_str(&tools::run(load(words).args(["--publish", &url, "--read", &url]))).unwrap();
    let row = &report["rows"][0];
    assert!(row["viewers"] == 3 && row["limit"] == "refusal", "{report}");
}

#[test]
fn scenario_turns_off_the_moq_listener_of_mediamtx() {
    let _limit = Deadline::seconds(60);
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("server");
    fs::write(&program, "#!/bin/sh\necho moq=$MTX_MOQ\n").unwrap();
    fs::set_permissions(&program, Permissions::from_mode(0o700)).unwrap();
    let refused = load("--scenario cameras --weft").arg(program).output().unwrap();
    let message = String::from_utf8_lossy(&refused.stderr);
    assert!(message.contains("moq=no"), "{message}");
}

#[test]
fn merged_writes_delay_and_lose_nothing() {
    let _limit = Deadline::seconds(120);
    let server = Server::with("mergeWrite: 200ms\n");
    let (rtsp, rtmp) = (server.rtsp("live/load"), server.rtmp("live/load"));
    let mut chaos =
        load(&format!("--publish {rtsp} --read {rtsp} --read {rtmp} --readers 4 --warmup 2s --duration 2s"));
    let report: Value = serde_json::from_str(&tools::run(&mut chaos)).unwrap();
    // A busy machine can only add to this.
    assert!(report["times_ms"]["latency"]["p50"].as_f64() > Some(50.0), "{report}");
    assert!(report["loss"]["units"].as_u64() > Some(0) && report["loss"]["units_lost"] == 0, "{report}");
}

/// With this many publishers, those without a reader are read in batches. Half of the readers join after that began.
#[test]
fn readers_join_publishers_that_are_read_in_batches() {
    let _limit = Deadline::seconds(120);
    let server = Server::with("hls: no\n");
    for url in [server.rtsp("live/rtsp"), server.rtmp("live/rtmp")] {
        let mut chaos = Command::new(tools::chaos());
        chaos.args("load --json --quiet --bitrate 200k --gop 400ms --late 10s --warmup 200ms --duration 1s".split(' '));
        chaos.args("--publishers 20 --readers 20 --join-rate 5/s --publish".split(' ')).arg(url);
        let report: Value = serde_json::from_str(&tools::run(&mut chaos)).unwrap();
        assert!(report["loss"]["units"].as_u64() > Some(0) && report["loss"]["units_lost"] == 0, "{report}");
    }
}

/// These streams need twice the node's budget for history, so half of them keep only their newest group.
#[test]
fn readers_join_streams_with_shortened_history() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let url = server.rtsp("live/load");
    for read in [url.clone(), server.hls("live/load")] {
        let mut chaos = Command::new(tools::chaos());
        chaos.args(
            "load --json --quiet --bitrate 12M --gop 1s --fps 10 --late 10s --warmup 1s --duration 2s".split(' '),
        );
        chaos.args("--publishers 6 --readers 6 --join-rate 1/s".split(' ')).args(["--publish", &url, "--read", &read]);
        let report: Value = serde_json::from_str(&tools::run(&mut chaos)).unwrap();
        assert!(report["loss"]["units"].as_u64() > Some(0) && report["loss"]["units_lost"] == 0, "{report}");
    }
}
