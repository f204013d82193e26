//! A client that openapi-python-client generates from `/openapi.json` posts, finds and fetches events.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::{http, rust_files, tools};

use super::{Drone, setup};
use crate::recording::playback_address;

/// The numbers that the frames of a [`Drone`] show.
fn shown_numbers(file: &Path) -> Vec<u64> {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(["-nostdin", "-v", "error", "-i"]).arg(file);
    ffmpeg.args("-fps_mode passthrough -vf scale=8:1:flags=area -pix_fmt gray -f rawvideo -".split(' '));
    let number = |bars: &[u8]| bars.iter().rev().fold(0, |number, bar| number * 2 + u64::from(*bar > 128));
    ffmpeg.output().unwrap().stdout.chunks(8).map(number).collect()
}

fn generate(folder: &Path, document: &Value) {
    fs::write(folder.join("openapi.json"), document.to_string()).unwrap();
    let bytes = "application/octet-stream";
    let overrides = format!("{{image/jpeg: {bytes}, video/mp4: {bytes}, text/event-stream: {bytes}}}");
    fs::write(folder.join("generator.yml"), format!("post_hooks: []\ncontent_type_overrides: {overrides}\n")).unwrap();
    let mut python = Command::new(tools::python());
    python.args(["-m", "openapi_python_client", "generate", "--path=openapi.json", "--config=generator.yml"]);
    // It warns of each route or type that it leaves out.
    tools::run(python.args(["--meta=none", "--output-path=weft_client", "--fail-on-warning"]).current_dir(folder));
}

#[test]
fn long_events_survive_the_loss_of_a_node() {
    let _limit = Deadline::seconds(300);
    let folder = tempfile::tempdir().unwrap();
    let (playback, playback_keys) = playback_address();
    let drone = Drone::start();
    let keys = format!("{}, record: yes", drone.keys());
    let mut cluster =
        Cluster::with_real_timers(&[setup("a", &keys), setup("b", &keys).with(&playback_keys), setup("c", &keys)]);
    generate(folder.path(), &cluster.nodes[1].ask("/openapi.json"));
    // The dates of the drone's first seconds are still being corrected.
    cluster.wait("eight seconds", |_| {
        http::get(playback, "/data?path=cam").is_ok_and(|it| it.json().as_array().is_some_and(|all| all.len() > 80))
    });
    let detector = |cluster: &Cluster, node: usize, step: &str| {
        let mut python = Command::new(tools::python());
        python.arg(rust_files::root().join("tests/kit/clients/event_client.py")).current_dir(folder.path());
        let node = &cluster.nodes[node];
        python.args([node.api_address(), playback, node.hls_address()].map(|address| format!("http://{address}")));
        tools::run(python.arg(step).env("PYTHONPATH", folder.path()).env("no_proxy", "*"))
    };

    let first = detector(&cluster, 2, "53");
    cluster.nodes[2].kill();
    cluster.wait("the node to be down", |cluster| cluster.sees(1, 2, "down"));
    let second = detector(&cluster, 1, "67");
    let numbers = [second, first].map(|number| number.trim().parse::<u64>().unwrap());
    assert_eq!(detector(&cluster, 1, "fetch"), format!("{}\n{}\n", numbers[0], numbers[1]));
    for number in numbers {
        assert_eq!(shown_numbers(&folder.path().join(format!("{number}.jpg"))), [number]);
        let clip = shown_numbers(&folder.path().join(format!("{number}.mp4")));
        assert_eq!(clip.get(5), Some(&number), "half a second into {clip:?}");
    }

    cluster.nodes[2].start();
    cluster.wait("the node to fetch what it has missed", |cluster| {
        let cameras = fs::read_dir(cluster.nodes[2].data().join("events/store")).unwrap().flatten();
        let files = cameras.flat_map(|camera| fs::read_dir(camera.path()).unwrap().flatten());
        files
            .filter_map(|file| fs::read_to_string(file.path()).ok())
            .map(|it| it.matches("person").count())
            .sum::<usize>()
            == 2
    });
}
