//! The start rule and the skip rule, seen by players over RTMP with ten seconds between keyframes.

use std::time::Duration;

use weft_tests::deadline::Deadline;
use weft_tests::ffmpeg;
use weft_tests::figures::least_of_three;
use weft_tests::live::{join, read_on, read_without_holes};
use weft_tests::rtmp::Player;
use weft_tests::server::Server;

/// Four round trips of RTMP, and this client's own delayed acknowledgements.
const FIRST_MAX: Duration = Duration::from_millis(150);

const BEHIND_MAX: Duration = Duration::from_millis(300);

#[test]
fn the_first_frame_comes_at_once_and_stands_near_the_live_edge() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let _publisher = ffmpeg::publish_rtmp(&server, "live/slow", 10);
    server.wait_ready("live/slow");
    // Somewhere in the middle of a group, some of which a player must be given.
    let mut watcher = Player::start(server.rtmp_address(), "live/slow");
    (0..75).for_each(|_| drop(watcher.video(5)));
    let joined = join(|| Player::start(server.rtmp_address(), "live/slow"));
    assert!(joined.waited < FIRST_MAX && joined.behind < BEHIND_MAX, "{joined:?}");
}

#[test]
fn who_stops_reading_harms_nobody_and_goes_on_live() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let _publisher = ffmpeg::publish_rtmp(&server, "live/cam", 2);
    server.wait_ready("live/cam");
    let mut stopped = Player::start_with(server.rtmp_address(), "live/cam", Some(8 << 10));
    stopped.video(5);
    let behind = least_of_three(BEHIND_MAX, || {
        // One reader takes nothing and the other everything.
        read_without_holes(&mut Player::start(server.rtmp_address(), "live/cam"));
        read_on(&mut stopped)
    });
    assert!(behind < BEHIND_MAX, "{behind:?} behind live");
}
