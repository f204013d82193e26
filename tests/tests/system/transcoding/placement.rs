//! The cluster spreads transcoders over its nodes, and moves them.

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup, Timers};

use super::*;

/// Starts three nodes that transcode every path to `60p`.
fn start_cluster(timers: Timers, keys: &str) -> Cluster {
    let more = format!("{SOFTWARE}transcodeSlots: 4\npathDefaults: {{transcode: [60p], {keys}}}");
    Cluster::timed(timers, &["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols().with(&more)))
}

/// The number of processes on each node.
fn counts(cluster: &Cluster) -> Vec<usize> {
    cluster.nodes.iter().map(|node| if node.is_running() { processes(node.running()).len() } else { 0 }).collect()
}

#[test]
fn six_transcoders_spread_and_leave_a_drained_node() {
    let _limit = Deadline::seconds(180);
    let cluster = start_cluster(Timers::Patient, "");
    let (first, file) = (&cluster.nodes[0], media("testsrc2=size=160x120:rate=10", H264));
    let paths: Vec<String> = (0..6).map(|number| format!("cam{number}")).collect();
    let _publishers: Vec<_> = paths.iter().map(|path| publish(&file, &first.rtsp(path))).collect();
    paths.iter().for_each(|path| cluster.wait_readable(path));
    let mut readers: Vec<_> = paths.iter().map(|path| read(first.rtsp_address(), path, "60p")).collect();
    cluster.wait("two transcoders on each node", |cluster| counts(cluster) == [2, 2, 2]);
    let node_of = |path: &String| transcoder(&first.ask(&format!("/v3/paths/get/{path}")), "60p")["node"].clone();
    assert_eq!(paths.iter().filter(|path| node_of(path) == "c").count(), 2, "any node's API names the node");

    assert_eq!(first.send("POST", "/cluster/nodes/c/drain", &json!({})).status, 200);
    cluster.wait("the drained node to have none", |cluster| counts(cluster) == [3, 3, 0]);
    readers.iter_mut().for_each(catch_up);
}

#[test]
fn pool_node_transcodes_when_the_core_is_full() {
    let _limit = Deadline::seconds(180);
    let keys = format!("{SOFTWARE}transcodeSlots: 1\npathDefaults: {{transcode: [60p]}}");
    let mut cluster = Cluster::with(&[Setup::new("a").with(&keys)]);
    let pool = cluster.add_pool_node(Setup::new("p").with(&keys));
    crate::cluster::pool::start_ready(&mut cluster, pool, &[]);
    let file = media("testsrc2=size=160x120:rate=10", H264);
    let _clients = [("first", [1, 0]), ("second", [1, 1])].map(|(path, expected)| {
        let publisher = publish(&file, &cluster.nodes[0].rtsp(path));
        cluster.wait_readable(path);
        let mut reader = read(cluster.nodes[pool].rtsp_address(), path, "60p");
        frames(&mut reader, 5);
        cluster.wait("a transcoder", |cluster| counts(cluster) == expected);
        (publisher, reader)
    });
}

#[test]
fn reader_stays_when_the_node_of_its_transcoder_dies() {
    let _limit = Deadline::seconds(180);
    let mut cluster = start_cluster(Timers::Real, "transcodeNodes: [b, c]");
    let _publisher = publish(&media(PATTERN, H265), &cluster.nodes[0].rtsp(PATH));
    cluster.wait_readable(PATH);
    let address = cluster.nodes[0].rtsp_address();
    let mut reader = read(address, PATH, "60p");
    let at = cluster.wait_for("a transcoder", |cluster| counts(cluster).iter().position(|count| *count == 1));
    let process = only_process(cluster.nodes[at].running());
    catch_up(&mut reader);

    assert_ne!(at, 0, "`transcodeNodes` excludes it");
    assert_original_is_whole(address, || {
        let mut all = frames(&mut reader, 1);
        cluster.nodes[at].kill();
        all.extend(frames(&mut reader, 100));
        let steps = Vec::from_iter(all.windows(2).map(|pair| (pair[1].micros - pair[0].micros) / 1_000));
        assert!(steps.iter().all(|step| *step > 0), "{steps:?}");
        weft_tests::figures::print_figure(&format!("node killed: a gap of {:?} ms", steps.iter().max()));
    });
    assert!(counts(&cluster)[3 - at] == 1 && !is_transcoding(process));

    drop(reader);
    cluster.wait("the transcoder to stop", |cluster| counts(cluster) == [0, 0, 0]);
    assert_eq!(cluster.nodes[3 - at].log().matches("transcoder started").count(), 1);
}

#[test]
fn transcoder_leaves_a_node_that_is_too_slow() {
    let _limit = Deadline::seconds(180);
    let cluster = start_cluster(Timers::Patient, "");
    let _publisher = publish(&media(PATTERN, H264), &cluster.nodes[0].rtsp(PATH));
    cluster.wait_readable(PATH);
    let mut reader = read(cluster.nodes[0].rtsp_address(), PATH, "60p");
    let at = cluster.wait_for("a transcoder", |cluster| counts(cluster).iter().position(|count| *count == 1));
    let process = only_process(cluster.nodes[at].running());
    wait::until("the transcoder to move", 90, || {
        processes::stall(process);
        cluster.nodes[at].log().contains("does not keep up here").then_some(())
    });
    cluster.wait("one process elsewhere", |cluster| counts(cluster)[at] == 0 && counts(cluster).contains(&1));
    catch_up(&mut reader);
}
