//! Playback: converts deliveries from the fabric into RTMP messages.

use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use weft_cluster::stream::Delivery;
use weft_cluster::{Subscription, TrackTolerance};
use weft_media::ingress::flv::ColorRegistry;
use weft_proto::media::{Codec, Kind, Track, TrackId, Tracks};
use weft_proto::rtmp::message::kind;
use weft_proto::rtmp::tag::{TagFormat, codec_support, on_metadata, write_config, write_metadata};
use weft_proto::rtmp::{ClientCapabilities, OutboundMessage};
use weft_proto::time::ClockRate;
use weft_serve::data::{DataForms, ScriptData};
use weft_serve::io::worker::Worker;
use weft_serve::io::worker::tcp::WriteQueue;
use weft_serve::session::reading::Reading;

use super::chunks::{CHUNK_BYTES, ChunkEgress, chunked};

/// The state of a reading connection.
pub(super) struct Player {
    pub(super) reading: Reading,
    egress: Arc<ChunkEgress>,
    pub(super) stream_id: u32,
    /// Indexed by joined track; `None` for tracks that the client does not support.
    outputs: Vec<Option<FlvTrack>>,
    /// Maps each current track to its joined track.
    map: Vec<Option<TrackId>>,
    /// The track list from which `map` and the configurations were derived.
    current: Option<Tracks>,
    /// Path time of the first unit sent, in milliseconds.
    zero_millis: Option<i64>,
    /// The color metadata registry, and the version last sent to the client.
    colors: Option<(Arc<ColorRegistry>, u64)>,
    data_forms: DataForms,
}

/// The output state of one track.
#[derive(Debug)]
pub(super) struct FlvTrack {
    form: TagFormat,
    /// The codec configuration last sent to the client.
    sent_codec: Option<Codec>,
    /// The track list has changed since the configuration was last checked.
    needs_check: bool,
}

/// Selects the tracks that a client receives and their tag format.
pub(super) fn choose(tracks: &Tracks, capabilities: &ClientCapabilities) -> Vec<Option<FlvTrack>> {
    let mut counts = [(Kind::Video, 0u8), (Kind::Audio, 0u8)];
    let output = |(_, track): (TrackId, &Track)| {
        let codec_support = codec_support(&track.codec)?;
        let (_, count) = counts.iter_mut().find(|(kind, _)| *kind == track.kind())?;
        let (form, takes) = match *count {
            0 => (TagFormat::First, capabilities.takes(codec_support)),
            number => (TagFormat::Numbered(number), capabilities.takes_numbered(codec_support)),
        };
        *count += u8::from(takes);
        takes.then_some(FlvTrack { form, sent_codec: None, needs_check: true })
    };
    tracks.iter().map(output).collect()
}

impl FlvTrack {
    /// The output of a stream's only video or audio track.
    pub(super) const FIRST: Self = Self { form: TagFormat::First, sent_codec: None, needs_check: true };
}

impl Player {
    pub(super) fn new(
        subscription: Subscription,
        worker: &Rc<Worker>,
        egress: Arc<ChunkEgress>,
        outputs: Vec<Option<FlvTrack>>,
        stream_id: u32,
    ) -> Self {
        let taken = subscription.tracks().clone();
        let taken = taken.iter().zip(&outputs).filter_map(|((id, _), output)| output.as_ref().map(|_| id));
        Self {
            // A sequence header announces new parameters.
            reading: Reading::new(subscription.relying_on(taken).tolerating(TrackTolerance::Parameters), worker),
            egress,
            stream_id,
            outputs,
            map: Vec::new(),
            current: None,
            zero_millis: None,
            colors: None,
            data_forms: DataForms::default(),
        }
    }

    /// Enables color metadata, for clients that support it.
    pub(super) fn with_colors(mut self, colors: &Arc<ColorRegistry>) -> Self {
        self.colors = Some((colors.clone(), 0));
        self
    }

    /// Sets the forms in which the client gets timed data.
    pub(super) const fn with_data(mut self, forms: DataForms) -> Self {
        self.data_forms = forms;
        self
    }

    /// Sends `onMetaData`, which describes the tracks.
    pub(super) fn send_metadata(&self, write_queue: &mut WriteQueue) {
        let tracks = self.reading.subscription.tracks();
        let described =
            tracks.iter().zip(&self.outputs).filter_map(|((_, track), output)| Some((output.as_ref()?.form, track)));
        let message = OutboundMessage { kind: kind::DATA, stream_id: self.stream_id, payload: on_metadata(described) };
        write_queue.push(chunked(message, 0, CHUNK_BYTES));
    }

    /// Takes the next batch from the log and sends it.
    pub(super) fn pump(&mut self, write_queue: &mut WriteQueue) {
        let batch = self.reading.read();
        let sent = batch.iter().map(|delivery| self.send(delivery, write_queue)).sum();
        self.reading.recycle(batch);
        self.reading.subscription.count_sent(sent);
    }

    /// Converts a path time in microseconds to a timestamp of this connection.
    pub(super) fn timestamp(&self, micros: i64) -> u32 {
        ((micros + 500).div_euclid(1_000) - self.zero_millis.unwrap_or_default()).max(0) as u32
    }

