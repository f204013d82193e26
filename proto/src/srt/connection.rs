//! An established connection: keep-alives, shutdown and key exchange around a sender or a receiver.

use core::time::Duration;

use bytes::Bytes;

use super::handshake::{KMREQ, KMRSP, Latencies, SrtHandshake};
use super::keys::SrtKeys;
use super::packet::{Envelope, HEADER_BYTES, IP_UDP_BYTES, Numbering, SrtHeader, SrtPacketKind, control};
use super::receiver::SrtReceiver;
use super::sender::SrtSender;
use super::{BandwidthOptions, DATAGRAM_BYTES_MAX, Rejection, SrtStats};
use crate::time::Now;
use crate::ts::PACKET_BYTES;

const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// The smallest MTU that fits one transport stream packet.
const MTU_MIN: u32 = (IP_UDP_BYTES + HEADER_BYTES + PACKET_BYTES) as u32;

/// The direction of the media, from this side's view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SrtDirection {
    /// This side sends.
    Send,
    /// This side receives.
    Receive,
}

/// One side's settings.
#[derive(Clone)]
pub struct LinkOptions {
    /// The direction of the media. The handshake does not carry it.
    pub direction: SrtDirection,
    /// The minimum latency. The larger of both sides' values applies.
    pub latency: Duration,
    /// The passphrase; empty for no encryption.
    pub passphrase: String,
    /// The largest datagram to send.
    pub datagram_bytes_max: usize,
}

impl LinkOptions {
    /// The MTU to announce. A receiver takes any size, because encoders fail if their packets do not fit.
    pub(super) fn mtu(&self) -> u32 {
        let limit = if self.direction == SrtDirection::Send { self.datagram_bytes_max } else { DATAGRAM_BYTES_MAX };
        ((limit.min(DATAGRAM_BYTES_MAX) + IP_UDP_BYTES) as u32).max(MTU_MIN)
    }

    pub(super) fn negotiate(&self, peer: Latencies) -> Latencies {
        Latencies { receiving: self.latency.max(peer.sending), sending: self.latency.max(peer.receiving) }
    }
}

/// The result of a handshake.
pub(super) struct Agreement {
    pub(super) direction: SrtDirection,
    pub(super) socket_id: u32,
    pub(super) peer_socket_id: u32,
    pub(super) initial_sequence: u32,
    pub(super) mtu: u32,
    pub(super) peer_window: u32,
    pub(super) latencies: Latencies,
    /// The peer adds FEC packets to its data.
    pub(super) has_fec: bool,
    /// The origin of this side's timestamps.
    pub(super) started: Now,
    /// A timestamp of the peer, and when it arrived.
    pub(super) peer_clock: (u32, Now),
}

impl Agreement {
    /// Checks that the peer's conclusion is usable, and returns its latencies.
    pub(super) fn check(peer: &SrtHandshake) -> Result<Latencies, Rejection> {
        match (peer.unsupported, peer.latencies) {
            (Some(rejection), _) => Err(rejection),
            (None, Some(latencies)) if peer.mtu >= MTU_MIN && peer.flow_window > 0 => Ok(latencies),
            (None, _) => Err(Rejection::ROGUE),
        }
    }

    pub(super) const fn numbering(&self) -> Numbering {
        Numbering { initial: self.initial_sequence }
    }
}

/// A connection in live mode. After any input, and at [`Self::next_timeout`], call [`Self::poll_transmit`] and
/// [`Self::poll_payload`] until they have nothing more. The user decides when a silent peer is gone.
pub struct SrtConnection {
    half: Half,
    keys: Option<SrtKeys>,
    socket_id: u32,
    peer_socket_id: u32,
    mtu: u32,
    has_fec: bool,
    started: Now,
    sent_at: Now,
    heard_at: Now,
    /// A listener's response to the conclusion.
    response: Vec<u8>,
    is_response_due: bool,
    /// Key material to echo.
    key_response: Option<Vec<u8>>,
    is_shutdown_due: bool,
    is_closed: bool,
}

enum Half {
    Sender(SrtSender),
    Receiver(SrtReceiver),
}

