//! Tests for RTMP messages that are chunked once and shared by all readers.

use std::sync::Arc;

use bytes::BytesMut;
use weft_media::testing::delivered;
use weft_proto::rtmp::message::kind;
use weft_proto::rtmp::tag::TagFormat;
use weft_proto::rtmp::{ChunkReader, OutboundMessage};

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
            let sent =
                packed.send(timestamp, stream_id, 0, &mut BytesMut::new(), |bytes| reader.buffer().extend(bytes));
            assert_eq!(sent, reader.buffer().len());
            let message = reader.next().unwrap().unwrap();
            assert_eq!((message.stream_id, message.timestamp, message.body.len()), (stream_id, timestamp, 1 + size));
        }
    }
}
