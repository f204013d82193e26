use proptest::prelude::*;

use super::*;
use crate::websocket::*;

fn head(text: &str) -> HttpHead {
    HttpHead::take(&mut text.into(), &mut 0).unwrap().unwrap()
}

#[test]
fn http_is_told_from_rtsp() {
    let starts = ["", "GET", "GET /", "GET_PARAMETER", "POST /", "PLAY", "$"];
    let expected = [None, None, Some(true), Some(false), Some(true), Some(false), Some(false)];
    assert_eq!(starts.map(|start| is_http(start.as_bytes())), expected);
}

#[test]
fn requests_round_trip() {
    for request in [TunnelRequest::Get("c".into()), TunnelRequest::Post("c".into()), TunnelRequest::websocket([7; 16])]
    {
        assert_eq!(TunnelRequest::of(&head(&request.write("/cam", &[("Host", "h".into())]))).as_ref(), Ok(&request));
        assert!(request.method() == "POST" || request.is_accepted_by(&head(&request.response())));
        assert!(!request.is_accepted_by(&head(BAD_REQUEST)));
    }
    assert_eq!(TunnelRequest::of(&head("GET / HTTP/1.1\r\nHost: h\r\n\r\n")), Err(TunnelError::NoTunnel));
}

#[test]
fn endless_head_is_refused() {
    let mut buffer = BytesMut::from(&vec![b'a'; RTSP_HEAD_BYTES_MAX][..]);
    assert_eq!(HttpHead::take(&mut buffer, &mut 0), Err(TunnelError::HeadTooLarge));
}

#[test]
fn websocket_matches_rfc_examples() {
    // RFC 6455 sections 1.3 and 5.7.
    assert_eq!(accept_key("dGhlIHNhbXBsZSBub25jZQ=="), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
    let frames = b"\x81\x85\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58\x01\x03Hel\x89\x02hi\x80\x02lo\x88\x00";
    let (mut decoder, mut input, mut out) = (WebSocketDecoder::default(), BytesMut::from(&frames[..]), BytesMut::new());
    assert_eq!(decoder.decode(&mut input, &mut out), Ok(Some(WebSocketControl::Ping(b"hi".to_vec()))));
    assert_eq!(decoder.decode(&mut input, &mut out), Ok(Some(WebSocketControl::Close(None))));
    assert_eq!(out, "HelloHello");
}

#[test]
fn handshake_reads_all_lines() {
    let request = |more: &str| {
        TunnelRequest::of(&head(&format!(
            "GET / HTTP/1.1\r\nUpgrade: websocket\r\nSec-WebSocket-Key: k\r\n{more}\r\n\r\n"
        )))
    };
    let offers = "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: a\r\nSec-WebSocket-Protocol: b, binary";
    assert_eq!(request(offers), Ok(TunnelRequest::WebSocket { key: "k".into(), protocol: Some("binary") }));
    assert_eq!(request("Sec-WebSocket-Version: 8"), Err(InvalidHandshake.into()));
}

#[test]
fn server_echoes_masked_close() {
    let decode = |frame: &[u8]| WebSocketDecoder::for_server().decode(&mut frame.into(), &mut BytesMut::new());
    for (code, echoed) in [(1000u16, 1000), (4000, 4000), (1005, PROTOCOL_ERROR)] {
        let close = decode(&masked_frame(FrameKind::Close, &code.to_be_bytes(), [1, 2, 3, 4]));
        assert_eq!(close.unwrap().unwrap().response(), close_frame(echoed));
    }
    assert_eq!(decode(&close_frame(1000)), Err(InvalidFrame));
}

#[test]
fn invalid_input_is_refused() {
    for frame in [&b"\xc2\x00"[..], b"\x83\x00", b"\x09\x00", b"\x89\x7e\x01\x00"] {
        assert_eq!(WebSocketDecoder::default().decode(&mut frame.into(), &mut BytesMut::new()), Err(InvalidFrame));
    }
    assert_eq!(decode_post(&mut "OPTIONS * RTSP/1.0".into()), Err(TunnelError::Base64));
}

proptest! {
    #[test]
    fn messages_survive_any_chunking(
        sizes in prop::collection::vec(prop_oneof![0usize..300, Just(66_000)], 1..4), chunk in 1usize..2_000, mask: [u8; 4],
    ) {
        let messages: Vec<Vec<u8>> = sizes.iter().map(|size| (0..*size).map(|at| at as u8).collect()).collect();
        let frames: Vec<u8> = messages.iter().flat_map(|message| masked_frame(FrameKind::Binary, message, mask)).collect();
        let (mut decoder, mut input, mut out) = (WebSocketDecoder::default(), BytesMut::new(), BytesMut::new());
        for chunk in frames.chunks(chunk) {
            input.extend_from_slice(chunk);
            prop_assert_eq!(decoder.decode(&mut input, &mut out), Ok(None));
        }
        prop_assert_eq!(out.split(), messages.concat());
        let body: String = messages.iter().map(|message| encode_post(message) + "\r\n").collect();
        for chunk in body.as_bytes().chunks(chunk) {
            input.extend_from_slice(chunk);
            out.extend(decode_post(&mut input).unwrap());
        }
        prop_assert_eq!(out, messages.concat());
    }
}