impl SrtConnection {
    pub(super) fn new(agreement: &Agreement, keys: Option<SrtKeys>, response: Vec<u8>, now: Now) -> Self {
        let half = match agreement.direction {
            SrtDirection::Send => Half::Sender(SrtSender::new(agreement, keys.as_ref().map_or(0, SrtKeys::first_slot))),
            SrtDirection::Receive => Half::Receiver(SrtReceiver::new(agreement)),
        };
        Self {
            half,
            keys,
            socket_id: agreement.socket_id,
            peer_socket_id: agreement.peer_socket_id,
            mtu: agreement.mtu,
            has_fec: agreement.has_fec,
            started: agreement.started,
            sent_at: now,
            heard_at: now,
            response,
            is_response_due: false,
            key_response: None,
            is_shutdown_due: false,
            is_closed: false,
        }
    }

    /// Makes a socket id from a random number. 0 addresses the listener, and libsrt reserves the two high bits.
    pub const fn socket_id_from(random: u32) -> u32 {
        random >> 2 | 1
    }

    /// Queues a listener's response to the conclusion. Call it to accept, and again for each repeated conclusion.
    /// Repeats differ only in their timestamp, from which the caller derives its delivery times.
    pub const fn respond(&mut self, now: Now) {
        self.is_response_due = !self.response.is_empty();
        self.heard_at = now;
    }

    /// Handles a datagram from the peer's address.
    pub fn handle_datagram(&mut self, datagram: &[u8], now: Now) {
        let Some((header, body)) = SrtHeader::parse(datagram) else { return };
        if header.destination != self.socket_id || datagram.len() > DATAGRAM_BYTES_MAX || self.is_closed {
            return;
        }
        self.heard_at = now;
        match (header.kind, &mut self.half) {
            // An FEC packet has the message number 0, and the sequence number of a data packet.
            (SrtPacketKind::Data { message: 0, .. }, _) if self.has_fec => {}
            (SrtPacketKind::Data { sequence, key, is_retransmitted, .. }, Half::Receiver(receiver)) => {
                // Not from a shared chunk: a few held payloads could pin much memory.
                let mut payload = body.to_vec();
                let is_readable = match &self.keys {
                    Some(keys) => key != 0 && keys.apply(usize::from(key - 1), sequence, &mut payload),
                    None => key == 0,
                };
                if is_readable {
                    receiver.handle_data(sequence, header.timestamp, is_retransmitted, payload.into(), now);
                } else {
                    receiver.stats.undecrypted.add(body.len());
                }
            }
            (SrtPacketKind::Data { .. }, Half::Sender(_)) => {}
            (SrtPacketKind::Control { kind: control::SHUTDOWN, .. }, _) => self.is_closed = true,
            (SrtPacketKind::Control { kind: control::EXTENSION, subtype: KMREQ, .. }, half) => {
                // A peer that only receives announces keys too, but they protect nothing.
                let is_valid = match half {
                    Half::Receiver(receiver) => {
                        receiver.stats.keys_received += 1;
                        self.keys.as_mut().is_some_and(|keys| keys.update(body, now))
                    }
                    Half::Sender(_) => self.keys.is_some(),
                };
                self.key_response = is_valid.then(|| body.to_vec());
            }
            (SrtPacketKind::Control { kind, subtype, info }, Half::Sender(sender)) => match (kind, subtype) {
                (control::ACK, _) => sender.handle_ack(info, body, now),
                (control::NAK, _) => sender.handle_nak(body, now),
                (control::EXTENSION, KMRSP) => sender.handle_key_response(body),
                _ => {}
            },
            (SrtPacketKind::Control { kind, info, .. }, Half::Receiver(receiver)) => match kind {
                control::ACKACK => receiver.handle_ackack(info, now),
                control::DROP_REQUEST => receiver.handle_drop_request(body),
                _ => {}
            },
        }
    }

