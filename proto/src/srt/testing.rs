//! A stand-in cipher and a simulated link for tests. Real AES is tested against libsrt in the whole-system tests.

use core::net::{IpAddr, Ipv4Addr};
use core::ops::Range;
use core::sync::atomic::{AtomicU8, Ordering};
use core::time::Duration;
use std::collections::VecDeque;

use super::*;
use crate::time::Now;

pub(super) const PEER: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

pub(super) struct XorCrypto;

struct XorKey([u8; 16]);

impl SrtCrypto for XorCrypto {
    fn derive_key(&self, passphrase: &[u8], salt: &[u8], key: &mut [u8]) {
        key.iter_mut().zip(passphrase.iter().chain(salt).cycle()).for_each(|(byte, from)| *byte = *from);
    }

    fn aes(&self, key: &[u8]) -> Box<dyn AesKey> {
        Box::new(XorKey(*key.first_chunk().unwrap()))
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        static NEXT: AtomicU8 = AtomicU8::new(0);
        bytes.fill_with(|| NEXT.fetch_add(37, Ordering::Relaxed));
        // Initial sequence numbers then wrap within 128 packets.
        bytes[..3].fill(0xff);
    }
}

impl AesKey for XorKey {
    fn encrypt_block(&self, block: &mut [u8; 16]) {
        *block = (u128::from_be_bytes(*block).wrapping_add(u128::from_be_bytes(self.0))).rotate_left(37).to_be_bytes();
    }

    fn decrypt_block(&self, block: &mut [u8; 16]) {
        *block = u128::from_be_bytes(*block).rotate_right(37).wrapping_sub(u128::from_be_bytes(self.0)).to_be_bytes();
    }

    fn apply_keystream(&self, mut counter: [u8; 16], data: &mut [u8]) {
        self.encrypt_block(&mut counter);
        data.iter_mut().zip(counter).for_each(|(byte, mask)| *byte ^= mask);
    }
}

pub(super) fn options(direction: SrtDirection, latency_millis: u64, passphrase: &str) -> LinkOptions {
    let latency = Duration::from_millis(latency_millis);
    LinkOptions { direction, latency, passphrase: passphrase.to_owned(), datagram_bytes_max: DATAGRAM_BYTES_MAX }
}

pub(super) fn listen(datagram: &[u8]) -> Option<ListenerInput> {
    ListenerInput::parse(datagram, PEER, Now::default(), || [7, 8])
}

pub(super) fn call_of(conclusion: &[u8]) -> Box<IncomingCall> {
    let Some(ListenerInput::Call(call)) = listen(conclusion) else { panic!("not a call") };
    call
}

/// Runs the induction, and returns the caller with its conclusion.
pub(super) fn induce(link: LinkOptions) -> (Caller, Vec<u8>) {
    let (now, options) = (Now::default(), CallerOptions { link, stream_id: "publish:a".into(), key_bytes: 24 });
    let mut caller = Caller::new(options, PEER, &XorCrypto, now);
    let induction = caller.poll_transmit(now).unwrap();
    let Some(ListenerInput::Reply(reply)) = listen(&induction) else { panic!("no reply") };
    assert!(reply.len() <= induction.len());
    assert!(caller.handle_datagram(&reply, now).unwrap().is_none());
    let conclusion = caller.poll_transmit(now).unwrap();
    (caller, conclusion)
}

pub(super) fn transmit(connection: &mut SrtConnection, now: Now) -> Vec<Vec<u8>> {
    let next = || Some(Vec::new()).and_then(|mut out| connection.poll_transmit(now, &mut out).then_some(out));
    core::iter::from_fn(next).collect()
}

/// A caller that sends numbered payloads to a listener, in steps of one millisecond.
pub(super) struct SimulatedLink {
    /// The sender and the receiver.
    pub(super) ends: [SrtConnection; 2],
    pub(super) now: Now,
    pub(super) delay: Duration,
    pub(super) loss_percent: u64,
    /// How much faster the sender's clock runs, in parts per million.
    pub(super) skew_ppm: i64,
    /// The slowest hop towards the receiver, in bytes per second, and the length of its queue.
    pub(super) bottleneck: Option<(u64, Duration)>,
    /// The bytes that the sender has put on the link, with all headers.
    pub(super) offered: u64,
    pub(super) sent: u32,
    /// The numbers delivered, with their times.
    pub(super) delivered: Vec<(u32, Now)>,
    in_transit: [VecDeque<(Now, Vec<u8>)>; 2],
    bottleneck_free_at: Now,
    random: u64,
}

