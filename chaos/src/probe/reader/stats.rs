//! Per-reader statistics, computed without I/O from packets and their arrival times.

use hdrhistogram::Histogram;

use super::ReceivedFrame;
use super::sequence::{SequenceStatus, SequenceTracker};
use weft_proto::rtmp::message::kind;

use crate::probe::aac;
use crate::probe::rtmp::Message;
use crate::probe::rtp::{NalFragment, RtpHeader, pieces};
use crate::probe::stamp::Stamp;

/// Time after the first frame at which the delay behind live is measured.
const SETTLED_NS: u64 = 2_000_000_000;
/// Time after joining before audio gaps count. A server may adjust timestamps while moving a reader to the live edge.
const AUDIO_SETTLED_NS: u64 = 3_000_000_000;
/// A larger timestamp jump is treated as a discontinuity, not as loss.
const AUDIO_HOLE_MAX: u32 = 60 * aac::RATE;
const VIDEO_RATE: u64 = 90_000;

/// Statistics shared by all readers of one endpoint on one thread.
#[derive(Debug)]
pub struct EndpointMeter {
    /// True during the measurement window. Latencies and gaps are only recorded then.
    pub measuring: bool,
    /// Latency above which a live unit counts as late.
    pub late_ns: u64,
    /// Microseconds from sending a unit's first byte to receiving its last.
    pub latency: Histogram<u64>,
    /// Bytes received during the measurement window.
    pub bytes: u64,
    /// Complete video units.
    pub units: u64,
    /// Units known to be missing or incomplete.
    pub lost: u64,
}

impl EndpointMeter {
    /// Creates an empty meter.
    pub fn new(late_ns: u64) -> Self {
        let latency =
            Histogram::new_with_bounds(1, 60_000_000, 3).unwrap_or_else(|_| unreachable!("constants are valid"));
        Self { measuring: false, late_ns, latency, bytes: 0, units: 0, lost: 0 }
    }
}

/// The statistics and state of one reader.
#[derive(Debug, Default)]
pub struct ReaderStats {
    /// Index of the endpoint that it reads from.
    pub endpoint: u16,
    /// Index of the publisher whose stream it expects.
    pub path: u16,
    /// When it sent its first request.
    pub requested_ns: u64,
    /// When the server accepted it.
    pub joined_ns: u64,
    /// When the first random access point was complete.
    pub first_frame_ns: Option<u64>,
    /// How far a player would be behind live two seconds after its first frame, once that is known.
    pub behind_ns: Option<u64>,
    /// Longest time between two complete frames during the measurement window.
    pub gap_ns: u64,
    /// Video and audio stalls during the measurement window.
    pub stalls: Vec<Stall>,
    /// Tracks video units by the sequence number in their stamps.
    pub units: SequenceTracker,
    /// Tracks video packets by RTP sequence number.
    pub video: SequenceTracker,
    /// Tracks audio packets by RTP sequence number.
    pub audio: SequenceTracker,
    /// HLS parts received.
    pub parts: u64,
    /// Audio frames received.
    pub audio_frames: u64,
    /// Missing AAC frames, inferred from timestamp gaps.
    pub audio_holes: u64,
    /// Units that arrived with packets missing.
    pub incomplete: u64,
    /// Live units that exceeded the latency limit.
    pub late: u64,
    /// Units that were altered or belong to another stream, plus packets that failed to decrypt.
    pub corrupt: u64,
    /// Lost packets that were recovered by retransmission.
    pub repaired: u64,
    /// True once the connection has ended.
    pub ended: bool,
    /// True once an RTCP BYE for the video has come over an RTSP connection.
    pub(super) has_bye: bool,
    /// If set, collects every complete unit for the caller.
    pub(super) frames: Option<Vec<ReceivedFrame>>,
    first_timestamp: u32,
    last_frame_ns: u64,
    last_audio_ns: u64,
    next_audio: Option<u32>,
    open: Option<PartialUnit>,
    check: Option<Box<PayloadCheck>>,
}

/// An interval in which a track received nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    /// True for an audio stall, false for video.
    pub is_audio: bool,
    /// Arrival time of the last frame before the stall.
    pub from_ns: u64,
    /// Arrival time of the next frame, or the end of the window.
    pub to_ns: u64,
}

