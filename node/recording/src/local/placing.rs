//! Gives an existing file its name as a segment. Blocks.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use weft_base::sys::time_zone;
use weft_proto::id::PathName;
use weft_proto::recording::{FileTemplate, RecordingFormat, copy_name, is_copy};
use weft_proto::time::WallClock;

use super::{LocalFiles, Series, is_fallback};
use crate::files::NAME_ATTEMPTS;

/// The names that a segment may get, in order, and the start that each states. They have the format of the file `like`,
/// and are those of a copy if it is one.
pub(crate) fn segment_names(
    template: &FileTemplate,
    path: &PathName,
    start_micros: i64,
    like: &str,
) -> impl Iterator<Item = (String, i64)> {
    (0..NAME_ATTEMPTS).map(move |attempt| {
        let step = template.resolution_micros();
        let start = WallClock::from_unix_micros((start_micros / step + attempt) * step);
        let name = template.format(path, start, time_zone::offset_seconds(start));
        let stem = name.rsplit_once('.').map_or(&*name, |(stem, _)| stem);
        let name = format!("{stem}.{}", RecordingFormat::of_name(like).extension());
        (if is_copy(like) { copy_name(&name) } else { name }, start.unix_micros())
    })
}

/// The first of these names that no file has.
pub(crate) fn free_name(mut names: impl Iterator<Item = (String, i64)>) -> io::Result<(String, i64)> {
    names.find(|(name, _)| !Path::new(name).exists()).ok_or_else(|| ErrorKind::AlreadyExists.into())
}

impl LocalFiles {
    /// Renames a file to a free name in a series, and has it uploaded if the series has a storage.
    pub(crate) fn place(&self, series: &Series, file: &str, name: &str, is_protected: bool) -> io::Result<()> {
        let template = &series.place.template;
        if is_protected {
            self.set_protected(template, name, true)?;
        }
        let is_fallback = is_fallback(file);
        self.set_fallback(template, name, is_fallback)?;
        fs::rename(file, name)?;
        if is_fallback {
            self.set_fallback(template, file, false)?;
        }
        self.note_place(template, &series.path);
        self.ledger.offer(&series.path, name);
        self.set_protected(template, file, false)
    }
}
