//! The `record…` keys as types, and their rules.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use weft_proto::recording::{FileTemplate, RecordingFormat, RecordingOptions, TemplateError};

use super::key_set::KeySet;
use super::keys::PATH;
use super::layers::Layers;
use super::model::Config;
use super::rules::report;
use super::section::Violation;

/// How a path is recorded, and where its recordings are. The latter matters also while `record` is off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordConfig {
    /// `record`.
    pub enabled: bool,
    /// `recordPath`, with the extension of `recordFormat`.
    pub template: Result<FileTemplate, TemplateError>,
    /// How the stream is cut.
    pub options: RecordingOptions,
    /// `recordDeleteAfter`; `None` is never.
    pub delete_after: Option<Duration>,
}

impl RecordConfig {
    pub(super) fn of(keys: &KeySet) -> Self {
        let format =
            if keys.text("recordFormat") == "mpegts" { RecordingFormat::Mpegts } else { RecordingFormat::Fmp4 };
        let (enabled, after) = (keys.bool("record"), keys.duration("recordDeleteAfter"));
        // A node that nobody has asked to record or to delete leaves alone what it finds in `./recordings`. Sample files spell out
        // the default, so that asks for nothing.
        let deletes = enabled || after != KeySet::of(&PATH, &[]).duration("recordDeleteAfter");
        Self {
            enabled,
            template: FileTemplate::new(&keys.text("recordPath"), format.extension()),
            options: RecordingOptions {
                format,
                part_duration: keys.duration("recordPartDuration"),
                part_bytes_max: usize::try_from(keys.size("recordMaxPartSize")).unwrap_or(usize::MAX),
                segment_duration: keys.duration("recordSegmentDuration"),
            },
            delete_after: Some(after).filter(|after| deletes && !after.is_zero()),
        }
    }

    /// The names of new files; `None` if the path is not recorded.
    pub fn active_template(&self) -> Option<&FileTemplate> {
        self.template.as_ref().ok().filter(|_| self.enabled)
    }

    /// MediaMTX refuses both. The first release accepted them, and what it started with must still start.
    fn warnings(&self) -> impl Iterator<Item = Violation> {
        let unusable = self.template.as_ref().err().map(|error| {
            let message = format!("`recordPath` cannot be used, so nothing is recorded there: {error}");
            Violation::warning(&["recordPath"], message)
        });
        let brief = self.delete_after.filter(|after| *after < self.options.segment_duration).map(|_| {
            let message = "`recordDeleteAfter` is shorter than `recordSegmentDuration`, so each segment is deleted soon \
                           after it is complete: raise the first, or lower the second";
            Violation::warning(&["recordDeleteAfter", "recordSegmentDuration"], message)
        });
        unusable.into_iter().chain(brief)
    }
}

/// Reports settings that cannot work, once for all paths that take them from `pathDefaults`.
pub(super) fn check(layers: &mut Layers, config: &Config) {
    let mut seen = BTreeSet::new();
    for (name, path) in config.paths.iter().filter(|(_, path)| seen.insert(Arc::as_ptr(&path.record))) {
        path.record.warnings().for_each(|warning| report(layers, Some(name), warning));
    }
}
