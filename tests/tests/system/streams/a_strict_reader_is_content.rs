//! The crate `retina` refuses what is not as the standards have it. What it reads without a word against it, others read too.

use futures_util::StreamExt;
use retina::client::{InitialTimestampPolicy, PlayOptions, Session, SessionOptions, SetupOptions};
use retina::codec::CodecItem;
use weft_tests::clients::Client::Ffmpeg;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;

/// Frames of each track: two seconds of pictures.
const FRAMES: usize = 50;

#[test]
fn pictures_and_sound_are_read_without_an_error() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _publisher = Ffmpeg.publish_for_ever(&server, Tcp, "cam", Media::new(Video::H264, Audio::Aac));
    server.wait_ready("cam");
    let url = server.rtsp("cam").parse().expect("a URL");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let (pictures, sounds) = runtime.block_on(read(url)).expect("nothing to object to");
    assert!(pictures >= FRAMES && sounds >= FRAMES, "{pictures} pictures, {sounds} sounds");
}

async fn read(url: url::Url) -> Result<(usize, usize), retina::Error> {
    let mut session = Session::describe(url, SessionOptions::default()).await?;
    for stream in 0..session.streams().len() {
        session.setup(stream, SetupOptions::default()).await?;
    }
    // Sender reports tie the tracks together, not the answer to PLAY.
    let play = PlayOptions::default().initial_timestamp(InitialTimestampPolicy::Permissive);
    let mut frames = session.play(play).await?.demuxed()?;
    let (mut pictures, mut sounds) = (0, 0);
    while pictures < FRAMES || sounds < FRAMES {
        match frames.next().await.transpose()? {
            Some(CodecItem::VideoFrame(_)) => pictures += 1,
            Some(CodecItem::AudioFrame(_)) => sounds += 1,
            Some(_) => {}
            None => break,
        }
    }
    Ok((pictures, sounds))
}