/// Minimum length of a stall. A frame lasts 33 ms, and a server may batch a few frames before sending them.
const STALL_NS: u64 = 200_000_000;
/// Maximum number of stalls recorded per reader.
const STALLS_MAX: usize = 512;

#[derive(Clone, Copy, Debug)]
struct PartialUnit {
    stamp: Stamp,
    timestamp: u32,
    broken: bool,
    is_duplicate: bool,
}

/// A verifying reader's progress through the current SEI.
#[derive(Debug, Default)]
struct PayloadCheck {
    stamp: Option<Stamp>,
    at: usize,
    wrong: bool,
}

impl ReaderStats {
    /// Creates statistics for a reader of stream `path`. With `verify`, all padding is checked, which requires
    /// untruncated packets.
    pub fn new(path: u16, requested_ns: u64, joined_ns: u64, verify: bool) -> Self {
        Self { path, requested_ns, joined_ns, check: verify.then(Box::default), ..Self::default() }
    }

    /// Sets the reader's endpoint.
    #[must_use]
    pub const fn at(mut self, endpoint: u16) -> Self {
        self.endpoint = endpoint;
        self
    }

    /// Whether the stamp of the current unit has been found.
    pub const fn has_stamp(&self) -> bool {
        self.open.is_some()
    }

    /// Whether a complete frame has arrived since this time.
    pub const fn has_frame_since(&self, since_ns: u64) -> bool {
        self.last_frame_ns >= since_ns
    }

    /// Whether this reader verifies payloads.
    pub const fn verifies(&self) -> bool {
        self.check.is_some()
    }

    /// Records a video packet received at `now_ns`. `packet` may be truncated.
    pub fn video_packet(&mut self, packet: &[u8], now_ns: u64, meter: &mut EndpointMeter) {
        let Some(header) = RtpHeader::parse(packet) else { return };
        let arrival = self.video.note_u16(header.seq);
        if arrival == SequenceStatus::Duplicate {
            return;
        }
        if let Some(open) = &mut self.open {
            if matches!(arrival, SequenceStatus::After(_)) {
                open.broken = true;
            }
            if open.timestamp != header.timestamp {
                self.close(now_ns, meter);
            }
        }
        let payload = packet.get(header.payload..).unwrap_or_default();
        // A stamp can only be in an SEI, a STAP-A or the first fragment of an FU-A.
        let begins = match payload {
            [first, ..] if matches!(first & 0x1f, 6 | 24) => true,
            [first, fu, ..] if first & 0x1f == 28 => fu & 0x9f == 0x86,
            _ => false,
        };
        if begins {
            pieces(payload, |piece| {
                if let NalFragment::Start { header: nal, body, whole } = piece {
                    self.begin(nal, body, whole, header.timestamp, meter);
                }
            });
        } else if self.check.is_some() {
            self.compare_more(payload);
        }
        if header.marker {
            self.close(now_ns, meter);
        }
    }

    /// Records a complete unit, given its SEI NAL unit.
    pub fn unit(&mut self, sei: &[u8], timestamp: u32, now_ns: u64, meter: &mut EndpointMeter) {
        let Some((header, body)) = sei.split_first() else { return };
        self.begin(*header, body, true, timestamp, meter);
        self.close(now_ns, meter);
    }

    /// Records an AAC packet.
    pub fn audio_packet(&mut self, packet: &[u8], now_ns: u64, meter: &EndpointMeter) {
        let Some(header) = RtpHeader::parse(packet) else { return };
        if self.audio.note_u16(header.seq) == SequenceStatus::Duplicate {
            return;
        }
        self.note_audio(now_ns, meter);
        // RFC 3640 section 3.2.1: the total length of the AU headers in bits. Each has 16 bits in AAC-hbr.
        let Some([high, low, ..]) = packet.get(header.payload..) else { return };
        let frames = u32::from(u16::from_be_bytes([*high, *low])) / 16;
        self.audio_frames += u64::from(frames);
        let hole = self.next_audio.map_or(0, |next| header.timestamp.wrapping_sub(next));
        if now_ns > self.joined_ns + AUDIO_SETTLED_NS && hole < AUDIO_HOLE_MAX {
            self.audio_holes += u64::from((hole + aac::FRAME_SAMPLES / 2) / aac::FRAME_SAMPLES);
        }
        self.next_audio = Some(header.timestamp.wrapping_add(frames * aac::FRAME_SAMPLES));
    }

