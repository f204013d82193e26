//! MediaMTX's names and labels for sessions, connections and muxers. Dashboards depend on them, so they never change.

use weft_serve::session::registry::SessionCounters;

use self::FigureValue::{Counter, CounterField, Gauge, GaugeField};

/// The series of one kind of item.
pub(super) struct SeriesGroup {
    /// The name of the per-item gauge, and the prefix of the other series. Without its underscore, it names the API
    /// list.
    pub(super) name: &'static str,
    pub(super) labels: &'static [&'static str],
    pub(super) figures: &'static [&'static [Figure]],
}

/// One metric of an item.
pub(super) struct Figure {
    /// The current suffix and any deprecated one, separated by spaces.
    pub(super) suffixes: &'static str,
    pub(super) help: &'static str,
    pub(super) value: FigureValue,
}

/// A metric's type and accessor.
pub(super) enum FigureValue {
    Counter(fn(&SessionCounters<u64>) -> u64),
    Gauge(fn(&SessionCounters<u64>) -> f64),
    /// The field of the item in the API that is named like the suffix.
    CounterField,
    GaugeField,
}

pub(super) const GROUPS: &[SeriesGroup] = &[
    group("hls_sessions", &["id", "path", "remoteAddr"], &[&[Figure { suffixes: "outbound_bytes", ..SENT }]]),
    group("hls_muxers", &["name"], &[&[SENT, DISCARDED]]),
    group("rtsp_conns", &["id"], &[BYTES]),
    group("rtsp_sessions", SESSION, &[BYTES, PACKETS, PACKET_ERRORS]),
    group("rtsps_conns", &["id"], &[BYTES]),
    group("rtsps_sessions", SESSION, &[BYTES, PACKETS, PACKET_ERRORS]),
    group("rtmp_conns", SESSION, &[BYTES, &[DISCARDED]]),
    group("rtmps_conns", SESSION, &[BYTES, &[DISCARDED]]),
    group("webrtc_sessions", SESSION, &[BYTES, PACKETS, &[DISCARDED]]),
    group("srt_conns", SESSION, &[LINK, &[DISCARDED]]),
    group(FORWARDS, &["id", "path", "protocol", "state"], &[&[Figure { suffixes: "outbound_bytes", ..SENT }]]),
    group(
        "moq_sessions",
        SESSION,
        &[&[Figure { suffixes: "inbound_bytes", ..RECEIVED }, Figure { suffixes: "outbound_bytes", ..SENT }]],
    ),
];

pub(super) const FORWARDS: &str = "forward_dests";

pub(super) const NOT_SERVED: &str = "Always 0: this version lacks the feature.";

const SESSION: &[&str] = &["id", "path", "remoteAddr", "state"];

const SENT: Figure = figure("outbound_bytes bytes_sent", "Bytes sent.", Counter(|of| of.outbound_bytes));

const DISCARDED: Figure =
    figure("outbound_frames_discarded", "Frames skipped for a slow reader.", Counter(|of| of.outbound_discarded));

const RECEIVED: Figure = figure("inbound_bytes bytes_received", "Bytes received.", Counter(|of| of.inbound_bytes));

const BYTES: &[Figure] = &[RECEIVED, SENT];

const PACKETS: &[Figure] = &[
    figure("inbound_rtp_packets rtp_packets_received", "RTP packets received.", Counter(|of| of.inbound_packets)),
    figure("inbound_rtp_packets_lost rtp_packets_lost", "RTP packets that never came.", Counter(|of| of.inbound_lost)),
    figure("inbound_rtp_packets_jitter rtp_packets_jitter", "Jitter in clock ticks.", Gauge(SessionCounters::jitter)),
    figure("inbound_rtcp_packets rtcp_packets_received", "RTCP packets received.", Counter(|of| of.inbound_rtcp)),
    figure("outbound_rtp_packets rtp_packets_sent", "RTP packets sent.", Counter(|of| of.outbound_packets)),
    figure("outbound_rtcp_packets rtcp_packets_sent", "RTCP packets sent.", Counter(|of| of.outbound_rtcp)),
];

const PACKET_ERRORS: &[Figure] = &[
    figure("inbound_rtp_packets_in_error rtp_packets_in_error", "Bad RTP packets.", Counter(|of| of.inbound_in_error)),
    figure(
        "inbound_rtcp_packets_in_error rtcp_packets_in_error",
        "Bad RTCP packets.",
        Counter(|of| of.inbound_rtcp_in_error),
    ),
    figure("outbound_rtp_packets_reported_lost", "Packets the reader lost.", Counter(|of| of.outbound_reported_lost)),
    Figure { suffixes: "outbound_rtp_packets_discarded", ..DISCARDED },
];

const LINK: &[Figure] = &[
    figure(
        "bytes_received bytes_received_belated bytes_received_drop bytes_received_loss bytes_received_retrans \
         bytes_received_undecrypt bytes_received_unique bytes_retrans bytes_send_drop bytes_sent bytes_sent_unique \
         packets_received packets_received_ack packets_received_belated \
         packets_received_drop packets_received_km packets_received_loss packets_received_nak \
         packets_received_retrans packets_received_undecrypt packets_received_unique packets_retrans \
         packets_send_drop packets_send_loss packets_sent packets_sent_ack packets_sent_km packets_sent_nak \
         packets_sent_unique us_snd_duration",
        "The connection's total of the same name in the API.",
        CounterField,
    ),
    figure(
        "bytes_avail_receive_buf bytes_avail_send_buf bytes_mss bytes_receive_buf bytes_send_buf \
         mbps_link_capacity mbps_max_bw mbps_receive_rate mbps_send_rate ms_receive_buf ms_receive_tsb_pd_delay \
         ms_rtt ms_send_buf ms_send_tsb_pd_delay packets_flight_size packets_flow_window packets_receive_buf \
         packets_received_avg_belated_time packets_received_loss_rate packets_reorder_tolerance packets_send_buf \
         packets_send_loss_rate us_packets_send_period",
        "The connection's current figure of the same name in the API.",
        GaugeField,
    ),
];

const fn group(name: &'static str, labels: &'static [&str], figures: &'static [&[Figure]]) -> SeriesGroup {
    SeriesGroup { name, labels, figures }
}

const fn figure(suffixes: &'static str, help: &'static str, value: FigureValue) -> Figure {
    Figure { suffixes, help, value }
}
