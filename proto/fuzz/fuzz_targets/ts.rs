//! Demuxes arbitrary bytes as MPEG-TS and as packed audio. The output size is bounded by the input size.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weft_proto::ts::{PACKET_BYTES, PackedAudioDemuxer, TsDemuxer};

fuzz_target!(|input: (u16, bool, &[u8])| {
    let (portion, tables, bytes) = input;
    let mut demuxer = TsDemuxer::new();
    // Valid tables that list every stream type save the fuzzer from having to guess CRCs.
    if tables {
        demuxer.push(include_bytes!("../seeds/ts_tables.ts"));
    }
    let mut took = 0;
    for portion in bytes.chunks(usize::from(portion).max(PACKET_BYTES / 4)) {
        demuxer.push(portion);
        took += drain(&mut demuxer);
    }
    demuxer.flush();
    took += drain(&mut demuxer);
    // Parameter sets may be repeated before each frame.
    assert!(took <= bytes.len() + 64 * 4096 * bytes.len().div_ceil(PACKET_BYTES));
    let mut packed = PackedAudioDemuxer::new();
    for portion in bytes.chunks(usize::from(portion).max(1)) {
        packed.push(portion);
    }
    packed.flush();
    let took: usize = core::iter::from_fn(|| packed.take()).map(|found| found.taken.unit.payload.len()).sum();
    assert!(took <= bytes.len());
});

fn drain(demuxer: &mut TsDemuxer) -> usize {
    let mut took = 0;
    while let Some(found) = demuxer.take() {
        assert!(found.generation <= demuxer.generation());
        assert!(usize::from(found.taken.unit.track.0) < 32 && found.taken.unit.dts <= found.taken.unit.pts);
        took += found.taken.unit.payload.len();
    }
    demuxer.tracks().for_each(drop);
    while demuxer.take_foreign().is_some() {}
    took
}
