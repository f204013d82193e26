//! Tests for RTMP messages that are chunked once and shared by all readers.

use std::future::poll_fn;
use std::sync::Arc;

use weft_cluster::stream::Delivery;
use weft_media::testing::delivered;
use weft_proto::rtmp::message::kind;
use weft_proto::rtmp::tag::TagFormat;
use weft_proto::rtmp::{ChunkReader, OutboundMessage};
use weft_serve::io::worker::tcp::WriteQueue;

use super::chunks::{CHUNK_BYTES, ChunkEgresses, chunked};

#[actix::test]
async fn shared_message_has_per_reader_header() {
    let chunk = CHUNK_BYTES as usize;
    let sizes = [160, chunk - 1, chunk, 2 * chunk + 7];
    let (subscription, all) = delivered(&sizes).await;
    let egress = ChunkEgresses::default().of(subscription.stream());
    let mut reader = ChunkReader::new();
    reader.allow_media();
    reader.buffer().extend_from_slice(&chunked(OutboundMessage::number(kind::SET_CHUNK_SIZE, CHUNK_BYTES), 0, 128));
    while reader.next().unwrap().is_some() {}
    for (delivery, size) in all.iter().zip(sizes) {
        let packed = egress.pack(&delivery.entry, TagFormat::First).unwrap();
        assert!(Arc::ptr_eq(&packed, &egress.pack(&delivery.entry, TagFormat::First).unwrap()));
        // From 0xff_ffff on, timestamps are extended.
        for (stream_id, timestamp) in (1..).zip([0, 0xff_fffe, 0xff_ffff, u32::MAX]) {
            let mut queue = WriteQueue::default();
            let sent = packed.send(timestamp, stream_id, 0, &mut queue);
            let mut written = Vec::new();
            poll_fn(|cx| queue.poll_drain(&mut written, cx)).await.unwrap();
            reader.buffer().extend(written);
            assert_eq!(sent, reader.buffer().len());
            let message = reader.next().unwrap().unwrap();
            assert_eq!((message.stream_id, message.timestamp, message.body.len()), (stream_id, timestamp, 1 + size));
        }
    }
}

#[actix::test]
async fn large_audience_chunks_a_merged_write_once() {
    // 300 ms at 4 Mbit/s.
    let (subscription, all) = delivered(&[16_000; 9]).await;
    let egresses = ChunkEgresses::default();
    let readers: Vec<_> = (0..1000).map(|_| egresses.of(subscription.stream())).collect();
    let pack = |delivery: &Delivery| Arc::downgrade(&readers[0].pack(&delivery.entry, TagFormat::First).unwrap());
    let written: Vec<_> = all.iter().map(pack).collect();
    assert!(written.iter().all(|message| message.strong_count() > 0));
}
