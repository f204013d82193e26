//! Tests that units are packetized once and that each reader's output parses.

use std::sync::Arc;

use weft_cluster::Subscription;
use weft_cluster::stream::{Delivery, Entry};
use weft_proto::id::Position;
use weft_proto::media::{DateState, Tracks, UnitDate};
use weft_proto::time::WallClock;

use super::rtp::{PacketRetention, RtpEgress, RtpEgresses};
use super::rtp_reader::RtpReader;
use super::ts::{TsEgresses, TsReader};
use crate::testing::{SDP, delivered, delivered_on};

/// Like [`delivered`], with MPEG audio, because MPEG-TS cannot carry G.711.
async fn delivered_for_ts(sizes: &[usize]) -> (Subscription, Vec<Delivery>) {
    let track = weft_proto::sdp::parse(SDP.replace("AVP 0", "AVP 14").as_bytes()).unwrap().media.remove(0).track;
    delivered_on(Tracks::new(vec![track]).unwrap(), sizes).await
}

#[actix::test]
async fn readers_share_rtp_packets() {
    let (subscription, all) = delivered(&[3000, 160]).await;
    let egresses = RtpEgresses::new(PacketRetention::SHARING);
    let [one, other] = [(); 2].map(|()| egresses.of(subscription.stream(), subscription.tracks(), 1200));
    let (first, second) = (one.pack(&all[0].entry), one.pack(&all[1].entry));
    assert!(Arc::ptr_eq(&first, &other.pack(&all[0].entry)));
    assert!(first.packets().all(|packet| packet.len() <= 1200));
    assert_eq!(first.packets().map(|packet| packet.len() - 12).sum::<usize>(), 3000);
    assert_eq!(second.first_sequence, first.first_sequence.wrapping_add(first.count()));
}

#[actix::test]
async fn repacked_unit_keeps_sequence_numbers() {
    let (subscription, all) = delivered(&[160; 200]).await;
    let egress = RtpEgress::new(subscription.tracks(), 1200, PacketRetention { bytes_max: 0, retransmits: false });
    let pack_all = || all.iter().map(|delivery| egress.pack(&delivery.entry).framed().to_vec()).collect::<Vec<_>>();
    let first = Arc::downgrade(&egress.pack(&all[0].entry));
    let before = pack_all();
    assert!(first.upgrade().is_none(), "unused packets are freed");
    assert_eq!(pack_all(), before);
}

#[actix::test]
async fn only_reader_leaves_packets_only_for_retransmission() {
    let (subscription, all) = delivered(&[160; 2]).await;
    for (retention, is_kept) in [(PacketRetention::SHARING, false), (PacketRetention::RETRANSMISSION, true)] {
        let egress = RtpEgress::new(subscription.tracks(), 1200, retention);
        let shared = Arc::downgrade(&egress.pack(&all[0].entry));
        let packed = egress.pack_unshared(&all[1].entry);
        let (bytes, own) = (packed.framed().to_vec(), Arc::downgrade(&packed));
        drop(packed);
        assert_eq!([shared, own].map(|packed| packed.upgrade().is_some()), [is_kept; 2]);
        assert_eq!(*egress.pack(&all[1].entry).framed(), bytes, "a reader that joins gets the same packets");
    }
}

#[actix::test]
async fn sequence_numbers_of_old_groups_are_forgotten() {
    let (subscription, all) = delivered(&[160]).await;
    let egress = RtpEgress::new(subscription.tracks(), 1200, PacketRetention { bytes_max: 0, retransmits: false });
    let number = |index: u64| {
        let Entry { position, unit, dts_micros, arrived, tracks, .. } = &*all[0].entry;
        let entry = Entry {
            position: Position { seq: index, ..*position },
            unit: unit.clone(),
            dts_micros: *dts_micros,
            arrived: *arrived,
            marks: None,
            group_start: index.is_multiple_of(400),
            group: 0,
            generation: 0,
            publication: 0,
            date: Default::default(),
            missed: false,
            omitted_bytes: 0,
            is_relayed: false,
            tracks: tracks.clone(),
        };
        egress.pack(&entry).first_sequence
    };
    let first: Vec<u16> = (0..1000).map(number).collect();
    assert_eq!([number(400), number(900)], [first[400], first[900]]);
    assert_ne!(number(399), first[399]);
}

