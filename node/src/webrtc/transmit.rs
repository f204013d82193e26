//! What a session sends, whichever candidate pair it takes.

use std::cell::Cell;
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use weft_cluster::metrics::LatencySample;
use weft_proto::webrtc::ice::{CandidatePair, LocalEndpoint};

use super::dtls::DtlsTransport;
use super::mux::Mux;
use super::srtp::PacketIndex;
use super::tcp::IceTcpWrite;
use crate::session::record::SessionCounters;
use crate::worker::udp::{UdpPort, gso_runs};

/// What a session sends: the packets of a turn one behind the other, so that those of one size leave together.
pub(super) struct Transmitter {
    /// None where media goes over TCP only.
    pub(super) port: Option<Rc<UdpPort>>,
    /// Knows connections by TCP.
    mux: Arc<Mux>,
    buffer: Vec<u8>,
    sizes: Vec<usize>,
    /// What the socket did not take yet.
    pending: VecDeque<PendingTransmit>,
    /// Ends when all that was pushed has left.
    pub(super) latency_sample: Option<LatencySample>,
}

struct PendingTransmit {
    pair: CandidatePair,
    bytes: Bytes,
    segment: Option<usize>,
}

/// A packet behind the other, and their sizes.
type PacketBuffer = (Vec<u8>, Vec<usize>);

/// Bytes of a room that is kept: a burst's is not.
const ROOM_BYTES_MAX: usize = 256 << 10;

thread_local! {
    /// What the sessions of a worker write into, one after the other: thousands of readers must not have a room each.
    static ROOM: Cell<Option<PacketBuffer>> = const { Cell::new(None) };
}

fn take_room() -> PacketBuffer {
    ROOM.take().unwrap_or_default()
}

fn give_back(mut buffer: Vec<u8>, mut sizes: Vec<usize>) {
    if buffer.capacity() <= ROOM_BYTES_MAX {
        buffer.clear();
        sizes.clear();
        ROOM.set(Some((buffer, sizes)));
    }
}

impl Transmitter {
    pub(super) const fn new(port: Option<Rc<UdpPort>>, mux: Arc<Mux>) -> Self {
        Self { port, mux, buffer: Vec::new(), sizes: Vec::new(), pending: VecDeque::new(), latency_sample: None }
    }

    /// A packet for the candidate pair that media takes.
    pub(super) fn push(&mut self, packet: &[u8]) {
        if self.sizes.is_empty() {
            (self.buffer, self.sizes) = take_room();
        }
        self.buffer.extend_from_slice(packet);
        self.sizes.push(packet.len());
    }

    /// The same for a packet of media that `write` appends to what it is given. Its bytes as it is sent; `None`, and nothing is sent,
    /// where it cannot be protected.
    pub(super) fn protect(
        &mut self,
        dtls: &mut DtlsTransport,
        index: PacketIndex,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Option<usize> {
        if self.sizes.is_empty() {
            (self.buffer, self.sizes) = take_room();
        }
        let start = self.buffer.len();
        write(&mut self.buffer);
        if dtls.protect_rtp(index, &mut self.buffer, start).is_none() {
            self.buffer.truncate(start);
            return None;
        }
        let size = self.buffer.len() - start;
        self.sizes.push(size);
        Some(size)
    }

    /// The same for plain RTCP.
    pub(super) fn push_rtcp(&mut self, plain: &[u8], dtls: &mut DtlsTransport, counters: &SessionCounters) {
        if let Some(protected) = dtls.protect_rtcp(plain) {
            SessionCounters::add(&counters.outbound_rtcp, 1);
            self.push(&protected);
        }
    }

    /// What was pushed, for tests.
    #[cfg(test)]
    pub(super) fn take(&mut self) -> Vec<Vec<u8>> {
        let mut rest = core::mem::take(&mut self.buffer);
        core::mem::take(&mut self.sizes)
            .into_iter()
            .map(|size| {
                let after = rest.split_off(size);
                core::mem::replace(&mut rest, after)
            })
            .collect()
    }

    /// Sends one datagram at once. What does not leave now is lost, as on any network: its protocol says it again.
    pub(super) fn send(&self, pair: CandidatePair, datagram: &[u8]) {
        self.try_send(pair, datagram, None);
    }

    /// Sends what was pushed; says how many bytes that were.
    pub(super) fn flush(&mut self, pair: CandidatePair) -> usize {
        if self.sizes.is_empty() {
            return 0;
        }
        for (range, segment) in gso_runs(self.sizes.iter().copied()) {
            let bytes = &self.buffer[range];
            let sent = if self.pending.is_empty() { self.try_send(pair, bytes, segment) } else { 0 };
            if sent == bytes.len() {
                continue;
            }
            let bytes = Bytes::copy_from_slice(&bytes[sent..]);
            self.pending.push_back(PendingTransmit { pair, bytes, segment });
        }
        if let LocalEndpoint::Tcp(id) = pair.from
            && let Some(sample) = self.latency_sample.take()
        {
            self.mux.write(id, IceTcpWrite::Sample(sample));
        }
        let sent = self.buffer.len();
        give_back(core::mem::take(&mut self.buffer), core::mem::take(&mut self.sizes));
        sent
    }

    /// How many of the bytes are done with; the socket takes the rest later.
    fn try_send(&self, pair: CandidatePair, bytes: &[u8], segment: Option<usize>) -> usize {
        let from = match pair.from {
            LocalEndpoint::Udp(from) => from,
            LocalEndpoint::Tcp(id) => {
                let packets = bytes.chunks(segment.unwrap_or(bytes.len()).max(1));
                packets.for_each(|packet| self.mux.write(id, IceTcpWrite::Packet(Bytes::copy_from_slice(packet))));
                return bytes.len();
            }
            LocalEndpoint::Relay(number) => {
                let relay = self.mux.relay(number);
                let packets = bytes.chunks(segment.unwrap_or(bytes.len()).max(1));
                relay.iter().for_each(|relay| packets.clone().for_each(|packet| relay.send(pair.to, packet)));
                return bytes.len();
            }
        };
        self.port.as_ref().map_or(bytes.len(), |port| port.try_send_from(from, pair.to, bytes, segment).unwrap_or(0))
    }

    pub(super) fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(PendingTransmit { pair, bytes, segment }) = self.pending.front() {
            let sent = self.try_send(*pair, bytes, *segment);
            match (&self.port, self.pending.front_mut()) {
                (Some(port), _) if sent == 0 => ready!(port.poll_writable(cx))?,
                (Some(_), Some(pending)) if sent < pending.bytes.len() => pending.bytes.advance(sent),
                _ => drop(self.pending.pop_front()),
            }
        }
        if let Some(sample) = self.latency_sample.take() {
            sample.finish();
        }
        Poll::Ready(Ok(()))
    }
}
