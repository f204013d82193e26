//! SRT with clients built on libsrt.

mod access;
pub(crate) mod codecs;
mod failover;
mod links;
mod sources;

use serde_json::Value;
use weft_tests::clients::contents;
use weft_tests::compare::{Tolerance, compare};
use weft_tests::media::{Audio, Media, Video};
use weft_tests::recording::Recording;
use weft_tests::server::Server;
use weft_tests::wait;

const H264_AAC: Media = Media::new(Video::H264Reordered, Audio::Aac);

/// Seconds that a reader records. The comparison starts at the second keyframe.
const RECORDED_SECONDS: u32 = 3;

/// RTMP and Matroska round to milliseconds.
const TOLERANCE: Tolerance = Tolerance { track: 1_500, offset: 1_500 };

/// Asserts that a reader got the frames and timestamps of a file that ffmpeg published.
fn assert_intact(media: Media, read: &Recording) {
    compare(media, &contents(&media.nut()), read, TOLERANCE).unwrap();
}

fn connections(server: &Server) -> Vec<Value> {
    server.api("/v3/srtconns/list").json()["items"].as_array().unwrap().clone()
}

fn wait_connection(server: &Server, what: &str, is: impl Fn(&Value) -> bool) -> Value {
    wait::until(what, 20, || connections(server).into_iter().find(&is))
}
