//! An SRT reader. As in a player, frames arrive after the link's latency, and each is complete when the next begins.

use std::fmt;
use std::io::ErrorKind;
use std::net::UdpSocket;

use weft_proto::media::Kind;
use weft_proto::ts::TsDemuxer;

use super::{SrtCall, now};
use crate::probe::clock::now_ns;
use crate::probe::reader::{EndpointMeter, ReaderStats};
use crate::sys::RecvBatch;

const SEI: u8 = 6;

/// A reader's connection.
pub struct SrtReader {
    pub(super) call: SrtCall,
    pub(super) demuxer: TsDemuxer,
}

impl SrtReader {
    pub(in crate::probe) const fn socket(&self) -> &UdpSocket {
        &self.call.socket
    }

    /// Reads one batch of datagrams and returns their total size, or `None` if the server's port is closed.
    pub(in crate::probe) fn receive(&mut self, batch: &mut RecvBatch) -> Option<u64> {
        let count = match batch.recv(&self.call.socket) {
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => return None,
            received => received.unwrap_or(0),
        };
        let (now, datagrams) = (now(), (0..count).map(|index| batch.datagram(index).0));
        Some(
            datagrams.inspect(|bytes| self.call.link.handle_datagram(bytes, now)).map(|bytes| bytes.len() as u64).sum(),
        )
    }

    /// Records the frames that are due and sends acknowledgements. Returns false once the connection has ended.
    pub(in crate::probe) fn advance(&mut self, stats: &mut ReaderStats, meter: &mut EndpointMeter) -> bool {
        let (now, now_ns) = (now(), now_ns());
        while let Some(payload) = self.call.link.poll_payload(now) {
            self.demuxer.push(&payload);
        }
        while let Some(found) = self.demuxer.take() {
            let unit = found.taken.unit;
            let Some(Some(track)) = self.demuxer.tracks().nth(unit.track.0.into()) else { continue };
            if track.kind() == Kind::Audio {
                stats.audio_frame((track.clock_rate.to_micros(unit.pts) / 1_000) as u32, now_ns, meter);
                continue;
            }
            let is_sei = |nal: &Vec<u8>| nal.first().is_some_and(|header| header & 0x1f == SEI);
            if let Some(sei) = unit.payload.frames().map(|nal| nal.slices().concat()).find(is_sei) {
                stats.unit(&sei, unit.pts as u32, now_ns, meter);
            }
        }
        self.call.transmit(now).is_ok()
    }
}

impl fmt::Debug for SrtReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SrtReader").finish_non_exhaustive()
    }
}
