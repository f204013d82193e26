//! The statistics of a connection.

use core::time::Duration;

/// A number of packets and their payload bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PacketTally {
    /// Packets.
    pub packets: u64,
    /// Payload bytes. For packets that never arrived, an estimate.
    pub bytes: u64,
}

impl PacketTally {
    pub(super) const fn add(&mut self, bytes: usize) {
        self.add_many(1, bytes);
    }

    pub(super) const fn add_many(&mut self, packets: u64, bytes_each: usize) {
        self.packets = self.packets.saturating_add(packets);
        self.bytes = self.bytes.saturating_add(packets.saturating_mul(bytes_each as u64));
    }
}

/// Totals since the handshake, and the current state. A connection either sends or receives data, and the fields
/// describe that direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SrtStats {
    /// All data packets, including retransmissions.
    pub total: PacketTally,
    /// Distinct data packets.
    pub unique: PacketTally,
    /// Retransmissions.
    pub retransmitted: PacketTally,
    /// Packets that were missing at the receiver, whether or not they were repaired.
    pub lost: PacketTally,
    /// Packets given up because they would be too late. A sender does not learn of all that the receiver gives up.
    pub dropped: PacketTally,
    /// Packets that arrived after their turn.
    pub belated: PacketTally,
    /// Packets without a usable key.
    pub undecrypted: PacketTally,
    /// Packets that wait for their delivery time, or for an acknowledgement.
    pub buffered: PacketTally,
    /// The time that the buffered packets span. For a sender, this includes `queued_span`.
    pub buffered_span: Duration,
    /// The time needed to send the packets that have not left yet.
    pub queued_span: Duration,
    /// The total time during which packets were in flight.
    pub busy: Duration,
    /// The sum of the times by which the belated packets missed their turn.
    pub belated_by: Duration,
    /// The rate at which a sender is paced, in bytes per second with all headers.
    pub rate_limit: u64,
    /// The time that a full packet takes at that rate.
    pub send_period: Duration,
    /// The receiver's estimate of the link's capacity, in bytes per second with all headers; 0 if unknown.
    pub capacity: u64,
    /// Packets sent and not acknowledged.
    pub in_flight: u64,
    /// Packets for which the receiver has space.
    pub window: u64,
    /// Acknowledgements.
    pub acks: u64,
    /// Loss reports.
    pub naks: u64,
    /// Key material messages sent after the handshake.
    pub keys_sent: u64,
    /// Key material messages received after the handshake.
    pub keys_received: u64,
    /// The smoothed round-trip time.
    pub round_trip: Duration,
    /// The negotiated latency.
    pub latency: Duration,
    /// The negotiated MTU.
    pub mtu: u32,
}
