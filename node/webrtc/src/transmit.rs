//! Sends a session's packets over any kind of candidate pair.

use std::cell::Cell;
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use weft_cluster::metrics::LatencySample;
use weft_media::srtp::gcm::PacketIndex;
use weft_proto::webrtc::ice::{CandidatePair, LocalEndpoint};
use weft_serve::io::worker::udp::{UdpPort, gso_runs};
use weft_serve::session::registry::SessionCounters;

use super::dtls::DtlsTransport;
use super::mux::Mux;
use super::tcp::IceTcpWrite;

/// Buffers a session's outgoing packets contiguously, so that those of equal size can be sent in one batch.
pub(super) struct Transmitter {
    /// `None` if media uses TCP only.
    pub(super) port: Option<Rc<UdpPort>>,
    /// Provides the TCP connections and TURN relays.
    mux: Arc<Mux>,
    buffer: Vec<u8>,
    sizes: Vec<usize>,
    /// Data that the socket has not accepted yet.
    pending: VecDeque<PendingTransmit>,
    /// Finished once everything pushed has been sent.
    pub(super) latency_sample: Option<LatencySample>,
}

struct PendingTransmit {
    pair: CandidatePair,
    bytes: Bytes,
    segment: Option<usize>,
}

/// Concatenated packets and their sizes.
type PacketBuffer = (Vec<u8>, Vec<usize>);

/// Largest buffer that is kept for reuse.
const SPARE_BYTES_MAX: usize = 256 << 10;

thread_local! {
    /// A buffer that the sessions of a worker share, so that thousands of readers do not need one each.
    static SPARE_BUFFER: Cell<Option<PacketBuffer>> = const { Cell::new(None) };
}

fn take_buffer() -> PacketBuffer {
    SPARE_BUFFER.take().unwrap_or_default()
}

fn recycle_buffer(mut buffer: Vec<u8>, mut sizes: Vec<usize>) {
    if buffer.capacity() <= SPARE_BYTES_MAX {
        buffer.clear();
        sizes.clear();
        SPARE_BUFFER.set(Some((buffer, sizes)));
    }
}

impl Transmitter {
    pub(super) const fn new(port: Option<Rc<UdpPort>>, mux: Arc<Mux>) -> Self {
        Self { port, mux, buffer: Vec::new(), sizes: Vec::new(), pending: VecDeque::new(), latency_sample: None }
    }

    /// Queues a packet for the selected candidate pair.
    pub(super) fn push(&mut self, packet: &[u8]) {
        if self.sizes.is_empty() {
            (self.buffer, self.sizes) = take_buffer();
        }
        self.buffer.extend_from_slice(packet);
        self.sizes.push(packet.len());
    }

    /// Encrypts and queues the RTP packet that `write` appends to the buffer. Returns its size on the wire; `None`,
    /// with nothing queued, if encryption fails.
    pub(super) fn protect(
        &mut self,
        dtls: &mut DtlsTransport,
        index: PacketIndex,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Option<usize> {
        if self.sizes.is_empty() {
            (self.buffer, self.sizes) = take_buffer();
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

    /// Encrypts and queues an RTCP packet.
    pub(super) fn push_rtcp(&mut self, plain: &[u8], dtls: &mut DtlsTransport, counters: &SessionCounters) {
        if let Some(protected) = dtls.protect_rtcp(plain) {
            SessionCounters::add(&counters.outbound_rtcp, 1);
            self.push(&protected);
        }
    }

    /// Takes the queued packets, for tests.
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

    /// Sends one datagram immediately, or drops it if the socket is full. STUN and DTLS retransmit by themselves.
    pub(super) fn send(&self, pair: CandidatePair, datagram: &[u8]) {
        self.try_send(pair, datagram, None);
    }

    /// Sends the queued packets and returns their total size.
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
        recycle_buffer(core::mem::take(&mut self.buffer), core::mem::take(&mut self.sizes));
        sent
    }

    /// Returns the number of bytes consumed. The rest must be retried when the socket is writable.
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