    /// Records an Opus packet, which may still be encrypted.
    pub fn opus_packet(&mut self, packet: &[u8], now_ns: u64, meter: &EndpointMeter) {
        let Some(header) = RtpHeader::parse(packet) else { return };
        if self.audio.note_u16(header.seq) == SequenceStatus::Duplicate {
            return;
        }
        self.note_audio(now_ns, meter);
        self.audio_frames += 1;
    }

    /// Records a complete RTMP message, whose body may be truncated.
    pub fn message(&mut self, message: &Message<'_>, now_ns: u64, meter: &mut EndpointMeter) {
        match (message.kind, message.bytes) {
            // AVC, coded frames, composition time.
            (kind::VIDEO, [first, 1, _, _, _, nals @ ..]) if first & 0x0f == 7 => {
                let mut rest = nals;
                while let Some((length, after)) = rest.split_first_chunk::<4>() {
                    let length = u32::from_be_bytes(*length) as usize;
                    let nal = &after[..length.min(after.len())];
                    if let [header, body @ ..] = nal
                        && header & 0x1f == 6
                    {
                        let ticks = u64::from(message.timestamp) * VIDEO_RATE / 1_000;
                        self.begin(*header, body, true, ticks as u32, meter);
                        return self.close(now_ns, meter);
                    }
                    rest = after.get(length..).unwrap_or_default();
                }
            }
            (kind::AUDIO, [first, 1, ..]) if first >> 4 == 10 => self.audio_frame(message.timestamp, now_ns, meter),
            _ => {}
        }
    }

    /// Records an audio frame of RTMP, MPEG-TS or MP4. It has no sequence number, so timestamps must reveal loss.
    pub fn audio_frame(&mut self, millis: u32, now_ns: u64, meter: &EndpointMeter) {
        self.note_audio(now_ns, meter);
        let samples = (u64::from(millis) * u64::from(aac::RATE) / 1_000) as u32;
        self.audio_frames += 1;
        let hole = self.next_audio.map_or(0, |next| samples.wrapping_sub(next));
        if now_ns > self.joined_ns + AUDIO_SETTLED_NS && hole < AUDIO_HOLE_MAX {
            self.audio_holes += u64::from((hole + aac::FRAME_SAMPLES / 2) / aac::FRAME_SAMPLES);
        }
        self.next_audio = Some(samples.wrapping_add(aac::FRAME_SAMPLES));
    }

    /// Closes the measurement window. A gap that is still open is counted too.
    pub fn end_window(&mut self, now_ns: u64) {
        if self.last_frame_ns > 0 {
            self.gap_ns = self.gap_ns.max(now_ns.saturating_sub(self.last_frame_ns));
            self.note_stall(false, self.last_frame_ns, now_ns);
        }
        if self.last_audio_ns > 0 {
            self.note_stall(true, self.last_audio_ns, now_ns);
        }
    }

    fn note_audio(&mut self, now_ns: u64, meter: &EndpointMeter) {
        if meter.measuring && self.last_audio_ns > 0 {
            self.note_stall(true, self.last_audio_ns, now_ns);
        }
        self.last_audio_ns = now_ns;
    }

    fn note_stall(&mut self, is_audio: bool, from_ns: u64, to_ns: u64) {
        if to_ns.saturating_sub(from_ns) > STALL_NS && self.stalls.len() < STALLS_MAX {
            self.stalls.push(Stall { is_audio, from_ns, to_ns });
        }
    }

    /// Returns the audio frames lost, by sequence number or by timestamp, whichever is higher. A server that drops
    /// frames may still number its packets consecutively.
    pub fn audio_lost(&self) -> u64 {
        self.audio.missing.max(self.audio_holes)
    }

