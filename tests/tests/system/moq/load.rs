//! `weft-chaos load` reads over Media over QUIC, and says why when it cannot.

use std::process::Command;

use serde_json::Value;
use weft_tests::deadline::Deadline;
use weft_tests::tools;

use super::MoqPorts;

const USERS: &str = "authInternalUsers:
  - {user: any, permissions: [{action: publish}, {action: api}]}
  - {user: viewer, pass: secret, permissions: [{action: read}]}";

fn load(words: &str) -> Command {
    let mut chaos = Command::new(tools::chaos());
    chaos.args("load --json --quiet --bitrate 20k --gop 1s --late 10s".split(' ')).args(words.split(' '));
    chaos
}

#[test]
fn load_measures_moq_readers() {
    let _limit = Deadline::seconds(120);
    let (server, ports) = MoqPorts::server(USERS, "");
    let url = ports.native("load");
    let pin = format!("--fingerprint {}", ports.fingerprint().trim());

    let publish = format!("--publish {} --read {url}", server.rtsp("load"));
    let mut chaos = load(&format!("{publish} {pin} --user viewer:secret --readers 3 --warmup 1s --duration 3s"));
    let report: Value = serde_json::from_str(&tools::run(&mut chaos)).unwrap();
    let loss = &report["loss"];
    assert!(loss["units"].as_u64() > Some(0) && loss["audio_frames"].as_u64() > Some(0), "{report}");
    assert!(["units_lost", "audio_lost", "corrupt"].iter().all(|count| loss[count] == 0), "{report}");
    assert!(report["times_ms"]["latency"]["p50"].as_f64() > Some(0.0), "{report}");

    for (words, cause) in [
        (format!("--publishers 0 --readers 1 --read {url} {pin}"), "closed by the server: unauthorized"),
        (format!("--publishers 0 --readers 1 --read {url} --fingerprint {:064}", 0), "a different fingerprint"),
        (format!("--publish {url}"), "only reads over MoQ"),
    ] {
        let refused = load(&words).output().unwrap();
        let message = String::from_utf8_lossy(&refused.stderr);
        assert!(refused.status.code() == Some(3) && message.contains(cause), "{message}");
    }
}
