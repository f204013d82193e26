//! In a cluster, a source that listens moves to the node that its sender reaches.

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::namespace;
use weft_tests::network::Network;
use weft_tests::process::Process;
use weft_tests::srt::ffmpeg;
use weft_tests::untidy::{MainAudio, UntidyFeed};

#[test]
fn source_follows_its_sender() {
    namespace::alone(|| {
        let (_limit, network) = (Deadline::seconds(150), Network::of(3));
        let sources = [
            ("any", "udp://:5000"),
            ("group", "udp://238.0.0.1:5001?interface=lo"),
            ("srt", "srt://:5002?mode=listener"),
        ];
        let setup = |number| {
            let setup = Setup::new(["a", "b", "c"][number]).on(network.machine(number));
            sources.iter().fold(setup, |setup, (path, url)| setup.with_path(path, &format!("source: '{url}'")))
        };
        let cluster = Cluster::with(&[0, 1, 2].map(setup));
        // Each sender reaches only one node, which does not own its path.
        let [any, group, srt] = sources.map(|(path, _)| (cluster.wait_owned(path) + 1) % 3);
        let send =
            |node, to: &str| network.machine(node).inside(|| UntidyFeed::start(to.parse().unwrap(), MainAudio::Steady));
        let _feeds = [send(any, "127.0.0.1:5000"), send(group, "238.0.0.1:5001")];
        let call = "-re -f lavfi -i sine -c:a aac -f mpegts srt://127.0.0.1:5002?connect_timeout=60000";
        let _caller = network.machine(srt).inside(|| Process::start("ffmpeg calling", ffmpeg(call)));
        for ((path, _), node) in sources.into_iter().zip([any, group, srt]) {
            let is_ready =
                || cluster.nodes[node].get(&format!("/v3/paths/get/{path}")).is_some_and(|it| it["ready"] == true);
            cluster.wait(path, |cluster| cluster.owner_of(path) == Some(node) && is_ready());
        }
    });
}
