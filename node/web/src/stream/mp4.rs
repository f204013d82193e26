//! MP4 with a fragment for each frame.

use std::rc::Rc;

use bytes::Bytes;
use weft_cluster::stream::{Delivery, StreamKey};
use weft_proto::media::{Kind, Payload, Track, TrackId, Tracks, Unit};
use weft_proto::mp4::{self, FrameSpan, FrameTiming, TrackRun};
use weft_serve::data::{FrameDates, live_event_boxes};

use super::format::{BodyCache, BodyKey, StreamWriter};
use super::reader::MuxedBatch;

pub(super) struct Mp4Writer {
    stream: StreamKey,
    bodies: Rc<BodyCache>,
    /// The tracks with their latest parameters.
    tracks: Vec<(TrackId, Track)>,
    /// The tracks that come with the present unit.
    listed: Vec<(TrackId, Track)>,
    /// The reader has an initialisation segment with `tracks`.
    is_described: bool,
    timing: FrameTiming,
    /// The next fragment must give every track a time.
    dates_all_tracks: bool,
    /// Set if the reader wants the dates of its frames.
    frame_dates: Option<FrameDates>,
}

impl Mp4Writer {
    pub(super) fn new(
        stream: StreamKey,
        tracks: &[(TrackId, &Track)],
        bodies: Rc<BodyCache>,
        dates_all_tracks: bool,
        frame_dates: Option<FrameDates>,
    ) -> Self {
        let tracks = tracks.iter().map(|(id, track)| (*id, (*track).clone())).collect();
        Self {
            stream,
            bodies,
            tracks,
            listed: Vec::new(),
            is_described: false,
            timing: FrameTiming::new(false),
            dates_all_tracks,
            frame_dates,
        }
    }

    /// Lets each frame last until the next, although only keyframes are written.
    pub(super) const fn expect_keyframes(&mut self) {
        self.timing = FrameTiming::new(true);
    }

    /// Does nothing until the parameters of all tracks are known.
    fn describe(&mut self, out: &mut MuxedBatch) -> Option<()> {
        let tracks = || self.tracks.iter().map(|(_, track)| track);
        let codecs: Vec<String> = tracks().map(|track| mp4::rfc6381(&track.codec)).collect::<Option<_>>()?;
        out.pieces.push(mp4::init(tracks())?);
        out.media_type.get_or_insert(format!("video/mp4; codecs=\"{}\"", codecs.join(",")));
        self.is_described = true;
        self.timing.restart();
        Some(())
    }

    /// Adds a run without samples for the other track. VLC starts a track that the first fragment lacks at zero, and then
    /// drops all its frames as late.
    fn first_fragment(&self, sequence: u32, run: TrackRun<'_>) -> Option<Bytes> {
        let Some((number, (_, track))) = (1..).zip(&self.tracks).find(|(number, _)| *number != run.number) else {
            return mp4::fragment(sequence, &[run]);
        };
        let first = run.units.first()?;
        let dts = run.track.clock_rate.convert(first.dts, track.clock_rate);
        let start = Unit { dts, pts: dts, payload: Payload::default(), ..**first };
        mp4::fragment(sequence, &[run, TrackRun { number, track, units: &[&start], durations: &[] }])
    }
}

impl StreamWriter for Mp4Writer {
    fn note_tracks(&mut self, tracks: &Tracks, joined: &[Option<TrackId>]) {
        self.listed = tracks.iter().zip(joined).filter_map(|((_, track), id)| Some(((*id)?, track.clone()))).collect();
    }

    fn write(&mut self, delivery: &Delivery, joined: TrackId, out: &mut MuxedBatch) {
        let (entry, index) = (&delivery.entry, self.tracks.iter().position(|(id, _)| *id == joined));
        let Some((index, track)) = index.zip(entry.tracks.get(entry.unit.track)) else { return };
        if self.tracks[index].1 != *track {
            // A new publisher changes all tracks. Each initialisation segment costs the video up to its next keyframe.
            for (id, known) in &mut self.tracks {
                self.listed.iter().filter(|(listed, _)| listed == id).for_each(|(_, track)| known.clone_from(track));
            }
            self.is_described = false;
        }
        if !self.is_described && self.describe(out).is_none() {
            return;
        }
        let (rate, is_video) = (track.clock_rate, track.kind() == Kind::Video);
        if is_video && !self.timing.has_begun() && !entry.unit.random_access {
            return;
        }
        let (number, pts, own_dts) = (index as u32 + 1, delivery.pts(rate), delivery.dts(rate));
        // The first track is the video, if there is one.
        if index == 0
            && let Some(dates) = &mut self.frame_dates
        {
            let micros = rate.to_micros(pts) + mp4::HEAD_START_MICROS;
            let date = dates.date_if_new(delivery, micros);
            out.pieces.extend(date.map(|date| mp4::date_box(&date, entry.position.seq as u32, micros)));
        }
        let FrameSpan { dts, next_dts } = self.timing.span(track, own_dts);
        let key = BodyKey { stream: self.stream, position: entry.position, timing: Some((number, dts, pts)) };
        let is_first = std::mem::take(&mut self.dates_all_tracks);
        let mux = || {
            let unit = Unit { dts, pts, ..entry.unit.clone() };
            let durations = mp4::durations(track, &[&unit], next_dts);
            let run = TrackRun { number, track, units: &[&unit], durations: &durations };
            let sequence = entry.position.seq as u32;
            if is_first { self.first_fragment(sequence, run) } else { mp4::fragment(sequence, &[run]) }
        };
        out.pieces.extend(if is_first { mux() } else { self.bodies.get_or_mux(key, mux) });
    }

    fn write_message(&mut self, delivery: &Delivery, out: &mut MuxedBatch) {
        // No box may precede the initialisation segment.
        if self.is_described {
            out.pieces.extend(delivery.message().map(|placed| live_event_boxes(&delivery.entry, &placed)));
        }
    }
}
