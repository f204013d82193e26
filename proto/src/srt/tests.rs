use core::time::Duration;

use bytes::Bytes;

use super::SrtDirection::{Receive, Send};
use super::testing::*;
use super::*;
use crate::time::Now;

const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

#[test]
fn larger_latency_wins() {
    for (wanted, agreed) in [(400, 400), (5, 20)] {
        let link = SimulatedLink::new(wanted, "");
        assert_eq!(link.ends.map(|end| end.stats().latency), [millis(agreed); 2]);
    }
}

#[test]
fn passphrase_rejections() {
    for (callers, own, code) in [("0123456789", "9876543210", 10), ("", "0123456789", 11), ("0123456789", "", 11)] {
        let (mut caller, conclusion) = induce(options(Send, 120, callers));
        let call = call_of(&conclusion);
        let rejection = call.accept(&options(Receive, 120, own), 9, &XorCrypto, Now::default()).err().unwrap();
        assert_eq!(caller.handle_datagram(&call.reject(rejection), Now::default()).err(), Some(Rejection(code)));
    }
}

#[test]
fn wrong_cookie_is_ignored() {
    let (_, mut conclusion) = induce(options(Send, 120, ""));
    conclusion[47] ^= 1;
    assert!(listen(&conclusion).is_none());
}

#[test]
fn vendor_extension_is_skipped() {
    let (_, conclusion) = induce(options(Send, 120, ""));
    let with = |extension: &[u8]| call_of(&[&conclusion[..64], extension, &conclusion[64..]].concat());
    let blackmagic = with(&[0xbd, 0x01, 0, 2, 1, 2, 3, 4, 5, 6, 7, 8]);
    assert_eq!((blackmagic.check(), blackmagic.stream_id()), (Ok(()), "publish:a"));
    assert_eq!(with(b"\0\x07\0\x01\0cef").check(), Err(Rejection::FILTER));
    assert_eq!(with(b"\0\x06\0\x01elif").check(), Err(Rejection::CONGESTION));
    assert_eq!(with(&[0xbd, 0x01, 0xff, 0xff]).check(), Err(Rejection::ROGUE));
}

#[test]
fn repeated_conclusion_gets_the_same_response() {
    let (mut caller, first) = induce(options(Send, 120, "0123456789"));
    let later = Now::default().after(millis(250));
    let second = caller.poll_transmit(later).unwrap();
    assert_eq!(call_of(&first).identity(), call_of(&second).identity());
    let own = options(Receive, 120, "0123456789");
    let mut connection = call_of(&first).accept(&own, 9, &XorCrypto, Now::default()).unwrap();
    let [first, second] = [Now::default(), later].map(|now| {
        connection.respond(now);
        transmit(&mut connection, now).remove(0)
    });
    assert_eq!(first[12..], second[12..]);
}

#[test]
fn delivery_waits_for_the_latency() {
    let mut link = SimulatedLink::new(120, "");
    link.run(1_000, 10);
    assert_eq!(link.finish(), 0);
    assert!(link.delivered.iter().all(|(number, at)| at.micros() == (u64::from(*number) * 10 + 120) * 1_000));
    assert_eq!(link.ends[0].stats().retransmitted.packets, 0);
}

#[test]
fn loss_is_repaired() {
    let mut link = SimulatedLink::new(450, "");
    (link.delay, link.loss_percent) = (millis(50), 5);
    link.run(30_000, 4);
    assert_eq!(link.finish(), 0);
    let [sender, receiver] = link.ends.map(|end| end.stats());
    assert!(receiver.lost.packets > 300, "{receiver:?}");
    assert!(sender.retransmitted.packets < receiver.lost.packets * 3 / 2, "{sender:?}");
    assert!(receiver.round_trip.abs_diff(millis(100)) < millis(5));
}

#[test]
fn late_packets_are_dropped() {
    let mut link = SimulatedLink::new(120, "");
    link.run(1_000, 10);
    link.loss_percent = 100;
    link.run(3_000, 10);
    link.loss_percent = 0;
    link.run(1_000, 10);
    let missing = link.finish();
    // The sender keeps packets for one second, so it can still repair the end of the outage.
    assert!((195..=205).contains(&missing), "{missing}");
    assert_eq!(link.ends[1].stats().dropped.packets, missing as u64);
    assert_eq!(link.ends[0].stats().buffered.packets, 0);
}

#[test]
fn long_latency_bridges_an_outage() {
    let mut link = SimulatedLink::new(6_000, "");
    link.delay = millis(150);
    link.run(2_000, 5);
    link.loss_percent = 100;
    link.run(5_000, 5);
    link.loss_percent = 0;
    link.run(2_000, 5);
    assert_eq!(link.finish(), 0);
    // The only pause is the time that the retransmissions take to send.
    assert_eq!(
        link.delivered.windows(2).map(|pair| pair[1].1.since(pair[0].1)).find(|pause| *pause > millis(60)),
        None
    );
}

#[test]
fn lost_last_packet_is_probed() {
    let mut link = SimulatedLink::new(400, "");
    link.run(500, 10);
    link.loss_percent = 100;
    link.run(1, 1);
    link.loss_percent = 0;
    assert_eq!(link.finish(), 0);
}

