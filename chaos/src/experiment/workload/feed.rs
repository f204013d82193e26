//! Sends a stream over one connection in real time.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io;

use crate::experiment::SECOND_NS;
use crate::experiment::observe::PublisherRecord;
use crate::experiment::schema::StreamSpec;
use crate::experiment::state::Run;
use crate::probe::aac;
use crate::probe::clock::now_ns;
use crate::probe::h264::H264Generator;
use crate::probe::protocol::{Sink, StreamParams};

/// The action to take for the next frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FeedAction {
    Send,
    Skip,
    Stop,
}

/// Calls `connect` with the stream's codec parameters.
pub(super) fn with_offer<T>(stream: &StreamSpec, connect: impl FnOnce(StreamParams<'_>) -> T) -> T {
    let generator = generator(stream, 0);
    let (sps, pps) = generator.parameter_sets();
    connect(StreamParams { sps, pps, audio: stream.audio })
}

/// Sends frames until `order` returns `Stop`, the run ends or the connection fails.
pub(super) fn feed(
    run: &Run,
    stream: &StreamSpec,
    (path, node): (&str, Option<&str>),
    sink: &mut dyn Sink,
    order: impl Fn() -> FeedAction,
) -> io::Result<()> {
    let (number, zero_ns) = {
        let publishers = &mut run.seen.lock().publishers;
        let number = u16::try_from(publishers.len())
            .map_err(|_| io::Error::other("a run is limited to 65536 publisher connections"))?;
        publishers.push(PublisherRecord { path: path.into(), node: node.map(Into::into), time: now_ns()..now_ns() });
        (number, publishers[0].time.start)
    };
    let (fps, silence, mut generator) = (u64::from(stream.fps), sink.silence(), generator(stream, number));
    if stream.shared_encoder {
        generator = generator.of_shared_encoder(encoder_number(path));
    }
    let current = || (now_ns() - zero_ns) * fps / SECOND_NS;
    let first = current() + 1;
    let (mut frame, mut samples, mut sent) = (first, 0, None);
    if stream.shared_encoder {
        // Its audio frames also begin at the same times for all connections.
        let begun = first * u64::from(aac::RATE) / fps;
        samples = begun.next_multiple_of(silence.samples.into()) - begun;
    }
    while run.over.sleep_until(zero_ns + frame * SECOND_NS / fps) {
        let is_sent = match order() {
            // Like a live encoder, drop frames that are more than a second late.
            FeedAction::Send => current() < frame + fps,
            FeedAction::Skip => false,
            FeedAction::Stop => break,
        };
        if is_sent {
            if sent.replace(frame) != Some(frame - 1) || sink.wants_key() {
                generator.begin_group();
            }
            generator.skip_to(frame as u32);
            sink.video(&generator.unit(now_ns()), (frame - first) * 90_000 / fps)?;
            run.seen.lock().publishers[usize::from(number)].time.end = now_ns();
        }
        while stream.audio && samples * fps <= (frame - first) * u64::from(aac::RATE) {
            if is_sent {
                sink.audio(silence.frame, samples)?;
            }
            samples += u64::from(silence.samples);
        }
        if is_sent && (frame - first).is_multiple_of(fps) {
            sink.maintain(now_ns())?;
        }
        frame += 1;
    }
    Ok(())
}

fn generator(stream: &StreamSpec, number: u16) -> H264Generator {
    let group = (stream.gop.0.as_secs_f64() * f64::from(stream.fps)).round() as u32;
    H264Generator::new(number, stream.bitrate.0, stream.fps, group)
}

/// Each path has its own shared encoder.
fn encoder_number(path: &str) -> u32 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(path) as u32
}
