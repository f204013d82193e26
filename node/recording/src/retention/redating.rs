//! Renames footage to its true time once the clock that dated it has been set.
//!
//! Only the process that recorded a file knows the error. After a restart, nobody knows how long the machine was off.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use tracing::{info, warn};
use weft_base::sys;
use weft_proto::mp4::SegmentLink;

use super::Retention;
use super::clock::DateVerdict;
use crate::amount::{Amount, PathAmounts};
use crate::bucket::found;
use crate::files::SegmentReader;
use crate::local::{BegunFile, LocalSegment, free_name, remove_empty_folders, segment_names};

/// Beyond this, the oldest keep their dates. It is a month of 16 cameras with segments of 15 minutes.
const FILES_MAX: usize = 50_000;

/// The files whose dates nobody has confirmed, oldest first, with the skew of the clock that gave each.
#[derive(Default)]
pub(super) struct UnconfirmedFiles(VecDeque<(BegunFile, i64)>);

impl Retention {
    /// Takes in the new files, and returns the closed ones whose error is now known, with their shifts.
    pub(super) fn take_misdated(&self, UnconfirmedFiles(files): &mut UnconfirmedFiles) -> Vec<(BegunFile, i64)> {
        let config = self.files.config.load();
        let begun = std::mem::take(&mut *self.files.begun.lock());
        let clock = self.timekeeper.read();
        for file in begun {
            if !config.record(&file.path).uses_capture_time {
                let skew = clock.log.skew_near(file.start_micros);
                files.push_back((file, skew));
            }
        }
        files.drain(..files.len().saturating_sub(FILES_MAX));
        let mut misdated = Vec::new();
        for (file, skew) in std::mem::take(files) {
            match clock.log.check_date(file.start_micros, skew) {
                DateVerdict::Right => {}
                DateVerdict::OffBy(shift) if !self.files.is_open(&file.name) => misdated.push((file, shift)),
                _ => files.push_back((file, skew)),
            }
        }
        misdated
    }

    /// Blocks.
    pub(super) fn redate_all(&self, files: Vec<(BegunFile, i64)>) {
        let mut renamed = PathAmounts::default();
        for (file, shift) in files {
            match found(self.redate(&file, shift)) {
                Ok(bytes) => bytes.into_iter().for_each(|bytes| renamed.add(&file.path, Amount::of(bytes))),
                Err(error) => {
                    warn!(path = %file.path, file = file.name, "a recording keeps the date of a wrong clock: {error}");
                }
            }
        }
        if !renamed.is_empty() {
            info!("{renamed} were recorded before the clock was set, and now have their true dates");
        }
    }

    /// Returns the size of the file.
    fn redate(&self, BegunFile { path, name: file, .. }: &BegunFile, shift: i64) -> io::Result<u64> {
        let config = self.files.config.load_full();
        let places = self.files.current_places(&config);
        let local = LocalSegment::read(&self.files, &places, path, file)?;
        let series = places.series_of_file(path, file)?;
        let template = &series.place.template;
        let (name, start) = free_name(segment_names(template, path, local.summary.start_micros + shift, file))?;
        let mut terms = self.terms_of(&series, &local);
        terms.age = self.timekeeper.read().age(start);
        terms.is_misdated = false;
        self.admit(&series, &terms, start - local.listed_micros, || {
            sys::fs::create_folders(Path::new(&name).parent().unwrap_or(Path::new(".")), config.record(path).access)?;
            local.summary.link.map_or(Ok(()), |link| shift_link(file, link, shift))?;
            self.files.place(&series, file, &name, local.is_protected)
        })?;
        remove_empty_folders(&template.root(None).folder, file);
        Ok(local.bytes)
    }
}

/// Corrects the date in a header. The file then counts as another recorder's of the same publisher, so that playback joins
/// it to the footage after the step of the clock, and does not confuse it with an upload under its old date.
fn shift_link(file: &str, mut link: SegmentLink, shift: i64) -> io::Result<()> {
    let Some(offset) = SegmentReader::open(file)?.link_offset() else { return Ok(()) };
    link.stream[15] ^= 1;
    let [dts, wall] =
        [link.dts_micros, link.wall_micros + shift].map(|micros| micros.saturating_mul(1000).to_be_bytes());
    let mut file = File::options().write(true).open(file)?;
    file.seek(SeekFrom::Start(offset))?;
    file.write_all(&[&link.stream[..], &link.number.to_be_bytes(), &dts, &wall].concat())
}
