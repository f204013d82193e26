//! The reading side of a session: passes the fabric's deliveries to its sender.

use weft_cluster::stream::Delivery;
use weft_proto::rtsp::machine::RtpInfo;
use weft_proto::time::Now;
use weft_serve::io::worker::tcp::WriteQueue;
use weft_serve::session::reading::Reading;
use weft_serve::session::registry::SessionCounters;

use super::send::PacketSender;

/// The state of a playing session.
pub(super) struct Player {
    pub(super) reading: Reading,
    pub(super) sender: PacketSender,
    /// The first batch, read before the PLAY response, and the time when the next is due.
    first: Option<(Vec<Delivery>, Option<Now>)>,
}

impl Player {
    pub(super) const fn new(reading: Reading, sender: PacketSender) -> Self {
        Self { reading, sender, first: None }
    }

    /// Reads the first batch and returns each track's RTP timestamp at its start, or at path time `now_micros` if it is
    /// empty. Multi-track players need these before the first packet (RFC 2326 section 12.33).
    pub(super) fn begin(&mut self, now_micros: i64) -> Vec<RtpInfo> {
        let batch = self.reading.read();
        let rate = |track| self.sender.tracks().find(|(id, _)| *id == track).map(|(_, track)| track.rate);
        let shown = batch.iter().filter_map(|delivery| {
            let rate = rate(delivery.entry.unit.track)?;
            Some(rate.to_micros(delivery.pts(rate)))
        });
        let first = shown.min().unwrap_or(now_micros);
        self.first = Some((batch, self.reading.resume_at.take()));
        self.sender.rtp_info(first)
    }

    /// Takes the next batch from the log and sends it.
    pub(super) fn pump(&mut self, write_queue: &mut WriteQueue, counters: &SessionCounters) {
        let batch = match self.first.take() {
            Some((batch, resume_at)) => {
                self.reading.resume_at = resume_at;
                self.reading.wake();
                batch
            }
            None => self.reading.read(),
        };
        self.send_batch(batch, write_queue, counters);
    }

    /// Sends a batch that was read from the log.
    pub(super) fn send_batch(
        &mut self,
        batch: Vec<Delivery>,
        write_queue: &mut WriteQueue,
        counters: &SessionCounters,
    ) {
        let sent = self.sender.send_all(&batch, write_queue, counters);
        self.reading.recycle(batch);
        self.reading.subscription.count_sent(sent);
    }
}
