//! Unpacks arbitrary WebCodecs chunks with an arbitrary configuration, as a publisher over MoQ sends them.
#![no_main]

use arbitrary::Arbitrary;
use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use weft_proto::mp4::{ChunkUnpacker, DecoderConfig};

const CODECS: [&str; 7] = ["avc1", "hvc1", "av01", "vp8", "vp09", "opus", "mp4a.40."];

#[derive(Arbitrary, Debug)]
struct Input<'a> {
    codec: u8,
    profile: &'a str,
    description: Option<&'a [u8]>,
    sample_rate: u32,
    channels: u8,
    chunks: Vec<(i64, &'a [u8])>,
}

fuzz_target!(|input: Input<'_>| {
    let config = DecoderConfig {
        codec: [CODECS[usize::from(input.codec) % CODECS.len()], input.profile].concat(),
        description: input.description.map(Bytes::copy_from_slice),
        sample_rate: input.sample_rate,
        channels: input.channels,
    };
    let Some(mut unpacker) = ChunkUnpacker::new(&config) else { return };
    for (pts_micros, chunk) in input.chunks {
        unpacker.unit(pts_micros, &Bytes::copy_from_slice(chunk));
    }
});
