//! The initialisation segment: `ftyp` and `moov` without samples. Plain MP4 files share these boxes.

use bytes::{BufMut, Bytes};

use super::boxes::{put_box, put_full};
use super::entry;
use super::read::{aac_config, pcm_config};
use crate::media::{AudioRole, Kind, Language, LpcmConfig, Track, TrackTags};
use crate::time::ClockRate;

/// A track's description in `moov`, independent of its codec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrackEntry {
    /// The clock of its samples.
    pub rate: ClockRate,
    /// Whether the track is video rather than audio.
    pub is_video: bool,
    /// Width and height in pixels; zero for audio.
    pub(super) size: (u16, u16),
    /// The whole box in `stsd`.
    pub(super) sample_entry: Vec<u8>,
    /// Its language and purpose.
    pub(super) tags: TrackTags,
}

/// The parts of `trak` that a plain file fills in and a fragmented file leaves empty.
#[derive(Default)]
pub(super) struct TrackTables {
    /// In ticks of [`MOVIE_RATE`].
    pub(super) movie_duration: u32,
    /// In ticks of the track's clock.
    pub(super) media_duration: u64,
    /// `edts`.
    pub(super) edits: Vec<u8>,
    /// The boxes of `stbl` after `stsd`.
    pub(super) samples: Vec<u8>,
}

/// The movie timescale: milliseconds.
pub(super) const MOVIE_RATE: ClockRate = ClockRate::new(1000).unwrap();

/// The content of `ftyp` for a live stream.
const BRANDS: &[u8] = b"iso6\0\0\0\x01iso6cmfcmp41";

/// The same for a file that may have several tracks, which CMAF does not allow.
pub(super) const MUXED_BRANDS: &[u8] = b"iso6\0\0\0\x01iso6isommp41";

/// The content of a track's `kind` box for a role (ISO/IEC 23009-1 section 5.8.5.5).
pub(super) const ROLE_KINDS: [(AudioRole, &[u8]); 2] = [
    (AudioRole::Description, b"urn:mpeg:dash:role:2011\0description\0"),
    (AudioRole::HearingImpaired, b"urn:mpeg:dash:role:2011\0enhanced-audio-intelligibility\0"),
];

/// The identity matrix of `mvhd` and `tkhd`.
const MATRIX: [u32; 9] = [0x1_0000, 0, 0, 0, 0x1_0000, 0, 0, 0, 0x4000_0000];

impl TrackEntry {
    /// `None` while the track's parameters are not known, or if they cannot be written.
    pub fn of(track: &Track) -> Option<Self> {
        let mut sample_entry = Vec::new();
        entry::put(&mut sample_entry, &track.codec)?;
        let size = entry::display_size(&track.codec).unwrap_or_default();
        Some(Self {
            rate: track.clock_rate,
            is_video: track.kind() == Kind::Video,
            size,
            sample_entry,
            tags: TrackTags::default(),
        })
    }

    /// Sets the language and purpose.
    #[must_use]
    pub fn with_tags(self, tags: TrackTags) -> Self {
        Self { tags, ..self }
    }

    /// The language and purpose.
    pub const fn tags(&self) -> TrackTags {
        self.tags
    }

    /// The format of its samples if they are linear PCM, which is also how G.711 is stored.
    pub fn pcm(&self) -> Option<LpcmConfig> {
        pcm_config(&self.sample_entry, self.rate.hertz())
    }

    /// Whether the samples of `other` can be decoded with this description. That holds across new parameters for the
    /// video codecs whose keyframes repeat them, and across the different spellings of one AAC configuration.
    pub fn describes(&self, other: &Self) -> bool {
        const SELF_DESCRIBING: [&[u8]; 7] = [b"avc1", b"avc3", b"hvc1", b"hev1", b"av01", b"vp08", b"vp09"];
        let kind = self.sample_entry.get(4..8).filter(|kind| SELF_DESCRIBING.contains(kind));
        let has_same_kind = kind.is_some() && kind == other.sample_entry.get(4..8);
        let is_same_aac =
            || aac_config(&self.sample_entry).is_some_and(|it| Some(it) == aac_config(&other.sample_entry));
        self.rate == other.rate && (self.sample_entry == other.sample_entry || has_same_kind || is_same_aac())
    }
}

/// Writes the initialisation segment, numbering the tracks from 1. Returns `None` if there are no tracks, or if a
/// track's parameters are unknown or unsupported.
pub fn init<'a>(tracks: impl IntoIterator<Item = &'a Track>) -> Option<Bytes> {
    let tracks: Vec<TrackEntry> = tracks.into_iter().map(TrackEntry::of).collect::<Option<_>>()?;
    (!tracks.is_empty()).then(|| init_with(BRANDS, &tracks, None, |_| {}))
}

/// Like [`init`], for recorded tracks and the duration of all fragments, if that is known.
pub fn init_of(tracks: &[TrackEntry], duration_micros: Option<i64>) -> Bytes {
    init_with(MUXED_BRANDS, tracks, duration_micros, |_| {})
}

