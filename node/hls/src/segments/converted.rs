//! The rendition with converted audio.
//!
//! Encoders keep state, so two nodes would produce different bytes. Only the node that published a unit converts it. A
//! muxer holds its units back until their part is complete, and then gets that part's audio from there. If
//! that node has failed, the one that has taken over converts the rest of its units.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};
use weft_cluster::Fabric;
use weft_cluster::stream::{Entry, Stream};
use weft_config::audio::{AudioChoice, AudioTarget};
use weft_media::convert::{Conversion, TrackMapper, choose_target};
use weft_proto::hls::{Segmenter, SegmenterEvent, SegmenterInput, Variant};
use weft_proto::id::{Epoch, PathName, Position};
use weft_proto::media::{Codec, Payload, Tracks, Unit};
use weft_proto::wire::window::{AudioRequest, ConvertedAudio, ConvertedFrame, HlsRequest};
use weft_serve::session::Services;

use super::task::{input_of, push};

/// How long the owner may take to respond. It may first have to convert its backlog.
const AUDIO_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a node that has just taken over may take. The backlogs of all its new paths are converted in turn.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(3);

/// How long the parts wait for a takeover when the owner supplies no audio. After that, their segment is lost.
const TAKEOVER_WAIT: Duration = Duration::from_millis(1500);

/// How often a request checks whether a takeover has made it pointless.
const TAKEOVER_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The largest response: about four minutes of audio.
const AUDIO_BYTES_MAX: usize = 4 << 20;

/// The most units held back. A part has this many only if its video has stalled.
const HELD_UNITS_MAX: usize = 4096;

/// The renditions that a multivariant playlist lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AudioOffer {
    /// Those of the stream as it was published.
    Original,
    /// Only the converted one.
    Converted,
    /// The original ones, and the converted one for players that do not support them.
    Both,
    /// Only those without audio.
    None,
}

impl AudioOffer {
    /// Decides what a viewer with this query is offered.
    pub(crate) fn of(services: &Services, variant: Variant, path: &PathName, query: &str) -> Self {
        if services.config.load().withholds_audio(path) {
            return Self::None;
        }
        let tracks = services.fabric.stream(path).and_then(|stream| stream.tracks());
        let choice = services.conversions.choice(path, query);
        tracks.map_or(Self::Original, |tracks| Self::for_tracks(variant, &tracks, choice))
    }

    fn for_tracks(variant: Variant, tracks: &Tracks, choice: AudioChoice) -> Self {
        let is_opus = |codec: &Codec| matches!(codec, Codec::Opus(_));
        let has_opus = tracks.iter().any(|(_, track)| is_opus(&track.codec));
        let choice = match choice {
            AudioChoice::Codec(AudioTarget::Opus) if has_opus => return Self::Original,
            // Opus is never made for HLS.
            AudioChoice::Codec(AudioTarget::Opus) => AudioChoice::Automatic,
            choice => choice,
        };
        let needs_aac = |accepts: &dyn Fn(&Codec) -> bool| {
            choose_target(choice, tracks, |track| accepts(&track.codec)) == Some(AudioTarget::Aac)
        };
        match () {
            () if needs_aac(&|codec| variant.carries(codec)) => Self::Converted,
            () if has_opus && needs_aac(&|codec| matches!(codec, Codec::Aac(_))) => Self::Both,
            () => Self::Original,
        }
    }
}

/// Whether the path's owner will supply converted audio. It may have been built without the codecs.
pub(super) async fn owner_converts(fabric: &Fabric, path: &PathName) -> bool {
    let Some(owner) = fabric.owner(path).filter(|_| !fabric.is_published_here(path)) else { return true };
    fabric.ask(owner, HlsRequest::CanConvert(()).encode(), AUDIO_TIMEOUT, 0).await.is_some()
}