impl SimulatedLink {
    pub(super) fn new(latency_millis: u64, passphrase: &str) -> Self {
        let now = Now::default();
        let (mut caller, conclusion) = induce(options(SrtDirection::Send, latency_millis, passphrase));
        let own = options(SrtDirection::Receive, 20, passphrase);
        let mut receiver = call_of(&conclusion).accept(&own, 9, &XorCrypto, now).unwrap();
        receiver.respond(now);
        let sender = caller.handle_datagram(&transmit(&mut receiver, now)[0], now).unwrap().unwrap();
        Self {
            ends: [sender, receiver],
            now,
            delay: Duration::ZERO,
            loss_percent: 0,
            skew_ppm: 0,
            bottleneck: None,
            offered: 0,
            bottleneck_free_at: now,
            sent: 0,
            delivered: Vec::new(),
            in_transit: Default::default(),
            random: 1,
        }
    }

    /// Runs for `millis`, sending a payload every `interval` milliseconds, or none if that is 0.
    pub(super) fn run(&mut self, millis: u64, interval: u64) {
        for step in 0..millis {
            if step.checked_rem(interval) == Some(0) {
                self.send(4, self.now.micros() as i64);
            }
            (0..2).for_each(|side| self.serve(side));
            while let Some(payload) = self.ends[1].poll_payload(self.now) {
                self.delivered.push((u32::from_be_bytes(payload[..4].try_into().unwrap()), self.now));
            }
            self.serve(1);
            assert!(self.ends[1].next_timeout() > self.now, "the receiver would spin");
            self.now = self.now.after(Duration::from_millis(1));
        }
    }

    /// Queues a unit, and returns the numbers of its payloads.
    pub(super) fn send(&mut self, bytes: usize, dts_micros: i64) -> Range<u32> {
        let (first, mut unit) = (self.sent, vec![0; bytes]);
        for payload in unit.chunks_mut(1_316) {
            payload[..4].copy_from_slice(&self.sent.to_be_bytes());
            self.sent += 1;
        }
        self.ends[0].send(&unit.into(), dts_micros, self.now);
        first..self.sent
    }

    /// When a datagram has passed the bottleneck; `None` if the queue there is full.
    fn pass_bottleneck(&mut self, datagram_bytes: usize) -> Option<Now> {
        let bytes = datagram_bytes as u64 + 28;
        self.offered += bytes;
        let Some((rate, queue)) = self.bottleneck else { return Some(self.now) };
        (self.bottleneck_free_at.since(self.now) <= queue).then(|| {
            let takes = Duration::from_micros(bytes * 1_000_000 / rate);
            self.bottleneck_free_at = self.bottleneck_free_at.max(self.now).after(takes);
            self.bottleneck_free_at
        })
    }

    fn serve(&mut self, side: usize) {
        let skew = if side == 0 { self.now.micros() as i64 * self.skew_ppm / 1_000_000 } else { 0 };
        let own_now = Now::from_micros(self.now.micros().saturating_add_signed(skew));
        while let Some((at, datagram)) = self.in_transit[side].pop_front_if(|(at, _)| *at <= self.now) {
            self.ends[side].handle_datagram(&datagram, if side == 0 { own_now } else { at });
        }
        let datagrams = transmit(&mut self.ends[side], own_now);
        assert!(side == 1 || self.ends[0].next_timeout() > own_now, "the sender would spin");
        for datagram in datagrams {
            let passed = if side == 0 { self.pass_bottleneck(datagram.len()) } else { Some(self.now) };
            let Some(passed) = passed else { continue };
            self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            if (self.random >> 33) % 100 >= self.loss_percent {
                self.in_transit[1 - side].push_back((passed.after(self.delay), datagram));
            }
        }
    }

    /// Lets everything arrive, checks the order, and returns the number of payloads that are missing.
    pub(super) fn finish(&mut self) -> usize {
        self.run(self.ends[1].stats().latency.as_millis() as u64 + 1_000, 0);
        assert!(self.delivered.is_sorted_by(|a, b| a.0 < b.0));
        self.sent as usize - self.delivered.len()
    }
}