    /// Queues the transport stream packets of a unit, split into as many payloads as necessary. Their bytes are shared,
    /// except those that fill up a payload which is still queued. The unit's original decoding time, `dts_micros`, serves
    /// to measure the stream's rate.
    ///
    /// The queue refuses nothing: add to it only while [`Self::is_backlogged`] is false.
    pub fn send(&mut self, packets: &Bytes, dts_micros: i64, now: Now) {
        let Half::Sender(sender) = &mut self.half else { return };
        let payload_bytes = (self.mtu as usize - IP_UDP_BYTES - HEADER_BYTES) / PACKET_BYTES * PACKET_BYTES;
        sender.pacer.push(packets, payload_bytes, dts_micros, now);
    }

    /// Whether the queue is full, because the link or the peer is too slow for the stream.
    pub fn is_backlogged(&self) -> bool {
        matches!(&self.half, Half::Sender(sender) if sender.is_backlogged())
    }

    /// Whether any payload waits for pacing or for the peer's window.
    pub fn has_queued(&self) -> bool {
        matches!(&self.half, Half::Sender(sender) if sender.pacer.has_queued())
    }

    /// Sets the rate of a sender.
    pub const fn set_bandwidth(&mut self, options: BandwidthOptions) {
        if let Half::Sender(sender) = &mut self.half {
            sender.pacer.options = options;
        }
    }

    /// The next payload whose delivery time has come. Once the connection is closed, all are due.
    pub fn poll_payload(&mut self, now: Now) -> Option<Bytes> {
        let Half::Receiver(receiver) = &mut self.half else { return None };
        receiver.poll_payload((!self.is_closed).then_some(now))
    }

    /// Appends one datagram to `out`. Returns false if none is due.
    pub fn poll_transmit(&mut self, now: Now, out: &mut Vec<u8>) -> bool {
        let timestamp = now.since(self.started).as_micros() as u32;
        let (envelope, start) = (Envelope { timestamp, destination: self.peer_socket_id }, out.len());
        if core::mem::take(&mut self.is_response_due) {
            out.extend_from_slice(&self.response);
            out[start + 8..start + 12].copy_from_slice(&timestamp.to_be_bytes());
        } else if core::mem::take(&mut self.is_shutdown_due) {
            envelope.control(control::SHUTDOWN, 0, &[], out);
        } else if self.is_closed {
            return false;
        } else if let Some(material) = self.key_response.take() {
            envelope.header(SrtPacketKind::Control { kind: control::EXTENSION, subtype: KMRSP, info: 0 }, out);
            out.extend_from_slice(&material);
        } else {
            match &mut self.half {
                Half::Sender(sender) => sender.poll_transmit(envelope, self.keys.as_mut(), now, out),
                Half::Receiver(receiver) => receiver.poll_transmit(envelope, now, out),
            }
            if out.len() == start && now.since(self.sent_at) >= KEEPALIVE_INTERVAL {
                envelope.control(control::KEEPALIVE, 0, &[], out);
            }
        }
        let has_written = out.len() > start;
        if has_written {
            self.sent_at = now;
        }
        has_written
    }

    /// When something is due without further input.
    pub fn next_timeout(&self) -> Now {
        let own = match &self.half {
            Half::Sender(sender) => sender.next_timeout(),
            Half::Receiver(receiver) => receiver.next_timeout(),
        };
        own.into_iter().fold(self.sent_at.after(KEEPALIVE_INTERVAL), Now::min)
    }

    /// Closes the connection and queues the packet that tells the peer.
    pub const fn close(&mut self) {
        self.is_shutdown_due = !self.is_closed;
        self.is_closed = true;
    }

    /// Whether either side has closed the connection.
    pub const fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// When the peer's last packet arrived.
    pub const fn heard_at(&self) -> Now {
        self.heard_at
    }

    /// The current statistics.
    pub fn stats(&self) -> SrtStats {
        let stats = match &self.half {
            Half::Sender(sender) => sender.stats(),
            Half::Receiver(receiver) => receiver.stats(),
        };
        SrtStats { mtu: self.mtu, ..stats }
    }

    /// Sets the number of packets after which a sender changes its key.
    pub fn set_key_lifetime(&mut self, packets: u32) {
        if let Half::Sender(sender) = &mut self.half {
            sender.set_key_lifetime(packets.into());
        }
    }
}