#[test]
fn key_refresh_under_loss() {
    let mut link = SimulatedLink::new(400, "0123456789");
    link.ends[0].set_key_lifetime(100);
    (link.delay, link.loss_percent) = (millis(10), 10);
    link.run(5_000, 2);
    assert_eq!(link.finish(), 0);
    assert!(link.delivered.iter().map(|(number, _)| *number).eq(0..link.sent));
    let receiver = link.ends[1].stats();
    assert!(receiver.keys_received > 10 && receiver.undecrypted.packets == 0, "{receiver:?}");
}

#[test]
fn plain_packet_is_refused_under_encryption() {
    let mut link = SimulatedLink::new(120, "0123456789");
    link.ends[0].send(&Bytes::from_static(b"data"), 0, link.now);
    let mut packet = transmit(&mut link.ends[0], link.now).remove(0);
    assert_ne!(&packet[16..], b"data");
    packet[4] &= !0x18;
    link.ends[1].handle_datagram(&packet, link.now);
    assert_eq!((link.ends[1].stats().undecrypted.packets, link.ends[1].stats().unique.packets), (1, 0));
}

#[test]
fn follows_drift_and_timestamp_wrap() {
    for skew_ppm in [-1_000, 1_000] {
        let mut link = SimulatedLink::new(120, "");
        (link.skew_ppm, link.now) = (skew_ppm, Now::from_micros((1 << 32) - 20_000_000));
        link.run(40_000, 20);
        let sent_at = link.now;
        link.run(1, 1);
        assert_eq!(link.finish(), 0);
        assert!(link.delivered.last().unwrap().1.since(sent_at).abs_diff(millis(120)) < millis(5));
    }
}

#[test]
fn window_bounds_the_packets_in_flight() {
    let mut link = SimulatedLink::new(5_000, "");
    (0..40_000).for_each(|_| _ = link.send(4, 0));
    (1..500).for_each(|step| drop(transmit(&mut link.ends[0], link.now.after(millis(step)))));
    assert_eq!(link.ends[0].stats().in_flight, crate::limits::SRT_WINDOW_PACKETS_MAX as u64);
    assert!(link.ends[0].is_backlogged());
}

#[test]
fn fec_offer_is_answered_and_its_packets_are_ignored() {
    let (_, conclusion) = induce(options(Send, 120, ""));
    let mut offer = *b"fec,cols:10,arq:never\0\0\0";
    offer.chunks_mut(4).for_each(<[u8]>::reverse);
    let call = call_of(&[&conclusion[..], &[0, 7, 0, 6], &offer].concat());
    let now = Now::default();
    let mut receiver = call.accept(&options(Receive, 120, ""), 9, &XorCrypto, now).unwrap();
    receiver.respond(now);
    let response = handshake::SrtHandshake::parse(&transmit(&mut receiver, now)[0][16..]).unwrap();
    assert_eq!(response.extension & 4, 4, "libsrt looks for the filter only with this flag");
    assert!(
        transmit(&mut receiver, now).is_empty()
            && response.filter.ends_with("cols:10,rows:1,layout:staircase,arq:always")
    );
    for (message, payload) in [(0, b"fec "), (1, b"data")] {
        let header = [response.initial_sequence, 0xc000_0000 | message, 0, 9].map(u32::to_be_bytes).concat();
        receiver.handle_datagram(&[&header[..], payload].concat(), now);
    }
    assert_eq!(receiver.poll_payload(now.after(millis(120))).unwrap(), &b"data"[..]);
}

#[test]
fn shutdown_releases_held_payloads() {
    let mut link = SimulatedLink::new(5_000, "");
    link.run(100, 10);
    link.ends[0].close();
    let shutdown = transmit(&mut link.ends[0], link.now).remove(0);
    link.ends[1].handle_datagram(&shutdown, link.now);
    assert!(link.ends[1].is_closed());
    assert_eq!(core::iter::from_fn(|| link.ends[1].poll_payload(link.now)).count(), 10);
}

#[test]
fn stale_nak_requests_no_drop() {
    let mut link = SimulatedLink::new(400, "");
    link.send(1_316 * 2, 0);
    let packets = transmit(&mut link.ends[0], link.now);
    link.ends[1].handle_datagram(&packets[1], link.now);
    let nak = transmit(&mut link.ends[1], link.now).remove(0);
    link.ends[1].handle_datagram(&packets[0], link.now);
    let later = link.now.after(millis(20));
    for datagram in transmit(&mut link.ends[1], later).iter().chain([&nak]) {
        link.ends[0].handle_datagram(datagram, later);
    }
    let types: Vec<u8> = transmit(&mut link.ends[0], later).iter().map(|packet| packet[1]).collect();
    assert_eq!(types, [6], "only the ACKACK");
}

#[test]
fn early_loss_is_repaired_without_a_second_request() {
    let mut link = SimulatedLink::new(400, "");
    let ([sender, receiver], start) = (&mut link.ends, link.now);
    sender.send(&vec![0; 1_316 * 5].into(), 0, start);
    let packets = transmit(sender, start);
    for arrived in [0, 2, 4] {
        receiver.handle_datagram(&packets[arrived], start.after(millis(50)));
    }
    for datagram in transmit(receiver, start.after(millis(50))) {
        sender.handle_datagram(&datagram, start.after(millis(100)));
    }
    // The retransmissions are lost, and the receiver stays silent.
    transmit(sender, start.after(millis(100)));
    for datagram in transmit(sender, start.after(millis(230))) {
        receiver.handle_datagram(&datagram, start.after(millis(280)));
    }
    assert_eq!(receiver.stats().unique.packets, 5);
}
