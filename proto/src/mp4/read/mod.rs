//! Demuxes fragmented MP4 from arbitrarily split input.
//!
//! [`Mp4Demuxer`] takes an initialisation segment and then fragments, in which each `moof` locates the samples in the
//! following `mdat`. It buffers one whole fragment, which suits the sizes that HLS and DASH use. It has no clock, and
//! its only ticks state is the tracks.

mod boxes;
mod chunks;
mod entry;
mod event;
mod file;
mod fragment;
mod init;
mod movie;
mod sample;
mod seek;
mod unpacker;

use std::collections::VecDeque;

use crate::bitstream::{ElementaryStream, ElementaryUnit};
use crate::limits::{MESSAGE_BYTES_MAX, MP4_FRAGMENT_BYTES_MAX, MP4_HEADERS_BYTES_MAX};
use crate::media::{StampedMessage, Track, TrackId, TrackTags};
use crate::time::ClockRate;
pub use boxes::BoxHeader;
use boxes::TO_THE_END;
pub use chunks::{ChunkUnpacker, DecoderConfig, decoder_description};
pub(super) use entry::{aac_config, pcm_config};
use event::EventReader;
pub use fragment::Sample;
use init::TrackHeader;
pub use movie::Movie;
pub use unpacker::SampleUnpacker;

/// A larger `emsg` cannot become a message, and is skipped.
const EVENT_BYTES_MAX: usize = MESSAGE_BYTES_MAX + 1024;

/// An error in MP4 input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Mp4Error {
    /// A box extends beyond its parent, or lacks required content.
    #[error("MP4: `{}` is truncated", .0.escape_ascii())]
    Cut([u8; 4]),
    /// A box exceeds the size limit.
    #[error("MP4: `{}` is too large", .0.escape_ascii())]
    TooLarge([u8; 4]),
    /// A fragment precedes the initialisation segment.
    #[error("MP4: there is no initialisation segment")]
    NoInit,
    /// A field has an invalid value.
    #[error("MP4: {0} is invalid")]
    Bad(&'static str),
}

/// Turns fragmented MP4 into units.
#[derive(Debug, Default)]
pub struct Mp4Demuxer {
    buffer: Vec<u8>,
    /// The number of consumed bytes in the buffer.
    done: usize,
    /// The segment offset of the first unconsumed byte.
    position: u64,
    /// The remaining bytes of an ignored box.
    skip: u64,
    /// The last `moov`, to detect a repeated one.
    described: Vec<u8>,
    traks: Vec<Mp4Track>,
    /// One for each of `traks`.
    streams: Vec<ElementaryStream>,
    /// The samples that the last `moof` announced.
    announced: Vec<Sample>,
    units: VecDeque<ElementaryUnit>,
    events: EventReader,
    generation: u32,
    dropped: u32,
    foreign: Vec<String>,
}

/// A track and its timing state.
#[derive(Debug)]
struct Mp4Track {
    described: TrackHeader,
    /// Read only from a whole file.
    tags: TrackTags,
    /// The decode time at the end of the last sample.
    next: u64,
    /// The largest negative composition offset so far, as a positive number.
    lead: i64,
}

impl Mp4Track {
    fn new(described: TrackHeader) -> Self {
        Self { described, tags: TrackTags::default(), next: 0, lead: 0 }
    }
}

impl Mp4Demuxer {
    /// Creates a demuxer that expects an initialisation segment.
    pub fn new() -> Self {
        Self::default()
    }

    /// Consumes more input. Drain the resulting units before the next call.
    ///
    /// # Errors
    /// Fails on malformed input. The rest of the segment is then unusable.
    pub fn push(&mut self, mut bytes: &[u8]) -> Result<(), Mp4Error> {
        let skipped = (bytes.len() as u64).min(self.skip);
        (self.skip, self.position) = (self.skip - skipped, self.position + skipped);
        bytes = &bytes[skipped as usize..];
        self.buffer.extend_from_slice(bytes);
        let read = self.boxes();
        // Drain once rather than per box, because the input may hold a hundred thousand boxes.
        self.buffer.drain(..self.done);
        self.done = 0;
        if self.buffer.is_empty() {
            // Free the capacity that a large fragment needed.
            self.buffer = Vec::new();
        }
        read
    }

    fn boxes(&mut self) -> Result<(), Mp4Error> {
        loop {
            let rest = &self.buffer[self.done..];
            let Some(head) = BoxHeader::parse(rest)? else { return Ok(()) };
            let here = rest.len();
            let most = match &head.kind {
                b"moov" | b"moof" => MP4_HEADERS_BYTES_MAX,
                b"mdat" => MP4_FRAGMENT_BYTES_MAX,
                b"emsg" if head.length <= EVENT_BYTES_MAX as u64 => EVENT_BYTES_MAX,
                _ => {
                    let here = head.length.min(here as u64);
                    self.skip = head.length - here;
                    self.advance(here as usize);
                    continue;
                }
            };
            let is_last = head.length == TO_THE_END;
            let least = if is_last { here as u64 } else { head.length };
            if least > most as u64 {
                return Err(Mp4Error::TooLarge(head.kind));
            }
            let length = head.length as usize;
            if is_last || here < length {
                return Ok(());
            }
            self.whole(&head)?;
            self.advance(length);
        }
    }

