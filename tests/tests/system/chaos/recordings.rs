//! Recordings survive a killed recorder and a full disk, and the probes notice when they do not.

use weft_tests::chaos::ChaosTool;
use weft_tests::deadline::Deadline;

#[test]
fn recordings_survive_kill_and_full_disk() {
    let _limit = Deadline::seconds(120);
    let tool = ChaosTool::new(&[]);
    tool.expect(0, "suite --label rule=recording --runs 1 --jobs 3");
    assert_eq!(tool.result("table.md").matches("| 1/1 |").count(), 3);

    // Without a copy, all frames before the kill are gone: at least a second of them.
    let probe = &tool.journal("recorder-kill-without-copy/0")["weft"]["probes"][0];
    assert!(probe["output"].as_f64().is_some_and(|lost| lost >= 20.0), "{probe}");
}
