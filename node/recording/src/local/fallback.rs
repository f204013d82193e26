//! Marks fallback footage: segments that were recorded only because their camera's events were down. Blocks.
//!
//! The mark is a file with the segment's name plus `.fallback`. On a full disk, such segments may go even under `stop`.

use std::io;
use std::path::Path;

use weft_proto::recording::FileTemplate;

use super::LocalFiles;
use crate::files::FALLBACK_SUFFIX;

/// Whether a segment has the mark.
pub(crate) fn is_fallback(file: &str) -> bool {
    Path::new(&format!("{file}{FALLBACK_SUFFIX}")).exists()
}

impl LocalFiles {
    /// Creates or removes a segment's mark.
    pub(crate) fn set_fallback(&self, template: &FileTemplate, file: &str, is_marked: bool) -> io::Result<()> {
        if is_fallback(file) == is_marked {
            return Ok(());
        }
        self.set_mark(template, &format!("{file}{FALLBACK_SUFFIX}"), is_marked)
    }
}