    /// Ends the segment. The next input starts at a box boundary.
    pub fn flush(&mut self) {
        if let Ok(Some(head)) = BoxHeader::parse(&self.buffer)
            && head.length == TO_THE_END
        {
            let length = self.buffer.len() as u64;
            let is_read = self.whole(&BoxHeader { length, ..head }).is_ok();
            self.dropped += u32::from(!is_read);
            self.buffer.clear();
        }
        self.dropped += u32::from(!self.buffer.is_empty()) + self.announced.len() as u32;
        (self.buffer, self.announced) = (Vec::new(), Vec::new());
        (self.done, self.position, self.skip) = (0, 0, 0);
    }

    /// The next unit.
    pub fn take(&mut self) -> Option<ElementaryUnit> {
        self.units.pop_front()
    }

    /// The messages of timed data since the last call.
    pub fn take_messages(&mut self) -> Vec<StampedMessage> {
        self.events.messages.take()
    }

    /// The tracks in the order of the initialisation segment; `None` until a track's parameters arrive.
    pub fn tracks(&self) -> impl ExactSizeIterator<Item = Option<Track>> {
        self.streams.iter().map(ElementaryStream::track)
    }

    /// Increases each time the track list changes.
    pub const fn generation(&self) -> u32 {
        self.generation
    }

    /// Units lost since the last call.
    pub const fn take_dropped(&mut self) -> u32 {
        core::mem::replace(&mut self.dropped, 0)
    }

    /// Returns the codec name of an unsupported track that has not been reported yet.
    pub fn take_foreign(&mut self) -> Option<String> {
        self.foreign.pop()
    }

    fn advance(&mut self, length: usize) {
        self.done += length;
        self.position += length as u64;
    }

    fn whole(&mut self, head: &BoxHeader) -> Result<(), Mp4Error> {
        let buffer = core::mem::take(&mut self.buffer);
        let body = &buffer[self.done..][head.bytes..head.length as usize];
        let done = match &head.kind {
            b"moov" => self.describe(body),
            b"moof" if self.described.is_empty() => Err(Mp4Error::NoInit),
            b"moof" => self.announce(body),
            // A damaged event must not cost the media after it.
            b"emsg" => self.events.read(body).or(Ok(())),
            _ => {
                self.samples(body, self.position + head.bytes as u64);
                Ok(())
            }
        };
        self.buffer = buffer;
        done
    }

    fn describe(&mut self, moov: &[u8]) -> Result<(), Mp4Error> {
        if self.described == moov {
            return Ok(());
        }
        let (tracks, foreign) = init::parse(moov)?;
        // Pending samples belong to the replaced tracks.
        self.dropped += self.announced.len() as u32;
        self.announced.clear();
        let track = |(described, codec)| (Mp4Track::new(described), ElementaryStream::new(codec));
        (self.traks, self.streams) = tracks.into_iter().map(track).unzip();
        self.foreign = foreign;
        self.described = moov.to_vec();
        self.generation += 1;
        Ok(())
    }

    fn announce(&mut self, moof: &[u8]) -> Result<(), Mp4Error> {
        self.dropped += self.announced.len() as u32;
        self.announced.clear();
        fragment::parse(moof, self.position, &mut self.traks, &mut self.announced)?;
        let micros = |sample: &Sample| self.traks[sample.track].described.rate.to_micros(sample.pts);
        self.events.begin_fragment(self.announced.iter().map(micros).min().unwrap_or_default());
        Ok(())
    }

    /// Turns the pending samples into units. `data` begins at offset `start` of the segment.
    fn samples(&mut self, data: &[u8], start: u64) {
        // Valid samples do not overlap. Without this bound, overlapping ones would cause unbounded copying.
        let mut left = data.len();
        for sample in core::mem::take(&mut self.announced) {
            let from = sample.offset.checked_sub(start).and_then(|from| usize::try_from(from).ok());
            let bytes = from.and_then(|from| data.get(from..)?.get(..sample.size as usize));
            let Some(bytes) = bytes.filter(|bytes| bytes.len() <= left) else {
                self.dropped += 1;
                continue;
            };
            left -= bytes.len();
            let (trak, stream) = (&self.traks[sample.track], &mut self.streams[sample.track]);
            let rate = trak.described.rate;
            let times = (sample.pts, Some(sample.dts));
            let track = TrackId(sample.track as u8);
            let payload = sample::payload(stream.codec(), trak.described.length_size, bytes);
            match payload.and_then(|payload| stream.take(track, payload, times, rate)) {
                Some(taken) => self.units.push_back(taken),
                None => self.dropped += 1,
            }
        }
    }
}

/// The clock of a track or movie.
fn rate(hertz: u32) -> Result<ClockRate, Mp4Error> {
    ClockRate::new(hertz).ok_or(Mp4Error::Bad("a timescale of 0"))
}

#[cfg(test)]
mod tests;
