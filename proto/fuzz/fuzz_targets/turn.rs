//! Feeds arbitrary server messages to the TURN client: no panic, and a bounded number of requests.
#![no_main]

use core::time::Duration;

use libfuzzer_sys::fuzz_target;
use weft_proto::time::Now;
use weft_proto::webrtc::turn::{TurnClient, TurnMessage, read, stream_length};

fuzz_target!(|input: (Vec<(Vec<u8>, u16)>, bool)| {
    let (input, is_reliable) = input;
    let mut client = TurnClient::new("user".into(), "password".into(), is_reliable);
    let (mut now, mut number, mut out) = (Now::default(), 0_u64, Vec::new());
    client.permit([[192, 0, 2, 1].into()], now);
    for (mut bytes, step) in input {
        let mut next_id = || {
            number += 1;
            let mut id = [0; 12];
            id[..8].copy_from_slice(&number.to_be_bytes());
            id
        };
        now = now.after(Duration::from_millis(step.into()));
        client.handle_timeout(now, &mut next_id, &mut out);
        client.bind(([192, 0, 2, 1], 5000).into(), now);
        // Give the response the transaction ID of the request.
        if let (Some(request), Some(id)) = (out.first(), bytes.get_mut(4..20)) {
            id.copy_from_slice(&request[4..20]);
        }
        let _ = stream_length(&bytes);
        if let Some(TurnMessage::Message(message)) = read(&bytes) {
            client.handle_input(&message, now, &mut next_id);
        }
        while client.poll_event().is_some() {}
        assert!(out.len() <= 4);
        out.clear();
    }
});