/// Converts a range of units that this node has published or continued. The conversion is returned to keep it running.
pub(super) async fn convert(
    services: &Services,
    stream: &Arc<Stream>,
    request: &AudioRequest,
) -> Option<(ConvertedAudio, Arc<Conversion>)> {
    let [first, last] = [request.first, request.last].map(|seq| Position { epoch: Epoch(request.epoch), seq });
    if !stream.has_published_from(last) {
        return None;
    }
    let conversion = services.conversions.start(stream, AudioTarget::Aac)?;
    let derived = conversion.between(first, last).await?;
    let is_aac = |entry: &Entry| entry.tracks.get(entry.unit.track) == Some(&AudioTarget::Aac.track());
    let is_muxed = |entry: &Entry| is_aac(entry) && !entry.unit.is_covered_audio(&entry.tracks);
    let frames = derived.entries.iter().filter(|(_, entry)| is_muxed(entry)).filter_map(|(source, entry)| {
        let data = entry.unit.payload.frames().next()?.to_bytes().to_vec();
        Some(ConvertedFrame { source: source.seq, pts: entry.unit.pts, data })
    });
    let complete_from = Some(derived.complete_from.max(first)).filter(|from| *from <= last)?.seq;
    Some((ConvertedAudio { complete_from, frames: frames.collect() }, conversion))
}

/// Feeds a segmenter with converted audio in place of the original.
pub(super) struct AudioMerger {
    services: Arc<Services>,
    stream: Arc<Stream>,
    tracks: TrackMapper,
    /// The entries after the last mark, and those that wait for a takeover.
    held: Vec<Arc<Entry>>,
    /// The epoch of the last audio.
    supplied: Option<Epoch>,
    /// Since when the owner has supplied none.
    failing_since: Option<Instant>,
    /// Set while the path is published here.
    conversion: Option<Arc<Conversion>>,
    pub(super) uses_capture_time: bool,
}

impl AudioMerger {
    pub(super) fn new(services: Arc<Services>, stream: Arc<Stream>) -> Self {
        let tracks = TrackMapper::new(AudioTarget::Aac.into());
        Self {
            services,
            stream,
            tracks,
            held: Vec::new(),
            supplied: None,
            failing_since: None,
            conversion: None,
            uses_capture_time: false,
        }
    }

    /// Adds entries, and passes on those up to the last mark.
    pub(super) async fn push(
        &mut self,
        entries: impl Iterator<Item = Arc<Entry>>,
        segmenter: &mut Segmenter,
        cuts: &mut Vec<SegmenterEvent>,
    ) {
        let known = self.held.len();
        self.held.extend(entries);
        if marked_len(&self.held) > known {
            self.pass_on(segmenter, cuts).await;
        }
        if self.held.len() > HELD_UNITS_MAX {
            self.discard();
            segmenter.lost(cuts);
        }
    }

    /// Drops the entries that are held back.
    pub(super) fn discard(&mut self) {
        self.held.clear();
    }

    /// Passes on the stream's last part, which has no audio on any node.
    pub(super) fn finish(&mut self, segmenter: &mut Segmenter, cuts: &mut Vec<SegmenterEvent>) {
        let tail = std::mem::take(&mut self.held);
        self.merge(&tail, Some(ConvertedAudio::default()), segmenter, cuts);
    }

    /// Passes on the held entries epoch by epoch, up to the last mark.
    async fn pass_on(&mut self, segmenter: &mut Segmenter, cuts: &mut Vec<SegmenterEvent>) {
        let ready: Vec<_> = self.held.drain(..marked_len(&self.held)).collect();
        for entries in ready.chunk_by(|a, b| a.position.epoch == b.position.epoch) {
            let epoch = entries[0].position.epoch;
            let has_ended = ready.last().is_some_and(|last| last.position.epoch != epoch);
            let mut audio = self.fetch(entries, AUDIO_TIMEOUT).await;
            if has_ended && self.supplied == Some(epoch) {
                if audio.is_none() {
                    // The new owner's units may arrive before the news of the takeover, so the old one was asked.
                    audio = self.fetch(entries, SUCCESSOR_TIMEOUT).await;
                }
                // Viewers are playing this epoch. They would rather miss a moment of audio than the whole segment.
                audio = Some(ConvertedAudio { complete_from: 0, ..audio.unwrap_or_default() });
            }
            if audio.is_some() {
                self.supplied = Some(epoch);
                self.failing_since = None;
            } else if !has_ended && self.awaits_takeover(epoch) {
                self.held.splice(..0, entries.iter().cloned());
                return;
            }
            self.merge(entries, audio, segmenter, cuts);
        }
    }

    /// Whether the owner has only just stopped supplying audio.
    fn awaits_takeover(&mut self, epoch: Epoch) -> bool {
        self.supplied == Some(epoch) && self.failing_since.get_or_insert_with(Instant::now).elapsed() < TAKEOVER_WAIT
    }

