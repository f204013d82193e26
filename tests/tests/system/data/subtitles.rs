//! Other players show captions, from the WebVTT rendition. The steps are in `tests/browser/subtitles.mjs`.

use weft_tests::browser::{finish_script, screenshot, script};
use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;

use super::{Drone, RECORD, setup};
use crate::recording::playback_address;

#[test]
fn long_browser_players_show_captions_at_their_frames() {
    let _limit = Deadline::seconds(150);
    let drone = Drone::start();
    let (playback, playback_keys) = playback_address();
    let keys = format!("{}, {RECORD}", drone.keys());
    let cluster = Cluster::with(&[setup("a", &keys), setup("b", &keys).with(&playback_keys)]);
    cluster.wait_readable("cam");
    let mut command = script("subtitles.mjs");
    command.arg(format!("http://{}", cluster.nodes[1].hls_address())).arg(format!("http://{playback}"));
    command.arg(screenshot("subtitles"));
    finish_script(command, 120);
}
