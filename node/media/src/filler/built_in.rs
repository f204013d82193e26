//! The built-in tracks: an "Offline" slate and silence. `pictures/generate` creates the video files.

use weft_proto::bitstream::aac;
use weft_proto::media::{Codec, G711Law, Payload, Track, TrackId, TrackTags, Unit};
use weft_proto::time::ClockRate;

use super::clip::{Clip, TrackLoop};

/// The track for an entry of `alwaysAvailableTracks`.
pub(super) fn track(codec: &Codec) -> Option<TrackLoop> {
    let picture: &[u8] = match codec {
        Codec::H264(_) => include_bytes!("pictures/h264.mp4"),
        Codec::H265(_) => include_bytes!("pictures/h265.mp4"),
        Codec::Vp9(_) => include_bytes!("pictures/vp9.mp4"),
        Codec::Av1(_) => include_bytes!("pictures/av1.mp4"),
        _ => return silence(codec),
    };
    Clip::of_mp4(picture).ok()?.loops.pop()
}

/// One silent frame, repeated.
fn silence(codec: &Codec) -> Option<TrackLoop> {
    let pcm = |hertz: u32, sample_bytes: u8, zero: u8| {
        let samples = hertz / 50;
        (hertz, samples, vec![zero; samples as usize * usize::from(sample_bytes)])
    };
    let (hertz, samples, frame) = match codec {
        // 20 ms of CELT with the silence flag set. The first byte selects mono or stereo.
        Codec::Opus(opus) => (48_000, 960, vec![if opus.channels == 1 { 0xf8 } else { 0xfc }, 0xff, 0xfe]),
        Codec::Aac(config) => (config.sample_rate, 1024, aac::silent_frame(config.channels).to_vec()),
        Codec::G711(G711Law::A, layout) => pcm(layout.sample_rate, layout.channels, 0xd5),
        Codec::G711(G711Law::Mu, layout) => pcm(layout.sample_rate, layout.channels, 0xff),
        Codec::Lpcm(lpcm) => pcm(lpcm.sample_rate, lpcm.bit_depth / 8 * lpcm.channels, 0),
        _ => return None,
    };
    let (clock_rate, payload) = (ClockRate::new(hertz)?, Payload::single(frame.into()));
    let unit = Unit {
        track: TrackId(0),
        pts: 0,
        dts: 0,
        captured: None,
        random_access: true,
        discardable: false,
        marker: false,
        payload,
    };
    Some(TrackLoop {
        track: Track { codec: codec.clone(), clock_rate },
        tags: TrackTags::default(),
        units: vec![unit],
        period: (samples.into(), clock_rate),
    })
}
