//! Parses arbitrary compound RTCP packets: no panic, and the item count is bounded by the input size.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weft_proto::rtp::{RtcpItem, rtcp};
use weft_proto::time::Now;
use weft_proto::webrtc::estimate::{self, BandwidthEstimator};

fuzz_target!(|datagram: &[u8]| {
    let mut estimator = BandwidthEstimator::default();
    (0..300).for_each(|n| estimator.sent(n, 1200, Now::from_micros(u64::from(n) * 1000)));
    let items = rtcp::parse(datagram).inspect(|item| match item {
        RtcpItem::SenderReport { reports, .. } | RtcpItem::ReceiverReport { reports, .. } => {
            assert!(reports.iter().count() <= 31);
        }
        RtcpItem::Nack { lost, .. } => assert!(lost.iter().count() <= 17 * datagram.len() / 4),
        RtcpItem::ReceiverEstimate { media, .. } => assert!(media.iter().len() <= datagram.len() / 4),
        RtcpItem::TransportFeedback(feedback) => {
            assert!(feedback.arrivals().count() <= usize::from(feedback.count));
            // An arrival with a timestamp takes at least one byte; run-length coding only compresses the others.
            assert!(feedback.arrivals().filter(|arrival| arrival.at.is_some()).count() <= datagram.len());
            estimator.feedback(feedback, Now::from_micros(1_000_000));
            assert!((estimate::LEAST..=estimate::START).contains(&estimator.estimate()));
        }
        _ => {}
    });
    assert!(items.count() <= datagram.len() / 4);
});
