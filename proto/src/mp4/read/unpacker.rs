//! Turns the samples that [`Movie`](super::Movie) has located back into units.

use super::{Sample, entry, sample};
use crate::bitstream::ElementaryStream;
use crate::media::{Codec, Payload, Track, TrackId, Unit};
use crate::mp4::TrackEntry;
use crate::opaque::{JpegPackets, jpeg_track};
use crate::time::ClockRate;

/// Unpacks the samples of one track.
#[derive(Debug)]
pub struct SampleUnpacker {
    /// `None` for M-JPEG.
    stream: Option<ElementaryStream>,
    length_size: u8,
    rate: ClockRate,
}

impl SampleUnpacker {
    /// Returns `None` for a codec that only MP4 can carry in this form, such as MPEG-4 video.
    pub fn new(track: &TrackEntry) -> Option<Self> {
        let rate = track.rate;
        if entry::is_jpeg(&track.sample_entry) {
            return Some(Self { stream: None, length_size: 0, rate });
        }
        let (kind, content) = track.sample_entry.get(4..)?.split_first_chunk()?;
        let (codec, length_size) = match track.pcm() {
            Some(config) => (Codec::Lpcm(config), 0),
            None => entry::codec((*kind, content)).ok()?.ok()?,
        };
        Some(Self { stream: Some(ElementaryStream::new(codec)), length_size, rate })
    }

    /// The track of its units.
    pub fn track(&self) -> Track {
        match &self.stream {
            Some(stream) => Track { codec: stream.codec().clone(), clock_rate: stream.clock_rate() },
            None => jpeg_track(),
        }
    }

    /// Returns the units of a sample, for the track with this id. A malformed sample has none.
    pub fn units(&mut self, id: TrackId, sample: &Sample, bytes: &[u8]) -> Vec<Unit> {
        let Some(stream) = &mut self.stream else {
            return jpeg_units(id, self.rate.convert(sample.pts, ClockRate::VIDEO), bytes);
        };
        let Some(payload) = sample::payload(stream.codec(), self.length_size, bytes) else { return Vec::new() };
        let taken = stream.take(id, payload, (sample.pts, Some(sample.dts)), self.rate);
        taken.into_iter().map(|taken| taken.unit).collect()
    }
}

fn jpeg_units(track: TrackId, pts: i64, image: &[u8]) -> Vec<Unit> {
    let payloads = JpegPackets::of(image).map(|packets| packets.payloads).unwrap_or_default();
    let count = payloads.len();
    let unit = |(number, payload)| Unit {
        track,
        pts,
        dts: pts,
        captured: None,
        random_access: true,
        discardable: false,
        marker: number == count,
        payload: Payload::single(payload),
    };
    (1..).zip(payloads).map(unit).collect()
}