    /// The first of these tracks that has this kind and is sent.
    pub(super) fn sent_track<'a>(&mut self, tracks: &'a Tracks, kind: Kind) -> Option<(TrackId, &'a Track)> {
        self.follow(tracks);
        tracks.iter().find(|(id, track)| track.kind() == kind && self.output_of(*id).is_some())
    }

    /// Sends the configuration of these tracks again before their next units, because the client no longer has it.
    pub(super) fn resend_configs(&mut self, kind: Kind) {
        for output in self.outputs.iter_mut().flatten() {
            output.needs_check |= output.sent_codec.take_if(|codec| codec.kind() == kind).is_some();
        }
    }

    /// Sends one unit. Returns the bytes sent.
    pub(super) fn send(&mut self, delivery: &Delivery, write_queue: &mut WriteQueue) -> usize {
        let entry = &delivery.entry;
        if entry.unit.is_message() {
            return self.send_message(delivery, write_queue);
        }
        self.follow(&entry.tracks);
        let Some(output) = self.output_of(entry.unit.track) else { return 0 };
        let form = output.form;
        let Some(track) = entry.tracks.get(entry.unit.track) else { return 0 };
        let rate = track.clock_rate;
        let dts_millis = millis(rate, delivery.dts(rate));
        let mut sent = 0;
        if self.zero_millis.is_none() {
            // ffmpeg ignores a track that it has not seen while probing, and audio may begin seconds after the video.
            sent = entry.tracks.iter().map(|(id, track)| self.send_config(id, track, 0, write_queue)).sum();
        }
        let zero = *self.zero_millis.get_or_insert(dts_millis);
        // Wraps after 49 days, as RTMP does.
        let timestamp = (dts_millis - zero).max(0) as u32;
        sent += self.send_config(entry.unit.track, track, timestamp, write_queue);
        if track.kind() == Kind::Video {
            sent += self.send_colors(&entry.tracks, timestamp, write_queue);
        }
        let Some(packed) = self.egress.pack(entry, form) else { return sent };
        let composition = millis(rate, delivery.pts(rate)) - dts_millis;
        let composition = composition.clamp(0, COMPOSITION_MILLIS_MAX) as i32;
        sent + packed.send(timestamp, self.stream_id, composition, write_queue)
    }

    /// Sends a message of timed data, once the connection has a timeline. Returns the bytes sent.
    fn send_message(&self, delivery: &Delivery, write_queue: &mut WriteQueue) -> usize {
        let (Some(_), Some(ScriptData { micros, bodies })) = (self.zero_millis, self.data_forms.script_data(delivery))
        else {
            return 0;
        };
        let mut sent = 0;
        for payload in bodies {
            let message = OutboundMessage { kind: kind::DATA, stream_id: self.stream_id, payload };
            let bytes = chunked(message, self.timestamp(micros), CHUNK_BYTES);
            sent += bytes.len();
            write_queue.push(bytes);
        }
        sent
    }

    /// Handles a new track list, from the same publisher or a new one.
    fn follow(&mut self, tracks: &Tracks) {
        if self.current.as_ref().is_some_and(|current| current.is_same_list(tracks)) {
            return;
        }
        self.map = self.reading.subscription.map_tracks(tracks);
        self.current = Some(tracks.clone());
        self.outputs.iter_mut().flatten().for_each(|output| output.needs_check = true);
    }

    /// Returns the output for a current track, if the client receives it.
    fn output_of(&mut self, track: TrackId) -> Option<&mut FlvTrack> {
        let id = (*self.map.get(usize::from(track.0))?)?;
        self.outputs.get_mut(usize::from(id.0))?.as_mut()
    }

    /// Sends a track's configuration if it has changed. Returns the bytes sent.
    fn send_config(&mut self, id: TrackId, track: &Track, timestamp: u32, write_queue: &mut WriteQueue) -> usize {
        let stream_id = self.stream_id;
        let Some(output) = self.output_of(id).filter(|output| output.needs_check) else { return 0 };
        output.needs_check = false;
        if output.sent_codec.as_ref() == Some(&track.codec) {
            return 0;
        }
        output.sent_codec = Some(track.codec.clone());
        let mut body = BytesMut::new();
        if !write_config(&track.codec, output.form, &mut body) {
            return 0;
        }
        let kind = if track.kind() == Kind::Video { kind::VIDEO } else { kind::AUDIO };
        let message = OutboundMessage { kind, stream_id, payload: body.freeze() };
        let bytes = chunked(message, timestamp, CHUNK_BYTES);
        let sent = bytes.len();
        write_queue.push(bytes);
        sent
    }

    /// Sends the publisher's color metadata if it has changed. Returns the bytes sent.
    fn send_colors(&mut self, tracks: &Tracks, timestamp: u32, write_queue: &mut WriteQueue) -> usize {
        let Some((colors, known)) = &mut self.colors else { return 0 };
        let version = colors.version();
        if core::mem::replace(known, version) == version {
            return 0;
        }
        let mut sent = 0;
        let described = colors.of(self.reading.subscription.key());
        for (id, values) in described.iter().flat_map(|described| described.iter()) {
            let (Some(output), Some(track)) = (self.output_of(*id), tracks.get(*id)) else { continue };
            let mut body = BytesMut::new();
            if write_metadata(&track.codec, output.form, values, &mut body) {
                let message = OutboundMessage { kind: kind::VIDEO, stream_id: self.stream_id, payload: body.freeze() };
                let bytes = chunked(message, timestamp, CHUNK_BYTES);
                sent += bytes.len();
                write_queue.push(bytes);
            }
        }
        sent
    }
}

/// The largest signed 24-bit value.
const COMPOSITION_MILLIS_MAX: i64 = 0x7f_ffff;

fn millis(rate: ClockRate, ticks: i64) -> i64 {
    (rate.to_micros(ticks) + 500).div_euclid(1_000)
}