    /// Returns the video units that were missing or incomplete.
    pub const fn units_lost(&self) -> u64 {
        self.units.missing + self.incomplete
    }

    fn begin(&mut self, nal: u8, body: &[u8], whole: bool, timestamp: u32, meter: &mut EndpointMeter) {
        // `Stamp::find` expects the NAL header, so put it back in front of the body, which may come from an FU-A.
        let mut head = [0; 64];
        let len = body.len().min(head.len() - 1);
        head[0] = nal;
        head[1..=len].copy_from_slice(&body[..len]);
        let Some(stamp) = Stamp::find(&head[..=len]) else { return };
        let arrival = self.units.note(stamp.seq);
        if let SequenceStatus::After(missing) = arrival {
            meter.lost += u64::from(missing);
        }
        let is_duplicate = arrival == SequenceStatus::Duplicate;
        self.open = Some(PartialUnit { stamp, timestamp, broken: false, is_duplicate });
        if stamp.path != self.path {
            self.corrupt += 1;
        }
        if let Some(check) = &mut self.check {
            let at = 1 + body.len();
            let wrong = !stamp.matches(1, body) || whole && at != stamp.sei_len();
            **check = PayloadCheck { stamp: (!whole).then_some(stamp), at, wrong };
        }
    }

    fn compare_more(&mut self, payload: &[u8]) {
        let Some(check) = &mut self.check else { return };
        let Some(stamp) = check.stamp else { return };
        pieces(payload, |piece| {
            if let NalFragment::More { body, end } = piece {
                check.wrong |= !stamp.matches(check.at, body);
                check.at += body.len();
                check.wrong |= end && check.at != stamp.sei_len();
                if end {
                    // The remaining fragments belong to the slice.
                    check.stamp = None;
                }
            }
        });
    }

    /// Completes the current unit, when its last packet or a packet of the next unit arrives.
    fn close(&mut self, now_ns: u64, meter: &mut EndpointMeter) {
        let Some(PartialUnit { stamp, timestamp, broken, is_duplicate }) = self.open.take() else { return };
        let wrong = self.check.as_mut().is_some_and(|check| std::mem::take(&mut **check).wrong);
        if let Some(frames) = self.frames.as_mut().filter(|_| !broken) {
            frames.push(ReceivedFrame { stamp, arrived_ns: now_ns, timestamp, is_corrupt: wrong });
        }
        if is_duplicate {
            return;
        }
        if broken {
            self.incomplete += 1;
            meter.lost += 1;
            return;
        }
        self.corrupt += u64::from(wrong);
        meter.units += 1;
        if stamp.key && self.first_frame_ns.is_none() {
            self.first_frame_ns = Some(now_ns);
            self.first_timestamp = timestamp;
        }
        self.note_behind(stamp.sent_ns, timestamp, now_ns);
        let latency_ns = now_ns.saturating_sub(stamp.sent_ns);
        let live = stamp.sent_ns >= self.joined_ns;
        if live && latency_ns > meter.late_ns {
            self.late += 1;
        }
        if meter.measuring {
            if live {
                meter.latency.saturating_record(latency_ns / 1_000);
            }
            if self.last_frame_ns > 0 {
                self.gap_ns = self.gap_ns.max(now_ns - self.last_frame_ns);
                self.note_stall(false, self.last_frame_ns, now_ns);
            }
        }
        self.last_frame_ns = now_ns;
    }

    /// Measures the delay behind live. It models a player that shows the first frame on arrival and every later frame
    /// according to its timestamp, or on arrival if that is later.
    fn note_behind(&mut self, sent_ns: u64, timestamp: u32, now_ns: u64) {
        let (Some(first_ns), None) = (self.first_frame_ns, self.behind_ns) else { return };
        let ticks = u64::from(timestamp.wrapping_sub(self.first_timestamp));
        let shown_ns = now_ns.max(first_ns + ticks * 1_000_000_000 / VIDEO_RATE);
        if ticks < 1 << 31 && shown_ns >= first_ns + SETTLED_NS {
            self.behind_ns = Some(shown_ns.saturating_sub(sent_ns));
        }
    }
}

#[cfg(test)]
#[path = "stats_tests.rs"]
mod tests;
