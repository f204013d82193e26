//! Splits an arbitrary M-JPEG body and packetizes its images: no panic, and the chunking does not matter.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use weft_proto::opaque::{JpegPackets, JpegSplitter};

fuzz_target!(|body: &[u8]| {
    let images = split(body, body.len().max(1));
    assert_eq!(images, split(body, 3));
    for packets in images.iter().filter_map(|image| JpegPackets::of(image)) {
        assert!(!packets.payloads.is_empty());
    }
    JpegPackets::of(body);
});

fn split(body: &[u8], chunk_bytes: usize) -> Vec<Bytes> {
    let mut splitter = JpegSplitter::default();
    let mut images = Vec::new();
    for chunk in body.chunks(chunk_bytes) {
        splitter.push(chunk);
        images.extend(std::iter::from_fn(|| splitter.next_image().ok()?));
    }
    images
}
