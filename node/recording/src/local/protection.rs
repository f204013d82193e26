//! Protects segments from deletion. Blocks.
//!
//! A segment is protected while a file with its name plus `.protected` exists. The mark therefore survives a restart,
//! moves with a folder, and is seen by all nodes that share one.

use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;

use weft_base::sys;
use weft_proto::recording::FileTemplate;

use super::{FileChange, LocalFiles};
use crate::files::{MARK_CONTENT, mark_of};

/// Whether a segment must be kept. In doubt it must.
pub(crate) fn is_protected(file: &str) -> bool {
    let is_absent = |error: io::Error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidFilename);
    !fs::symlink_metadata(mark_of(file)).is_err_and(is_absent)
}

impl LocalFiles {
    /// Creates or removes a segment's mark.
    pub(crate) fn set_protected(&self, template: &FileTemplate, file: &str, is_protected: bool) -> io::Result<()> {
        self.set_mark(template, &mark_of(file), is_protected)
    }

    /// Creates or removes a mark beside a segment.
    pub(super) fn set_mark(&self, template: &FileTemplate, mark: &str, exists: bool) -> io::Result<()> {
        let (changed, already) = if exists {
            (self.index.change(template, mark, FileChange::Create, || create_mark(mark)), ErrorKind::AlreadyExists)
        } else {
            (self.index.change(template, mark, FileChange::Remove, || fs::remove_file(mark)), ErrorKind::NotFound)
        };
        match changed {
            Err(error) if error.kind() != already => Err(io::Error::new(error.kind(), format!("{mark}: {error}"))),
            _ => Ok(()),
        }
    }

    /// Protects the segment that a recorder has just written. If its name was taken, the file that has it is protected too.
    pub(crate) fn protect_new(&self, template: &FileTemplate, names: impl Iterator<Item = String>) -> io::Result<()> {
        names.take_while(|name| Path::new(name).exists()).try_for_each(|name| self.set_protected(template, &name, true))
    }
}

fn create_mark(name: &str) -> io::Result<()> {
    let mut file = sys::fs::private_file().create_new(true).open(name)?;
    // A full disk has no block for the content, and an empty mark counts too.
    let _ = file.write_all(MARK_CONTENT);
    Ok(())
}
