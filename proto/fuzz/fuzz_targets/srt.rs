//! Feeds arbitrary datagrams to an SRT listener, a caller and both ends of a connection, and arbitrary text to the
//! stream id and URL parsers: no panic, no oversized datagram, bounded output and bounded buffers.
#![no_main]

use core::net::{IpAddr, Ipv4Addr};
use core::time::Duration;

use libfuzzer_sys::fuzz_target;
use weft_proto::limits::SRT_WINDOW_PACKETS_MAX;
use weft_proto::srt::*;
use weft_proto::time::Now;

const PEER: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// No encryption and no randomness, so that the fuzzer can forge valid key material.
struct Identity;

impl SrtCrypto for Identity {
    fn derive_key(&self, _: &[u8], _: &[u8], _: &mut [u8]) {}

    fn aes(&self, key: &[u8]) -> Box<dyn AesKey> {
        assert!(matches!(key.len(), 16 | 24 | 32));
        Box::new(Self)
    }

    fn fill_random(&self, _: &mut [u8]) {}
}

impl AesKey for Identity {
    fn encrypt_block(&self, _: &mut [u8; 16]) {}

    fn decrypt_block(&self, _: &mut [u8; 16]) {}

    fn apply_keystream(&self, _: [u8; 16], _: &mut [u8]) {}
}

fn listen(datagram: &[u8], now: Now) -> Option<ListenerInput> {
    ListenerInput::parse(datagram, PEER, now, || [0, 0])
}

/// Returns a caller that waits for the response to its conclusion, and the two ends of a connection.
fn connect(sending: &LinkOptions, receiving: &LinkOptions) -> (Caller, [SrtConnection; 2]) {
    let (now, options) =
        (Now::default(), CallerOptions { link: sending.clone(), stream_id: "a".into(), key_bytes: 16 });
    let mut caller = Caller::new(options, PEER, &Identity, now);
    let Some(ListenerInput::Reply(reply)) = listen(&caller.poll_transmit(now).unwrap(), now) else { panic!() };
    caller.handle_datagram(&reply, now).unwrap();
    let Some(ListenerInput::Call(call)) = listen(&caller.poll_transmit(now).unwrap(), now) else { panic!() };
    let (mut receiver, mut response) = (call.accept(receiving, 1, &Identity, now).unwrap(), Vec::new());
    receiver.respond(now);
    receiver.poll_transmit(now, &mut response);
    let sender = caller.handle_datagram(&response, now).unwrap().unwrap();
    (caller, [sender, receiver])
}

/// A datagram, the time before it, and flags that choose its receiver and the payload sent next.
type Step = (Vec<u8>, u8, u8);

fuzz_target!(|input: (bool, &str, Vec<Step>)| {
    let (is_encrypted, text, steps) = input;
    let _ = (SrtStreamId::parse(text), SrtUrlOptions::parse(&format!("srt://{text}")));
    let passphrase = if is_encrypted { "0123456789" } else { "" }.to_owned();
    let sending =
        LinkOptions { direction: SrtDirection::Send, latency: DEFAULT_LATENCY, passphrase, datagram_bytes_max: 1472 };
    let receiving = LinkOptions { direction: SrtDirection::Receive, ..sending.clone() };
    let ((mut caller, mut ends), mut now) = (connect(&sending, &receiving), Now::default());
    ends[0].set_key_lifetime(8);
    for (mut datagram, millis, flags) in steps {
        now = now.after(Duration::from_millis(u64::from(millis) * 4));
        // All sockets have the id 1.
        if let Some(destination) = datagram.get_mut(12..16) {
            destination.copy_from_slice(&[0, 0, 0, 1]);
        }
        let _ = caller.handle_datagram(&datagram, now);
        let side = usize::from(flags & 1);
        if let Some(ListenerInput::Call(call)) = listen(&datagram, now) {
            let _ = (SrtStreamId::parse(call.stream_id()), call.reject(Rejection::ROGUE));
            if let Ok(connection) = call.accept([&sending, &receiving][side], 1, &Identity, now) {
                ends[side] = connection;
            }
        }
        ends[side].handle_datagram(&datagram, now);
        ends[0].send(&vec![0; usize::from(flags >> 4) * 400].into(), now.micros() as i64, now);
        for side in 0..2 {
            while ends[side].poll_payload(now).is_some() {}
            let (mut out, mut count) = (Vec::new(), 0);
            while ends[side].poll_transmit(now, &mut out) {
                count += 1;
                assert!(out.len() <= DATAGRAM_BYTES_MAX && count < SRT_WINDOW_PACKETS_MAX);
                if flags & 2 << side != 0 {
                    ends[1 - side].handle_datagram(&out, now);
                }
                out.clear();
            }
            assert!(ends[side].is_closed() || ends[side].next_timeout() > now);
        }
        assert!(ends[1].stats().buffered.packets <= SRT_WINDOW_PACKETS_MAX as u64);
    }
});
