//! `retina` rejects anything that violates the standards, so other clients should accept a stream that it reads without
//! errors.

use futures_util::StreamExt;
use retina::client::{InitialTimestampPolicy, PlayOptions, Session, SessionOptions, SetupOptions};
use retina::codec::CodecItem;
use weft_tests::clients::Client::Ffmpeg;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;

/// Frames to read per track: two seconds of video.
const FRAMES: usize = 50;

#[test]
fn retina_reads_video_and_audio() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _publisher = Ffmpeg.publish_looping(&server, Tcp, "cam", Media::new(Video::H264, Audio::Aac));
    server.wait_ready("cam");
    let url = server.rtsp("cam").parse().expect("a URL");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let (video_frames, audio_frames) = runtime.block_on(read(url)).expect("no protocol errors");
    assert!(
        video_frames >= FRAMES && audio_frames >= FRAMES,
        "{video_frames} video frames, {audio_frames} audio frames"
    );
}

async fn read(url: url::Url) -> Result<(usize, usize), retina::Error> {
    let mut session = Session::describe(url, SessionOptions::default()).await?;
    for stream in 0..session.streams().len() {
        session.setup(stream, SetupOptions::default()).await?;
    }
    // The tracks are synchronized by sender reports, not by the PLAY response.
    let play = PlayOptions::default().initial_timestamp(InitialTimestampPolicy::Permissive);
    let mut frames = session.play(play).await?.demuxed()?;
    let (mut video_frames, mut audio_frames) = (0, 0);
    while video_frames < FRAMES || audio_frames < FRAMES {
        match frames.next().await.transpose()? {
            Some(CodecItem::VideoFrame(_)) => video_frames += 1,
            Some(CodecItem::AudioFrame(_)) => audio_frames += 1,
            Some(_) => {}
            None => break,
        }
    }
    Ok((video_frames, audio_frames))
}
