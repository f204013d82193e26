//! Feeds arbitrary bytes to the parsers of RTSP's tunnels, of MIKEY, and of unframed RTP.
#![no_main]

use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;
use weft_proto::rtp::mikey::MasterKey;
use weft_proto::rtp::split::PacketSplitter;
use weft_proto::rtsp::tunnel::{HttpHead, TunnelRequest, decode_post, is_http};
use weft_proto::time::WallClock;
use weft_proto::websocket::WebSocketDecoder;

fuzz_target!(|input: &[u8]| {
    let [parser, chunk_size, bytes @ ..] = input else { return };
    let chunks = bytes.chunks(usize::from(*chunk_size) + 1);
    match parser % 5 {
        0 => head(chunks),
        1 => assert_eq!(post(chunks), post([bytes].into_iter())),
        2 => assert_eq!(websocket(chunks), websocket([bytes].into_iter())),
        3 => mikey(bytes),
        _ => {
            let (mut splitter, mut read) = (PacketSplitter::default(), bytes);
            assert_eq!(core::iter::from_fn(|| splitter.next(&mut read)).collect::<Vec<_>>().concat(), bytes);
        }
    }
});

fn head<'a>(chunks: impl Iterator<Item = &'a [u8]>) {
    let (mut buffer, mut scanned) = (BytesMut::new(), 0);
    for chunk in chunks {
        buffer.extend_from_slice(chunk);
        is_http(&buffer);
        let Ok(head) = HttpHead::take(&mut buffer, &mut scanned) else { return };
        let Some(head) = head else { continue };
        if let Ok(request) = TunnelRequest::of(&head) {
            request.is_accepted_by(&head);
            assert!(request.response().len() < 256);
        }
        return;
    }
}

fn post<'a>(chunks: impl Iterator<Item = &'a [u8]>) -> Option<Vec<u8>> {
    let (mut buffer, mut out) = (BytesMut::new(), Vec::new());
    for chunk in chunks {
        buffer.extend_from_slice(chunk);
        out.extend(decode_post(&mut buffer).ok()?);
        assert!(buffer.len() < 4);
    }
    Some(out)
}

fn websocket<'a>(chunks: impl Iterator<Item = &'a [u8]>) -> Option<BytesMut> {
    let (mut decoder, mut buffer, mut out) = (WebSocketDecoder::default(), BytesMut::new(), BytesMut::new());
    for chunk in chunks {
        buffer.extend_from_slice(chunk);
        while decoder.decode(&mut buffer, &mut out).ok()?.is_some() {}
        assert!(buffer.len() < 14 + 125);
    }
    Some(out)
}

fn mikey(bytes: &[u8]) {
    let _ = MasterKey::from_header(&String::from_utf8_lossy(bytes));
    if let Ok(key) = MasterKey::parse(bytes) {
        assert_eq!(MasterKey::from_base64(&key.to_base64(WallClock::from_unix_micros(0), [0; 16])), Ok(key));
    }
}
