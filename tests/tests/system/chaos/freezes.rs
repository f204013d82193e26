//! A run reports frozen readers, whether or not its probes judge them.

use weft_tests::chaos::ChaosTool;
use weft_tests::deadline::Deadline;

const STALL: &str = "method: [{action: publisher-stall, duration: 3s}]";

#[test]
fn unjudged_freeze_is_printed() {
    let _limit = Deadline::seconds(120);
    let tool = ChaosTool::new(&[]);
    tool.write_own(&format!("{STALL}\nverdict: {{probes: [{{probe: readers-stalled, readers: all, tolerance: 0}}]}}"));
    let output = tool.expect(0, "run own.yml");

    let figures = &tool.journal("own")["weft"]["readers"]["protocols"][0];
    let freeze_ms = figures["gap_max_ms"].as_f64().expect("the longest freeze");
    assert!(freeze_ms > 2000.0 && figures["frames_lost"].as_u64() > Some(50), "{figures}");
    assert!(output.contains(&format!("longest freeze {freeze_ms:.0} ms")), "{output}");
    assert_eq!(output.matches("not judged for freezes: cam on ").count(), 3, "{output}");
    assert_eq!(output.lines().last(), Some("own passed, but judged no reader for freezes"));
}

#[test]
fn slow_recovery_fails_the_run() {
    let _limit = Deadline::seconds(120);
    let tool = ChaosTool::new(&[]);
    // No process starts and serves a frame within 5 ms, so the reader on the killed node is too slow.
    tool.write_own(
        "method: [{action: node-kill, selector: {nodes: [c]}, duration: 500ms}]
verdict: {probes: [{probe: recovery-time, tolerance: [0, 5]}, {probe: recovery-time, tolerance: [5, 60000]}]}",
    );
    let output = tool.expect(1, "run own.yml");

    let probes = &tool.journal("own")["weft"]["probes"];
    assert!(probes[0]["readers"].as_array().is_some_and(|slow| slow.contains(&"RTSP on c".into())), "{probes}");
    assert_eq!(probes[1]["tolerance_met"], true, "{probes}");
    assert!(!output.contains("not judged"), "{output}");
}
