//! The messages that a reader of another path gets with its cached frames.

use weft_cluster::Publication;
use weft_media::testing::{cam, frame, session_info};
use weft_proto::media::{
    Codec, H264Config, MessageContent, MessageFormat, StampedMessage, TimedMessage, Track, Tracks, Unit,
};
use weft_proto::time::{ClockRate, WallClock};

use super::*;
use crate::session::testing::TestNode;

const FRAME_INTERVAL: Duration = Duration::from_millis(100);
const ZERO_MICROS: i64 = 1_800_000_000_000_000;
const JOIN: Join = Join { from: Start::NewestGroup, times: Times::True, pace: None };

async fn publish(node: &TestNode, path: PathName) -> Publication {
    let video = Track { codec: Codec::H264(H264Config::default()), clock_rate: ClockRate::VIDEO };
    let tracks = Tracks::new(vec![video]).unwrap();
    let mut publication = node.services.fabric.publish_source(path, session_info(), tracks).await.unwrap();
    // The wall clock does not follow the paused time of a test, so the frames bring their dates.
    publication.keep_timestamps();
    publication
}

fn push(publication: &mut Publication, number: u8, group_frames: u8) {
    let ticks = i64::from(number) * 9_000;
    let random_access = number.is_multiple_of(group_frames);
    let captured = Some(WallClock::from_unix_micros(ZERO_MICROS + i64::from(number) * 100_000));
    publication.push(Unit { pts: ticks, dts: ticks, random_access, captured, ..frame(number) });
    publication.flush().unwrap();
}

/// Publishes 45 frames on both paths, and a message for each on `cam`. Returns those that a new reader of `sub` gets.
async fn first_messages(cam_group_frames: u8, sub_group_frames: u8) -> Vec<u8> {
    let node = TestNode::start("paths: {cam: {data: [boxes], logKeep: 4s, renditions: [sub]}, sub: {}}");
    let mut original = publish(&node, cam()).await;
    let mut sub = publish(&node, PathName::new("sub").unwrap()).await;
    for number in 0..45 {
        push(&mut original, number, cam_group_frames);
        push(&mut sub, number, sub_group_frames);
        let content = MessageContent::new("boxes", MessageFormat::Binary, vec![number]);
        original.push_message(StampedMessage { content, micros: i64::from(number) * 100_000 });
        sleep(FRAME_INTERVAL).await;
    }

    let permit = node.services.unchecked_permit(cam(), "rendition=sub", "");
    let viewer = node.services.viewer(&permit, session_info());
    let mut reader = viewer.subscribe((JOIN, &WorkerWaker::new()), |_| true).await.unwrap();
    sleep(FRAME_INTERVAL).await;
    read_messages(&mut reader)
}

fn read_messages(reader: &mut Subscription) -> Vec<u8> {
    let mut batch = Vec::new();
    reader.read(&mut batch);
    batch.iter().filter_map(|delivery| Some(delivery.entry.message()?.content.payload[0])).collect()
}

#[actix::test]
async fn cached_frames_before_the_newest_keyframe_have_their_messages() {
    assert_eq!(first_messages(20, 30).await, Vec::from_iter(30..45));
}

#[actix::test]
async fn messages_before_the_first_frame_are_left_out() {
    assert_eq!(first_messages(30, 20).await, Vec::from_iter(40..45));
}

/// On a node that has just begun to relay the original, that lacks the messages of the output's cached frames.
#[actix::test]
async fn output_has_the_messages_that_the_original_lacks() {
    let node = TestNode::start("paths: {cam: {data: [boxes], transcode: [48p]}}");
    let output_path = cam().transcoded("48p").unwrap();
    let mut original = publish(&node, cam()).await;
    let mut output = publish(&node, output_path.clone()).await;
    push(&mut original, 20, 20);
    push(&mut output, 0, 20);
    let content = MessageContent::new("boxes", MessageFormat::Binary, vec![0]);
    output.copy_message(&TimedMessage { date: output.stream().date_of(0), content });

    let permit = node.services.unchecked_permit(cam(), "rendition=48p", "");
    let viewer = node.services.viewer(&permit, session_info());
    let waker = WorkerWaker::new();
    let media = node.services.fabric.subscribe(output_path, session_info(), JOIN, &waker).await.unwrap();
    let mut subscriptions = viewer.follow_messages(viewer.message_path(&media), &media, &waker);
    assert_eq!(read_messages(&mut subscriptions.recv().await.unwrap()), [0]);
}