/// Like [`init_of`], with extra boxes at the end of `moov`.
pub(super) fn init_with(
    brands: &[u8],
    tracks: &[TrackEntry],
    duration_micros: Option<i64>,
    more: impl FnOnce(&mut Vec<u8>),
) -> Bytes {
    let mut tables = TrackTables::default();
    put_full(&mut tables.samples, b"stts", 0, 0, |out| out.put_u32(0));
    put_full(&mut tables.samples, b"stsc", 0, 0, |out| out.put_u32(0));
    put_full(&mut tables.samples, b"stsz", 0, 0, |out| out.put_u64(0));
    put_full(&mut tables.samples, b"stco", 0, 0, |out| out.put_u32(0));
    let mut out = Vec::with_capacity(1024);
    put_box(&mut out, b"ftyp", |out| out.put_slice(brands));
    put_box(&mut out, b"moov", |out| {
        put_movie_header(out, 0);
        for (number, track) in (1..).zip(tracks) {
            put_track(out, number, track, &tables);
        }
        put_box(out, b"mvex", |out| {
            if let Some(micros) = duration_micros {
                put_full(out, b"mehd", 0, 0, |out| out.put_u32(movie_ticks(micros)));
            }
            for (number, _) in (1u32..).zip(tracks) {
                put_full(out, b"trex", 0, 0, |out| {
                    out.put_u32(number);
                    out.put_u32(1);
                    out.put_bytes(0, 12);
                });
            }
        });
        more(out);
    });
    out.into()
}

/// Writes `mvhd`; `duration` is in ticks of [`MOVIE_RATE`].
pub(super) fn put_movie_header(out: &mut Vec<u8>, duration: u32) {
    put_full(out, b"mvhd", 0, 0, |out| {
        out.put_slice(&[0; 8]);
        out.put_u32(MOVIE_RATE.hertz());
        out.put_u32(duration);
        out.put_u32(0x1_0000);
        out.put_u16(0x100);
        out.put_bytes(0, 10);
        MATRIX.iter().for_each(|number| out.put_u32(*number));
        out.put_bytes(0, 24);
        out.put_u32(u32::MAX);
    });
}

/// Converts microseconds to ticks of [`MOVIE_RATE`].
pub(super) fn movie_ticks(micros: i64) -> u32 {
    u32::try_from(MOVIE_RATE.from_micros(micros).max(0)).unwrap_or(u32::MAX)
}

/// Writes `trak`.
pub(super) fn put_track(out: &mut Vec<u8>, number: u32, track: &TrackEntry, tables: &TrackTables) {
    put_box(out, b"trak", |out| {
        // Enabled, in the movie, in the preview.
        put_full(out, b"tkhd", 0, 7, |out| {
            out.put_slice(&[0; 8]);
            out.put_u32(number);
            out.put_u32(0);
            out.put_u32(tables.movie_duration);
            out.put_bytes(0, 8 + 4);
            out.put_u16(if track.is_video { 0 } else { 0x100 });
            out.put_u16(0);
            MATRIX.iter().for_each(|number| out.put_u32(*number));
            out.put_u32(u32::from(track.size.0) << 16);
            out.put_u32(u32::from(track.size.1) << 16);
        });
        out.put_slice(&tables.edits);
        put_box(out, b"mdia", |out| {
            put_media_header(out, track, tables.media_duration);
            put_full(out, b"hdlr", 0, 0, |out| {
                out.put_u32(0);
                out.put_slice(if track.is_video { b"vide" } else { b"soun" });
                out.put_bytes(0, 12);
                out.put_u8(0);
            });
            put_box(out, b"minf", |out| put_information(out, track, &tables.samples));
        });
        if let Some((_, kind)) = ROLE_KINDS.iter().find(|(role, _)| *role == track.tags.role) {
            put_box(out, b"udta", |out| put_full(out, b"kind", 0, 0, |out| out.put_slice(kind)));
        }
    });
}

fn put_media_header(out: &mut Vec<u8>, track: &TrackEntry, duration: u64) {
    // At 90 kHz, 32 bits last for 13 hours.
    let (version, bytes) = if duration > u32::MAX.into() { (1, 8) } else { (0, 4) };
    put_full(out, b"mdhd", version, 0, |out| {
        out.put_bytes(0, 2 * bytes);
        out.put_u32(track.rate.hertz());
        out.put_uint(duration, bytes);
        let letters = track.tags.language.map_or(*b"und", Language::code);
        out.put_u16(letters.iter().fold(0, |packed, letter| packed << 5 | u16::from(letter & 0x1f)));
        out.put_u16(0);
    });
}

fn put_information(out: &mut Vec<u8>, track: &TrackEntry, sample_tables: &[u8]) {
    if track.is_video {
        put_full(out, b"vmhd", 0, 1, |out| out.put_bytes(0, 8));
    } else {
        put_full(out, b"smhd", 0, 0, |out| out.put_u32(0));
    }
    put_box(out, b"dinf", |out| {
        put_full(out, b"dref", 0, 0, |out| {
            out.put_u32(1);
            // The media is in the same file.
            put_full(out, b"url ", 0, 1, |_| {});
        });
    });
    put_box(out, b"stbl", |out| {
        put_full(out, b"stsd", 0, 0, |out| {
            out.put_u32(1);
            out.put_slice(&track.sample_entry);
        });
        out.put_slice(sample_tables);
    });
}