    /// Gets the converted audio for entries of one epoch from the path's present owner.
    async fn fetch(&mut self, entries: &[Arc<Entry>], timeout: Duration) -> Option<ConvertedAudio> {
        let mut audio = entries.iter().filter(|entry| self.tracks.map(&entry.tracks).1 == Some(entry.unit.track));
        let Some((first, last)) = audio.next().zip(entries.last()) else { return Some(ConvertedAudio::default()) };
        let (path, epoch) = (self.stream.path().clone(), last.position.epoch);
        let request = AudioRequest { path, epoch: epoch.0, first: first.position.seq, last: last.position.seq };
        if self.stream.has_published_from(last.position) {
            let (audio, conversion) = convert(&self.services, &self.stream, &request).await?;
            self.conversion = Some(conversion);
            return Some(audio);
        }
        self.conversion = None;
        let (fabric, path) = (&self.services.fabric, self.stream.path());
        let owner = fabric.owner(path).filter(|_| fabric.is_owned_elsewhere(path))?;
        let replaced = async {
            while fabric.owner(path) == Some(owner) {
                sleep(TAKEOVER_POLL_INTERVAL).await;
            }
        };
        let question = HlsRequest::Audio(request).encode();
        tokio::select! {
            response = fabric.ask(owner, question, timeout, AUDIO_BYTES_MAX) => ConvertedAudio::from_bytes(&response?),
            () = replaced => None,
        }
    }

    /// A segment whose audio is unavailable counts as lost, and is fetched from a node that has it.
    fn merge(
        &mut self,
        entries: &[Arc<Entry>],
        audio: Option<ConvertedAudio>,
        segmenter: &mut Segmenter,
        cuts: &mut Vec<SegmenterEvent>,
    ) {
        let ConvertedAudio { complete_from, frames } =
            audio.unwrap_or(ConvertedAudio { complete_from: u64::MAX, frames: Vec::new() });
        let mut frames = frames.into_iter().peekable();
        for entry in entries {
            let (tracks, converted) = self.tracks.map(&entry.tracks);
            let input = SegmenterInput { tracks, ..input_of(entry, self.uses_capture_time, segmenter, cuts) };
            if converted != Some(entry.unit.track) {
                push(entry, &input, segmenter, cuts);
                continue;
            }
            segmenter.push_marks(&input, cuts);
            if entry.position.seq < complete_from {
                segmenter.missed(input.epoch, cuts);
            }
            while let Some(frame) = frames.next_if(|frame| frame.source <= entry.position.seq) {
                if frame.source == entry.position.seq {
                    let dts_micros = AudioTarget::Aac.track().clock_rate.to_micros(frame.pts);
                    let unit = unit_of(frame, &entry.unit);
                    segmenter.push(&SegmenterInput { unit: &unit, dts_micros, marks: None, ..input }, cuts);
                }
            }
        }
    }
}

/// The number of entries up to and including the last one with marks.
fn marked_len(entries: &[Arc<Entry>]) -> usize {
    entries.iter().rposition(|entry| entry.marks.is_some()).map_or(0, |last| last + 1)
}

fn unit_of(ConvertedFrame { pts, data, .. }: ConvertedFrame, original: &Unit) -> Unit {
    let (track, payload) = (original.track, Payload::single(Bytes::from(data)));
    Unit { track, pts, dts: pts, captured: None, random_access: true, discardable: false, marker: false, payload }
}

#[cfg(all(test, feature = "convert-audio"))]
mod tests {
    use weft_proto::media::Kind;
    use weft_proto::sdp::track_of;

    use super::AudioOffer::{Both, Converted, Original};
    use super::*;

    #[test]
    fn offer_depends_on_codec_and_choice() {
        let of = |map| track_of(Kind::Audio, 96, map, None);
        let (g711, opus, aac) = (of("PCMA/8000"), AudioTarget::Opus.track(), AudioTarget::Aac.track());
        for (tracks, expected) in [
            (vec![g711.clone()], [Converted, Original, Converted, Converted]),
            (vec![opus.clone()], [Both, Original, Converted, Original]),
            (vec![of("MPA/90000")], [Original, Original, Converted, Original]),
            (vec![aac.clone()], [Original; 4]),
            (vec![g711, opus, aac], [Original; 4]),
        ] {
            let tracks = Tracks::new(tracks).unwrap();
            let offer = |name| AudioOffer::for_tracks(Variant::Fmp4, &tracks, AudioChoice::named(name).unwrap());
            assert_eq!(["automatic", "original", "aac", "opus"].map(offer), expected, "{tracks:?}");
        }
    }
}
