//! Writes what a player gets, plus what platforms expect of an encoder: its metadata, one timeline, and audio at all
//! times.

use bytes::Bytes;
use weft_cluster::Subscription;
use weft_cluster::stream::Delivery;
use weft_proto::bitstream::declared_frame_rate;
use weft_proto::media::{Kind, Track, Tracks};
use weft_proto::rtmp::OutboundMessage;
use weft_proto::rtmp::amf0::{self, Value};
use weft_proto::rtmp::message::kind;
use weft_proto::rtmp::tag::{TagFormat, on_metadata_with};
use weft_serve::io::worker::tcp::WriteQueue;

use super::chunks::{CHUNK_BYTES, chunked};
use super::interleave::Interleaver;
use super::play::Player;
use super::silence::Silence;

/// Rates are declared only if they can be measured over this long.
const MEASURED_MICROS_MIN: i64 = 900_000;

pub(super) struct ForwardWriter {
    pub(super) player: Player,
    pub(super) waiting: Interleaver<Delivery>,
    silence: Option<Silence>,
    has_metadata: bool,
}

impl ForwardWriter {
    pub(super) fn new(mut player: Player) -> Self {
        let tracks = player.reading.subscription.tracks().clone();
        let silence = Silence::like(player.sent_track(&tracks, Kind::Audio).map(|(_, track)| &track.codec));
        Self { player, waiting: Interleaver::new(), silence, has_metadata: false }
    }

    /// Queues a unit until it is its turn.
    pub(super) fn push(&mut self, delivery: &Delivery) {
        let entry = &delivery.entry;
        if entry.unit.is_message() {
            return self.waiting.push_behind(delivery.clone());
        }
        for kind in [Kind::Video, Kind::Audio] {
            let sent = self.player.sent_track(&entry.tracks, kind).map(|(id, _)| id);
            self.waiting.expect(kind, sent.is_some());
            if sent == Some(entry.unit.track) {
                self.waiting.push(kind, entry.dts_micros, delivery.clone());
            }
        }
    }

    /// Continues on another connection.
    pub(super) fn restart(&mut self, stream_id: u32) {
        self.player.stream_id = stream_id;
        self.player.resend_configs(Kind::Video);
        self.player.resend_configs(Kind::Audio);
        self.silence.iter_mut().for_each(Silence::stop);
        self.has_metadata = false;
    }

    pub(super) fn send(&mut self, delivery: &Delivery, queue: &mut WriteQueue) {
        let entry = &delivery.entry;
        if entry.unit.is_message() {
            let sent = self.player.send(delivery, queue);
            return self.player.reading.subscription.count_sent(sent);
        }
        // The picture's size may be unknown until the first unit.
        if !std::mem::replace(&mut self.has_metadata, true) {
            queue.push(message(kind::DATA, self.player.stream_id, self.metadata(&entry.tracks), 0));
        }
        let is_audio = !entry.is_dependent();
        if let Some(silence) = self.silence.as_mut().filter(|silence| is_audio && silence.is_running()) {
            if silence.has_covered(entry.dts_micros) {
                return;
            }
            silence.stop();
            self.player.resend_configs(Kind::Audio);
        }
        // The first unit sets the connection's zero. After it, silence goes first, to keep the messages in order.
        if self.silence.as_ref().is_some_and(Silence::is_running) {
            self.send_silence(entry.dts_micros, queue);
        }
        let sent = self.player.send(delivery, queue);
        self.player.reading.subscription.count_sent(sent);
        if !is_audio && !self.waiting.has_audio() && sent > 0 {
            self.send_silence(entry.dts_micros, queue);
        }
    }

    fn send_silence(&mut self, until_micros: i64, queue: &mut WriteQueue) {
        let Some(silence) = &mut self.silence else { return };
        let audio =
            |body: &Bytes, at| message(kind::AUDIO, self.player.stream_id, body.clone(), self.player.timestamp(at));
        let mut needs_header = !silence.is_running();
        while let Some(micros) = silence.next_due(until_micros) {
            if std::mem::take(&mut needs_header) {
                queue.push(audio(&silence.header, micros));
            }
            queue.push(audio(&silence.frame, micros));
        }
    }

    /// Publishers wrap `onMetaData` in `@setDataFrame`, which tells the server to keep it for its players.
    fn metadata(&mut self, tracks: &Tracks) -> Bytes {
        let [video, audio] = [Kind::Video, Kind::Audio].map(|kind| self.player.sent_track(tracks, kind).map(|it| it.1));
        let measure = |track: Option<&Track>| measure(&self.player.reading.subscription, track?);
        let (video_rates, audio_rates) = (measure(video), measure(audio));
        let declared = video.and_then(|track| declared_frame_rate(&track.codec));
        let declared = declared.map(|rate| f64::from(rate.num) / f64::from(rate.den));
        let numbers = [
            ("framerate", video_rates.map(|(frames, _)| (frames * 100.0).round() / 100.0).or(declared)),
            ("videodatarate", video_rates.map(|(_, kilobits)| kilobits.round())),
            ("audiodatarate", audio_rates.map(|(_, kilobits)| kilobits.round())),
        ];
        let numbers: Vec<_> = numbers.into_iter().filter_map(|(name, number)| Some((name, number?))).collect();
        let audio = audio.or(self.silence.as_ref().map(|silence| &silence.track));
        let described =
            on_metadata_with(video.into_iter().chain(audio).map(|track| (TagFormat::First, track)), &numbers);
        [amf0::write_all(&[Value::String("@setDataFrame".to_owned())]), described].concat().into()
    }
}

/// A track's frames and kilobits per second, from the units that the log has kept.
fn measure(subscription: &Subscription, track: &Track) -> Option<(f64, f64)> {
    let mut kept = Vec::new();
    subscription.peek(&mut kept);
    let id =
        kept.iter().map(|it| &it.entry).find(|entry| entry.tracks.get(entry.unit.track) == Some(track))?.unit.track;
    kept.retain(|it| it.entry.unit.track == id);
    let (last, earlier) = kept.split_last()?;
    let micros =
        Some(last.entry.dts_micros - earlier.first()?.entry.dts_micros).filter(|it| *it >= MEASURED_MICROS_MIN)?;
    let bytes: usize = earlier.iter().map(|it| it.entry.unit.payload.len()).sum();
    Some((earlier.len() as f64 * 1e6 / micros as f64, bytes as f64 * 8e3 / micros as f64))
}

fn message(kind: u8, stream_id: u32, payload: Bytes, timestamp: u32) -> Bytes {
    chunked(OutboundMessage { kind, stream_id, payload }, timestamp, CHUNK_BYTES)
}
