//! Runs the nodes of `deploy/compose`: start the cluster, kill a node mid-stream, add a fourth node, shut down.
//!
//! This test needs a container engine, so `tests/containers/run` runs it.

use std::time::{Duration, Instant};

use weft_tests::assert_timing;
use weft_tests::clients::{Capture, Client, Transport};
use weft_tests::compose::{Container, Project};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, FRAME_RATE, Media, Video};
use weft_tests::process::Process;

const MEDIA: Media = Media::new(Video::H264, Audio::Aac);

/// Time from the end of `up` until all three nodes are ready. It excludes container startup, which depends on the
/// engine: `up` took 76 s on an overloaded machine.
const READY_WITHIN: Duration = Duration::from_secs(10);

#[test]
#[ignore = "needs a container engine: tests/containers/run runs it"]
#[expect(clippy::print_stdout, reason = "prints measurements")]
fn stream_survives_owner_container_kill() {
    let _limit = Deadline::seconds(480);
    // Generate the media before timing starts.
    MEDIA.nut();
    let project = Project::prepare();
    let [a, b, c] = ["a", "b", "c"].map(|service| project.container(service));
    println!("three containers are ready after {:.1} s", start(&project, [a, b, c]).as_secs_f64());
    assert_confined(a);

    let publisher = publish(&project, a);
    let reader = Client::Ffmpeg.capture(&b, Transport::Tcp, "cam", MEDIA);
    let viewer = Client::Ffmpeg.capture_hls(&c, "cam");
    watch(&project, &[&reader, &viewer]);

    let (old_address, killed) = (a.address(), Instant::now());
    project.run(&["kill", "a"]);
    drop(publisher);
    let _publisher = publish(&project, c);
    watch(&project, &[&reader, &viewer]);
    println!("the reader received another second of video {:.1} s after the kill", killed.elapsed().as_secs_f64());

    // Start the new node first, so that it can take the killed node's address.
    let token = b.weft(&["cluster", "token"]).stdout;
    let token = String::from_utf8_lossy(&token).trim().to_owned();
    project.run_with(&["--profile", "more", "up", "--detach", "d"], &[("WEFT_JOIN", &token)]);
    let d = project.container("d");
    wait_up(&project, &[b, c, d], &["b", "c", "d"]);
    let started = Instant::now();
    project.run(&["start", "a"]);
    wait_up(&project, &[a, b, c, d], &["a", "b", "c", "d"]);
    let (new_address, took) = (a.address(), started.elapsed().as_secs_f64());
    assert_ne!(new_address, old_address, "the node should restart at a different address");
    println!("the killed node is up again after {took:.1} s, at {new_address} instead of {old_address}");

    for node in [a, d] {
        watch(&project, &[&Client::Ffmpeg.capture(&node, Transport::Tcp, "cam", MEDIA)]);
        watch(&project, &[&Client::Ffmpeg.capture_hls(&node, "cam")]);
    }
    watch(&project, &[&reader, &viewer]);

    project.run(&["--profile", "more", "stop"]);
    for node in [a, b, c, d] {
        assert_eq!(node.inspect(".State.ExitCode"), "0", "{} was killed\n{}", node.service, project.logs());
    }
    assert_eq!(project.remove(), "", "resources were left behind");
}

/// Starts the three nodes and returns the time until all are ready.
fn start(project: &Project, nodes: [Container<'_>; 3]) -> Duration {
    let begun = Instant::now();
    project.run(&["up", "--detach"]);
    let started = Instant::now();
    let mut apis = nodes.map(|node| (node, node.port(9997))).to_vec();
    project.wait("three nodes to be ready", || {
        apis.retain(|(node, api)| !node.is_ready(*api));
        apis.is_empty().then_some(())
    });
    let took = begun.elapsed();
    let since = started.elapsed();
    assert_timing!(since < READY_WITHIN, "{since:?}\n{}", project.logs());
    // The health status shown by `docker-compose ps` must agree.
    for node in nodes {
        project.wait("a healthy container", || (node.inspect(".State.Health.Status") == "healthy").then_some(()));
    }
    took
}

/// Asserts that the container runs unprivileged, without capabilities, on a read-only root file system.
fn assert_confined(node: Container<'_>) {
    assert_eq!(node.inspect(".Config.User"), "10554:10554");
    assert_eq!(node.inspect(".HostConfig.ReadonlyRootfs"), "true");
    assert_eq!(node.inspect(".HostConfig.CapDrop"), "[ALL]");
    assert_eq!(node.inspect(".HostConfig.SecurityOpt"), "[no-new-privileges:true]");
}

/// Publishes to a node, retrying like an encoder until it is accepted.
fn publish(project: &Project, node: Container<'_>) -> Process {
    let start = || Client::Ffmpeg.publish_looping(&node, Transport::Tcp, "cam", MEDIA);
    let mut publisher = start();
    project.wait(&format!("a publisher at {}", node.service), || {
        if publisher.ended().is_some() {
            publisher = start();
        }
        let paths = String::from_utf8_lossy(&node.weft(&["paths"]).stdout).into_owned();
        let mut lines = paths.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        lines.any(|line| line.starts_with(&["cam", node.service, "online"])).then_some(())
    });
    publisher
}

/// Waits until each capture has received another second of video. All must still be running.
fn watch(project: &Project, captures: &[&Capture]) {
    let frames = |capture: &Capture| capture.recording().video.len();
    let before: Vec<usize> = captures.iter().map(|capture| frames(capture)).collect();
    project.wait("video frames", || {
        let mut both = captures.iter().zip(&before);
        both.all(|(capture, before)| frames(capture) >= before + FRAME_RATE as usize).then_some(())
    });
}

/// Waits until each of `nodes` reports exactly `names` as up.
fn wait_up(project: &Project, nodes: &[Container<'_>], names: &[&str]) {
    project.wait(&format!("{names:?} to be up"), || nodes.iter().all(|node| node.nodes_up() == names).then_some(()));
}
