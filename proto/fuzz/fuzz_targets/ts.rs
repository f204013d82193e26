//! Demuxes arbitrary bytes as MPEG-TS and as packed audio. The output size is bounded by the input size.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weft_proto::ts::{PACKET_BYTES, PackedAudioDemuxer, PesStart, TsDemuxer, leading_tables, seek_points};

fuzz_target!(|input: (u16, bool, &[u8])| {
    let (chunk_size, tables, bytes) = input;
    let starts: Vec<_> = bytes.as_chunks().0.iter().filter_map(PesStart::parse).collect();
    assert!(starts.iter().all(|start| start.micros_after(starts[0]) >= -60_000_000));
    assert!(seek_points(bytes.as_chunks().0).all(|index| index >= leading_tables(bytes.as_chunks().0).len()));
    let mut demuxer = TsDemuxer::for_program((chunk_size % 3 == 0).then_some(1)).splicing();
    // Valid tables that list every stream type save the fuzzer from having to guess CRCs.
    if tables {
        demuxer.push(include_bytes!("../seeds/ts_tables.ts"));
    }
    let mut output_bytes = 0;
    for chunk in bytes.chunks(usize::from(chunk_size).max(PACKET_BYTES / 4)) {
        demuxer.push(chunk);
        output_bytes += drain(&mut demuxer);
    }
    demuxer.flush();
    output_bytes += drain(&mut demuxer);
    // Parameter sets may be repeated before each frame, which takes at least five bytes.
    assert!(output_bytes <= bytes.len() + 64 * 4096 * bytes.len().div_ceil(5));
    let mut packed = PackedAudioDemuxer::new();
    for chunk in bytes.chunks(usize::from(chunk_size).max(1)) {
        packed.push(chunk);
    }
    packed.flush();
    let output_bytes: usize = core::iter::from_fn(|| packed.take()).map(|found| found.taken.unit.payload.len()).sum();
    assert!(output_bytes <= bytes.len());
});

fn drain(demuxer: &mut TsDemuxer) -> usize {
    let mut output_bytes = 0;
    while let Some(found) = demuxer.take() {
        assert!(found.generation <= demuxer.generation());
        assert!(usize::from(found.taken.unit.track.0) < 32 && found.taken.unit.dts <= found.taken.unit.pts);
        output_bytes += found.taken.unit.payload.len();
    }
    demuxer.tracks().for_each(drop);
    while demuxer.take_foreign().is_some() {}
    output_bytes
}