/// Readers keep only weak references for retransmission.
#[actix::test]
async fn history_has_overtaken_units_and_serves_late_readers() {
    let (subscription, all) = delivered(&[160; 200]).await;
    let egress = RtpEgress::new(subscription.tracks(), 1200, PacketRetention::RETRANSMISSION);
    let send = |delivery: &Delivery| Arc::downgrade(&egress.pack(&delivery.entry));
    send(&all[100]);
    let sent: Vec<_> = all.iter().map(send).collect();
    assert!(sent.iter().all(|packed| packed.upgrade().is_some()));
    assert!(all.iter().map(send).zip(&sent).all(|(late, first)| late.ptr_eq(first)));
}

#[actix::test]
async fn old_units_do_not_displace_new_ones() {
    let (subscription, all) = delivered(&[1_000; 10]).await;
    let egress = RtpEgress::new(subscription.tracks(), 1200, PacketRetention { bytes_max: 3_500, retransmits: false });
    let sent = [7, 9, 0, 8, 1].map(|index| Arc::downgrade(&egress.pack(&all[index].entry)));
    assert_eq!(sent.map(|packed| packed.upgrade().is_some()), [true, true, false, true, false]);
}

#[actix::test]
async fn steady_reports_spread_a_corrected_date() {
    const ZERO: i64 = 1_800_000_000_000_000;
    let (subscription, mut all) = delivered(&[160; 51]).await;
    for (is_steady, error_millis, expected_millis) in [(false, 800, 800), (true, 800, 1), (true, 300, 0)] {
        // The dates move after the first of a second's units.
        for (index, delivery) in all.iter_mut().enumerate() {
            let zero = WallClock::from_unix_micros(if index == 0 { ZERO } else { ZERO + error_millis * 1_000 });
            Arc::make_mut(&mut delivery.entry).date = UnitDate { zero, state: DateState::Firm };
        }
        let egress = Arc::new(RtpEgress::new(subscription.tracks(), 1200, PacketRetention::SHARING));
        let mut reader = RtpReader::with_setup(egress, subscription.tracks(), None, |_, _| Some((0, 0)));
        if is_steady {
            reader.keep_reports_steady();
        }
        all.iter().for_each(|delivery| drop(reader.number(delivery)));
        let report = reader.sender_info(reader.tracks().next().unwrap().1).unwrap();
        let moved = report.ntp.to_wall().unix_micros() - all[50].entry.dts_micros - ZERO;
        assert_eq!((moved + 500) / 1_000, expected_millis);
    }
}

fn mux_all<'a>(reader: &mut TsReader, deliveries: impl IntoIterator<Item = &'a Delivery>) -> Vec<bytes::Bytes> {
    deliveries.into_iter().map(|delivery| reader.packets(delivery).unwrap()).collect()
}

#[actix::test]
async fn late_ts_reader_rejoins_the_shared_packets() {
    let ((subscription, all), egresses) = (delivered_for_ts(&[10_000; 60]).await, TsEgresses::default());
    let [mut first, mut late] = [(); 2].map(|()| egresses.reader(subscription.stream(), Default::default()));
    let (shared, again) = (mux_all(&mut first, &all), mux_all(&mut late, &all));
    assert_eq!(shared, again);
    assert_ne!(shared[0].as_ptr(), again[0].as_ptr(), "old packets are freed");
    assert_eq!(shared[59].as_ptr(), again[59].as_ptr());
}

#[actix::test]
async fn ts_reader_that_skips_has_tables_and_no_counter_jump() {
    let ((subscription, all), egresses) = (delivered_for_ts(&[1_000; 20]).await, TsEgresses::default());
    let [mut first, mut skipping] = [(); 2].map(|()| egresses.reader(subscription.stream(), Default::default()));
    mux_all(&mut first, &all);
    let bytes = mux_all(&mut skipping, all.iter().skip(1).step_by(2)).concat();
    assert_eq!(bytes[..3], [0x47, 0x40, 0], "starts with the PAT");
    let audio = bytes.chunks(188).filter(|packet| [packet[1] & 0x1f, packet[2]] == [1, 0]);
    let counters: Vec<u8> = audio.map(|packet| packet[3] & 0xf).collect();
    assert!(counters.len() >= 60 && counters.windows(2).all(|pair| pair[1] == (pair[0] + 1) & 0xf), "{counters:?}");
}
