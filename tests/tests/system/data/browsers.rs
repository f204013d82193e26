//! Players pair messages with their frames. The steps are in `tests/browser/data.mjs`.

use weft_tests::browser::{finish_script, script};
use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::tools;

use super::{Drone, setup};
use crate::recording::playback_address;

#[test]
fn messages_meet_their_frames_in_browser() {
    let _limit = Deadline::seconds(240);
    let drone = Drone::start();
    let keys = format!("{}, record: yes", drone.keys());
    let (playback, playback_keys) = playback_address();
    let cluster = Cluster::with(&[setup("a", &keys), setup("b", &keys).with(&playback_keys)]);
    cluster.wait_readable("cam");
    let mut command = script("data.mjs");
    let addresses = [cluster.nodes[1].hls_address(), playback, cluster.nodes[1].api_address()];
    command.args(addresses.map(|address| format!("http://{address}")));
    command.arg(tools::target().join("screenshots"));
    finish_script(command, 220);
}
