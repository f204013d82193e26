//! Parses arbitrary bytes as an MP4 file, and in chunks as fragmented MP4 after a valid initialisation segment.
#![no_main]

use arbitrary::Arbitrary;
use libfuzzer_sys::fuzz_target;
use weft_proto::bitstream::aac::{build_asc, config_from_asc};
use weft_proto::media::{Codec, OpusConfig, Track};
use weft_proto::mp4::{Movie, Mp4Demuxer, file_head, fragment_head, init};
use weft_proto::recording::Clip;
use weft_proto::time::ClockRate;

#[derive(Arbitrary, Debug)]
struct Input<'a> {
    with_init: bool,
    chunk_size: u16,
    bytes: &'a [u8],
}

fuzz_target!(|input: Input<'_>| {
    if let Ok(mut file) = Mp4Demuxer::of_file(input.bytes) {
        drain(&mut file);
    }
    play(input.bytes, usize::from(input.chunk_size));
    let mut reader = Mp4Demuxer::new();
    if input.with_init {
        let rate = ClockRate::new(48_000).expect("not zero");
        let aac = config_from_asc(build_asc(2, 48_000, 2).expect("valid")).expect("valid");
        let codecs = [Codec::Aac(aac), Codec::Opus(OpusConfig { channels: 2 })];
        let tracks = codecs.map(|codec| Track { codec, clock_rate: rate });
        reader.push(&init(&tracks).expect("supported codecs")).expect("valid init segment");
    }
    for chunk in input.bytes.chunks(usize::from(input.chunk_size).max(1)) {
        if reader.push(chunk).is_err() {
            break;
        }
        drain(&mut reader);
    }
    reader.flush();
    drain(&mut reader);
});

/// Treats the bytes as a recording: the body of a `moov` box followed by that of a `moof` box.
fn play(bytes: &[u8], moov_bytes: usize) {
    let Some((moov, moof)) = bytes.split_at_checked(moov_bytes) else { return };
    let Ok(mut movie) = Movie::parse(moov) else { return };
    movie.seek_offset(moof, 30_000_000);
    let Ok(samples) = movie.samples(moof, 0, &(0..u64::MAX)) else { return };
    file_head(&movie.tracks, &Clip::plain(&movie.tracks, i64::MAX).select(0, -1_000_000, samples.clone()));
    fragment_head(1, &movie.tracks, &Clip::fragmented(&movie.tracks, i64::MAX).select(0, -1_000_000, samples));
}

fn drain(reader: &mut Mp4Demuxer) {
    while let Some(taken) = reader.take() {
        assert!(taken.unit.dts <= taken.unit.pts);
    }
    reader.tracks().for_each(drop);
    while reader.take_foreign().is_some() {}
}
