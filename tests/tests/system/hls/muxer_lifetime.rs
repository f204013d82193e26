//! A muxer runs for as long as the current configuration says.

use weft_tests::clients::{Client, Transport};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;
use weft_tests::wait;

#[test]
fn running_muxer_follows_a_change() {
    let _limit = Deadline::seconds(90);
    let node = Server::with("hlsAlwaysRemux: yes");
    let wait_muxers = |count: u64| {
        let has_count = || node.api("/v3/hlsmuxers/list").json()["itemCount"] == count;
        wait::until(format!("{count} muxers"), 30, || has_count().then_some(()));
    };
    let _publisher =
        Client::Ffmpeg.publish_looping(&node, Transport::Rtmp, "live/cam", Media::new(Video::H264, Audio::Aac));
    wait_muxers(1);
    node.rewrite(&node.ports().configuration("hlsMuxerCloseAfter: 1s"));
    wait_muxers(0);
    assert!(node.is_alive("live/cam"));
}
