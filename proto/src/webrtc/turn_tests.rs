use core::net::IpAddr;
use core::time::Duration;

use md5::{Digest as _, Md5};
use proptest::prelude::*;

use super::*;
use crate::time::Now;

const RELAYED: &str = "203.0.113.5:49152";
const MAPPED: &str = "198.51.100.1:9001";

fn at(seconds: u64) -> Now {
    Now::default().after(Duration::from_secs(seconds))
}

fn address(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

fn ip(last: u16) -> IpAddr {
    IpAddr::from([192, 0, (last >> 8) as u8, last as u8])
}

/// A client and a minimal mock server.
struct TurnFixture {
    client: TurnClient,
    ids: u64,
    nonce: &'static str,
    password: &'static str,
    lifetime: u32,
    /// Error codes to return for particular methods.
    errors: Vec<(StunMethod, u16)>,
    requests: Vec<StunMethod>,
}

impl TurnFixture {
    fn new() -> Self {
        let client = TurnClient::new("joe".into(), "secret".into(), false);
        let (errors, requests) = (Vec::new(), Vec::new());
        Self { client, ids: 0, nonce: "first", password: "secret", lifetime: 600, errors, requests }
    }

    fn key(&self) -> Vec<u8> {
        Md5::digest(format!("joe:realm:{}", self.password)).to_vec()
    }

    /// Returns the server's response to a request.
    fn answer(&mut self, request: &[u8]) -> Vec<u8> {
        let message = StunMessage::read(request).unwrap();
        let (method, transaction) = (message.method(), message.transaction());
        self.requests.push(method);
        let challenge = |code: u8| {
            let mut writer = StunWriter::new(method, Class::Error, &transaction);
            writer.attribute(Attribute::ERROR_CODE, &[0, 0, 4, code]);
            writer.attribute(Attribute::REALM, b"realm");
            writer.attribute(Attribute::NONCE, self.nonce.as_bytes());
            writer.unsigned()
        };
        let nonce = message.value(Attribute::NONCE);
        if nonce.is_none() || !message.is_keyed(&self.key()) {
            return challenge(1);
        }
        if nonce != Some(self.nonce.as_bytes()) {
            return challenge(38);
        }
        if let Some((_, code)) = self.errors.iter().find(|(wrong, _)| *wrong == method) {
            let mut writer = StunWriter::new(method, Class::Error, &transaction);
            writer.attribute(Attribute::ERROR_CODE, &[0, 0, (code / 100) as u8, (code % 100) as u8]);
            return writer.keyed(&self.key());
        }
        let mut writer = StunWriter::new(method, Class::Success, &transaction);
        if method == StunMethod::Allocate {
            writer.address(Attribute::XOR_RELAYED_ADDRESS, address(RELAYED));
            writer.address(Attribute::XOR_MAPPED_ADDRESS, address(MAPPED));
        }
        writer.attribute(Attribute::LIFETIME, &self.lifetime.to_be_bytes());
        writer.keyed(&self.key())
    }

    fn poll(&mut self, now: Now) -> Vec<Vec<u8>> {
        let mut out = Vec::new();
        let ids = &mut self.ids;
        self.client.handle_timeout(now, &mut || next(ids), &mut out);
        out
    }

    fn handle_input(&mut self, bytes: &[u8], now: Now) {
        let ids = &mut self.ids;
        self.client.handle_input(&StunMessage::read(bytes).unwrap(), now, &mut || next(ids));
    }

    /// Exchanges messages until the client has nothing left to send, and returns its events.
    fn exchange(&mut self, now: Now) -> Vec<Event> {
        loop {
            let sent = self.poll(now);
            if sent.is_empty() {
                return core::iter::from_fn(|| self.client.poll_event()).collect();
            }
            for request in sent {
                let answer = self.answer(&request);
                self.handle_input(&answer, now);
            }
        }
    }

    fn allocated() -> Self {
        let mut fixture = Self::new();
        let allocated = Event::Allocated { relayed: address(RELAYED), mapped: address(MAPPED) };
        assert_eq!(fixture.exchange(at(0)), [allocated]);
        fixture.requests.clear();
        fixture
    }
}

fn next(ids: &mut u64) -> TransactionId {
    *ids += 1;
    let mut transaction = TransactionId::default();
    transaction[..8].copy_from_slice(&ids.to_be_bytes());
    transaction
}

#[test]
fn allocation_is_refreshed_and_released() {
    let mut fixture = TurnFixture::allocated();
    assert_eq!(fixture.client.next_timeout(), Some(at(15)));
    assert_eq!(fixture.exchange(at(14)), []);
    fixture.exchange(at(15));
    assert_eq!((&fixture.requests[..], fixture.client.next_timeout()), (&[StunMethod::Refresh][..], Some(at(30))));
    fixture.lifetime = 0;
    fixture.exchange(at(30));
    assert_eq!(fixture.client.next_timeout(), Some(at(31)), "a zero lifetime must not cause a busy loop");
    let end = fixture.client.release(&[9; 12]).unwrap();
    let end = StunMessage::read(&end).unwrap();
    assert_eq!((end.method(), end.value(Attribute::LIFETIME)), (StunMethod::Refresh, Some(&[0; 4][..])));
}

#[test]
fn stale_nonce_retries_are_limited() {
    let mut fixture = TurnFixture::allocated();
    fixture.nonce = "second";
    assert_eq!(fixture.exchange(at(15)), []);
    assert_eq!(fixture.requests, [StunMethod::Refresh, StunMethod::Refresh]);
    let mut stale = TurnFixture::new();
    let mut events = Vec::new();
    for nonce in ["a", "b", "c", "d", "e", "f"] {
        let Some(request) = stale.poll(at(0)).pop() else { break };
        stale.nonce = nonce;
        let answer = stale.answer(&request);
        stale.handle_input(&answer, at(0));
        events.extend(stale.client.poll_event());
    }
    assert_eq!(events, [Event::Failed(AllocationError::Code(438))]);
}

#[test]
fn wrong_password_is_reported() {
    let mut fixture = TurnFixture::new();
    fixture.password = "another";
    assert_eq!(fixture.exchange(at(0)), [Event::Failed(AllocationError::Credentials)]);
    assert_eq!((fixture.client.next_timeout(), fixture.poll(at(100)).len()), (None, 0));
}

#[test]
fn lost_allocation_or_timeout_fails_client() {
    let mut forgotten = TurnFixture::allocated();
    forgotten.errors.push((StunMethod::Refresh, 437));
    assert_eq!(forgotten.exchange(at(15)), [Event::Failed(AllocationError::Code(437))]);
    let mut silent = TurnFixture::allocated();
    let mut sent = 0;
    while let Some(now) = silent.client.next_timeout() {
        sent += silent.poll(now).len();
    }
    assert_eq!((sent, silent.client.poll_event()), (7, Some(Event::Failed(AllocationError::Silent))));
}

#[test]
fn forged_responses_are_ignored() {
    let mut fixture = TurnFixture::new();
    let first = fixture.poll(at(0)).pop().unwrap();
    let challenge = fixture.answer(&first);
    fixture.handle_input(&challenge, at(0));
    let request = fixture.poll(at(0)).pop().unwrap();
    let transaction = StunMessage::read(&request).unwrap().transaction();
    let forged = |key: &[u8], transaction: &TransactionId| {
        let mut writer = StunWriter::new(StunMethod::Allocate, Class::Success, transaction);
        writer.address(Attribute::XOR_RELAYED_ADDRESS, address(RELAYED));
        writer.address(Attribute::XOR_MAPPED_ADDRESS, address(MAPPED));
        writer.keyed(key)
    };
    fixture.handle_input(&forged(b"a guess", &transaction), at(0));
    fixture.handle_input(&forged(&fixture.key(), &[7; 12]), at(0));
    assert_eq!(fixture.client.poll_event(), None);
    let right = forged(&fixture.key(), &transaction);
    fixture.handle_input(&right, at(0));
    assert!(matches!(fixture.client.poll_event(), Some(Event::Allocated { .. })));
}

#[test]
fn permissions_are_renewed_while_needed() {
    let mut fixture = TurnFixture::allocated();
    fixture.client.permit([ip(1), ip(2), "2001:db8::1".parse().unwrap()], at(0));
    fixture.exchange(at(0));
    assert_eq!(fixture.requests, [StunMethod::CreatePermission; 2], "the IPv6 peer is skipped");
    fixture.requests.clear();
    fixture.client.permit([ip(2)], at(1));
    fixture.exchange(at(240));
    assert_eq!(fixture.requests, [StunMethod::Refresh, StunMethod::CreatePermission]);
    fixture.errors.push((StunMethod::CreatePermission, 403));
    fixture.client.permit([ip(2), ip(3)], at(241));
    assert_eq!(fixture.exchange(at(241)), [Event::Refused(ip(3), 403)]);
    assert_eq!(fixture.exchange(at(242)), [], "a refused permission is not retried immediately");
    fixture.client.permit((0..5_000).map(ip), at(250));
    assert_eq!(fixture.poll(at(250)).len(), PEERS_MAX - 2);
}

#[test]
fn each_peer_gets_its_own_channel() {
    let mut fixture = TurnFixture::allocated();
    let (one, two) = (address("192.0.2.1:5000"), address("192.0.2.2:5000"));
    fixture.client.bind(one, at(0));
    fixture.client.bind(one, at(0));
    fixture.client.bind(two, at(0));
    fixture.client.bind(address("[2001:db8::1]:5000"), at(0));
    assert_eq!(fixture.exchange(at(0)), [Event::Bound(one, 0x4000), Event::Bound(two, 0x4001)]);
    fixture.client.unbind(one);
    fixture.requests.clear();
    assert_eq!(fixture.exchange(at(300)), [], "renewing a channel emits no event");
    assert_eq!(fixture.requests, [StunMethod::Refresh, StunMethod::ChannelBind]);
    fixture.errors.push((StunMethod::ChannelBind, 400));
    assert_eq!(fixture.exchange(at(600)), [Event::Unbound(two)]);
    fixture.errors.clear();
    assert_eq!(fixture.exchange(at(900)), [Event::Bound(two, 0x4001)]);
    let bind_many = |fixture: &mut TurnFixture, now| {
        (0..5_000).for_each(|port| fixture.client.bind(SocketAddr::new(ip(9), port), now));
    };
    bind_many(&mut fixture, at(901));
    let bound = fixture.exchange(at(901));
    assert_eq!(bound.len(), PEERS_MAX - 1);
    let numbers = bound.iter().map(|event| if let Event::Bound(_, number) = event { *number } else { 0 });
    let numbers: std::collections::BTreeSet<u16> = numbers.collect();
    assert_eq!((numbers.len(), numbers.first()), (PEERS_MAX - 1, Some(&0x4002)), "numbers are not reused early");
}

#[test]
fn data_framing_round_trips() {
    let peer = address("192.0.2.1:5000");
    let sent = send_indication(&[1; 12], peer, b"hello");
    let message = StunMessage::read(&sent).unwrap();
    assert_eq!(
        (message.address(Attribute::XOR_PEER_ADDRESS), message.value(Attribute::DATA)),
        (Some(peer), Some(&b"hello"[..]))
    );
    let mut data = StunWriter::new(StunMethod::Data, Class::Indication, &[1; 12]);
    data.address(Attribute::XOR_PEER_ADDRESS, peer);
    data.attribute(Attribute::DATA, b"hello");
    let data = data.plain();
    assert!(matches!(read(&data), Some(TurnMessage::Data(from, b"hello")) if from == peer));
    for is_stream in [false, true] {
        let mut out = Vec::new();
        write_channel(&mut out, 0x4001, b"hello", is_stream);
        assert!(matches!(read(&out), Some(TurnMessage::Channel(0x4001, b"hello"))));
        assert_eq!(out.len(), if is_stream { 12 } else { 9 });
        assert_eq!(stream_length(&out), Ok(Some(12)));
    }
    assert_eq!((stream_length(&data), stream_length(&data[..3])), (Ok(Some(data.len())), Ok(None)));
    assert_eq!(
        stream_length(b"HTTP/1.1"),
        Ok(Some((4 + 0x5450_usize).next_multiple_of(4))),
        "only the first two bits are checked"
    );
    assert_eq!(stream_length(&[0x80; 8]), Err(InvalidTurnMessage));
}

#[test]
fn truncated_or_oversized_data_is_dropped() {
    let mut out = Vec::new();
    write_channel(&mut out, 0x4001, &[0; 70_000], false);
    assert!(out.is_empty());
    write_channel(&mut out, 0x4001, b"hello", false);
    for length in 0..out.len() {
        assert!(read(&out[..length]).is_none());
    }
    assert!(read(&[0x50, 0, 0, 0]).is_none(), "the channel number is out of range");
}

proptest! {
    #[test]
    fn arbitrary_responses_keep_state_bounded(
        responses in proptest::collection::vec((proptest::collection::vec(any::<u8>(), 0..120), 0..1_500_u16, any::<bool>()), 0..20),
    ) {
        let mut fixture = TurnFixture::allocated();
        fixture.client.permit([ip(1)], at(0));
        fixture.client.bind(address("192.0.2.1:5000"), at(0));
        let (mut now, mut kinds) = (Now::default(), [0x0103_u16, 0x0113, 0x0104, 0x0114, 0x0108, 0x0118, 0x0109, 0x0119, 0x0017].into_iter().cycle());
        for (mut bytes, step, is_matching) in responses {
            now = now.after(Duration::from_secs(step.into()));
            let requests = fixture.poll(now);
            bytes.resize(bytes.len().next_multiple_of(4).max(20), 0);
            let length = (bytes.len() - 20) as u16;
            bytes[..2].copy_from_slice(&kinds.next().unwrap_or_default().to_be_bytes());
            bytes[2..4].copy_from_slice(&length.to_be_bytes());
            bytes[4..8].copy_from_slice(&0x2112_a442_u32.to_be_bytes());
            if let Some(requests) = requests.first().filter(|_| is_matching) {
                bytes[8..20].copy_from_slice(&requests[8..20]);
            }
            let _ = stream_length(&bytes);
            if let Some(TurnMessage::Message(message)) = read(&bytes) {
                let ids = &mut fixture.ids;
                fixture.client.handle_input(&message, now, &mut || next(ids));
            }
            prop_assert!(fixture.poll(now).len() <= 3);
        }
    }
}
