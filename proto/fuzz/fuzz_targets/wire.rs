//! Decodes arbitrary bytes as each kind of message between nodes, including those sent before authentication.
//! Decoded messages must round-trip.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use weft_proto::wire::check_in::CheckInMessage;
use weft_proto::wire::control::{ControlRequest, ControlResponse, Signal};
use weft_proto::wire::hello::HelloMessage;
use weft_proto::wire::join::{JoinMessage, JoinResponse};
use weft_proto::wire::recording::{RecordingRequest, RecordingResponse};
use weft_proto::wire::relay::{ToChild, ToParent};
use weft_proto::wire::window::HlsRequest;
use weft_proto::wire::{BadBody, WireFrame};

fuzz_target!(|input: (u8, u16, Vec<u8>)| {
    let (family, kind, bytes) = input;
    let bytes = Bytes::from(bytes);
    // Try the bytes both as a complete frame and as the body of a frame with a valid header.
    let frames = [WireFrame::read(bytes.clone(), 1 << 20).ok(), Some(WireFrame { kind: kind % 96, body: bytes })];
    for frame in frames.into_iter().flatten() {
        match family % 12 {
            0 => read_back(&frame, ControlRequest::decode, ControlRequest::encode),
            1 => read_back(&frame, ControlResponse::decode, ControlResponse::encode),
            2 => read_back(&frame, Signal::decode, Signal::encode),
            3 => read_back(&frame, HelloMessage::decode, HelloMessage::encode),
            4 => read_back(&frame, JoinMessage::decode, JoinMessage::encode),
            5 => read_back(&frame, ToParent::decode, ToParent::encode),
            6 => read_back(&frame, ToChild::decode, ToChild::encode),
            7 => read_back(&frame, HlsRequest::decode, HlsRequest::encode),
            8 => read_back(&frame, RecordingRequest::decode, RecordingRequest::encode),
            9 => read_back(&frame, RecordingResponse::decode, RecordingResponse::encode),
            10 => read_back(&frame, CheckInMessage::decode, CheckInMessage::encode),
            _ => read_back(&frame, JoinResponse::decode, JoinResponse::encode),
        }
    }
});

fn read_back<M: PartialEq + core::fmt::Debug>(
    frame: &WireFrame,
    decode: impl Fn(&WireFrame) -> Result<Option<M>, BadBody>,
    encode: impl Fn(&M) -> Vec<u8>,
) {
    let Ok(Some(message)) = decode(frame) else { return };
    let written = WireFrame::read(encode(&message).into(), usize::MAX).expect("an encoded message is a valid frame");
    assert_eq!(decode(&written), Ok(Some(message)));
}
