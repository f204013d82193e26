//! The Compose target, set up as `docs/operate/chaos.md` says. It needs the engine of `tests/containers/run`.

use weft_tests::chaos::ChaosTool;
use weft_tests::compose::Project;
use weft_tests::deadline::Deadline;
use weft_tests::sys::Signal;

#[test]
#[ignore = "needs a container engine: tests/containers/run runs it"]
fn container_unpaused_when_tool_is_killed() {
    let _limit = Deadline::seconds(300);
    let (project, tool) = (Project::prepare(), ChaosTool::new(&[("WEFT_CHAOS_USER", "chaos:secret")]));
    project
        .run_with(&["-f", "docker-compose.yml", "-f", "chaos.yml", "up", "--detach"], &[("CHAOS_PASSWORD", "secret")]);
    // Containers may swap addresses when they all restart.
    tool.expect(0, &format!("run power-cut --compose {}", project.name()));

    tool.write_own("method: [{action: node-pause, selector: {nodes: [b]}, duration: 30m}]");
    let running = tool.start(&format!("run own.yml --compose {}", project.name()));
    let wait_for =
        |state| project.wait(state, || (project.container("b").inspect(".State.Status") == state).then_some(()));
    wait_for("paused");
    running.signal(Signal::Kill);
    wait_for("running");
}
