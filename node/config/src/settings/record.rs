//! Parses and validates the `record…` keys.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use weft_base::sys::ReadAccess;
use weft_proto::recording::{FileTemplate, RecordingFormat, RecordingOptions, TemplateError};
use weft_proto::wire::load::RecordKey;

use super::model::Config;
use super::rules::report;
use super::upload::UploadTarget;
use crate::keys::PATH;
use crate::keys::key_set::KeySet;
use crate::keys::layers::{Layers, Values};
use crate::keys::section::Violation;
use crate::syntax::value::Budget;

/// A path's recording settings. They also locate existing recordings while `record` is off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordConfig {
    /// `record`.
    pub enabled: bool,
    /// `recordPath`, with the extension of `recordFormat`.
    pub template: Result<FileTemplate, TemplateError>,
    /// Names its folder in reports to other nodes.
    pub folder_key: RecordKey,
    /// The format and the sizes of segments and parts.
    pub options: RecordingOptions,
    /// `recordReadableBy`.
    pub access: ReadAccess,
    /// `recordDeleteAfter`; `None` is never.
    pub delete_after: Option<Duration>,
    /// The `recordDeleteAfter` that has no effect until `recordDeleteWhenOff` is set.
    pub ignored_delete_after: Option<Duration>,
    /// Where `recordDeleteAfter` is set.
    pub delete_after_source: KeySource,
    /// `recordCopies: 2`.
    pub has_copy: bool,
    /// `recordAudio: none`.
    pub omits_audio: bool,
    /// `recordUploadPath`, or the reason why the configuration is refused.
    upload: Result<Option<UploadTarget>, &'static str>,
    /// `recordUploadDeleteAfter`; `None` is never.
    pub upload_delete_after: Option<Duration>,
    /// Where `recordUploadDeleteAfter` is set.
    pub upload_delete_after_source: KeySource,
    /// `recordPreRoll`.
    pub pre_roll: Duration,
    /// `recordDeleteThroughLinks`.
    pub deletes_through_links: bool,
    /// `recordMinFree`; `None` if it is invalid, in which case the configuration is refused.
    min_free: Option<MinFree>,
    /// `recordWhenFull: deleteOldest`.
    pub deletes_oldest: bool,
    /// `recordDeleteBeforeUpload`.
    pub deletes_before_upload: bool,
    /// `useAbsoluteTimestamp`: segments are named by the publisher's clock, so their names do not tell their age.
    pub uses_capture_time: bool,
}

/// The level from which a path takes the value of a key, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum KeySource {
    /// The key is not set.
    BuiltIn,
    /// `pathDefaults`.
    PathDefaults,
    /// The path's entry in `paths`.
    Entry,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MinFree {
    Auto,
    Fixed(Budget),
}

/// The bounds of `recordMinFree: auto`. The lower one holds several copies of the largest configuration.
const AUTO_FREE_BYTES_MIN: u64 = 16 << 20;
const AUTO_FREE_BYTES_MAX: u64 = 1 << 30;

/// Whether a key of a path is one of its recording settings.
pub(crate) fn is_record_key(key: &str) -> bool {
    key.starts_with("record") || key == "useAbsoluteTimestamp"
}

impl RecordConfig {
    /// Reads the keys of an entry and of `pathDefaults`.
    pub(crate) fn of(own: &Values, defaults: &Values) -> Self {
        let keys = KeySet::of(&PATH, &[own, defaults]);
        let source = |key: &str| match (own.contains_key(key), defaults.contains_key(key)) {
            (true, _) => KeySource::Entry,
            (false, true) => KeySource::PathDefaults,
            (false, false) => KeySource::BuiltIn,
        };
        let format =
            if keys.text("recordFormat") == "mpegts" { RecordingFormat::Mpegts } else { RecordingFormat::Fmp4 };
        let (enabled, after) = (keys.bool("record"), keys.duration("recordDeleteAfter"));
        // A node that was asked neither to record nor to delete leaves `./recordings` alone. Sample files spell out the
        // default, so that value is not a request.
        let is_default = after == KeySet::of(&PATH, &[]).duration("recordDeleteAfter");
        let deletes = enabled || !is_default || keys.bool("recordDeleteWhenOff");
        let min_free = match keys.text("recordMinFree").as_str() {
            "auto" => Some(MinFree::Auto),
            text => Budget::parse(text).map(MinFree::Fixed),
        };
        let record_path = keys.text("recordPath");
        let folder = record_path.split('%').next().unwrap_or_default();
        Self {
            enabled,
            template: weft_base::sys::file_names::template(&record_path, format.extension()),
            folder_key: RecordKey::of_folder(&[folder, &keys.text("recordMinFree"), &keys.text("recordWhenFull")]),
            options: RecordingOptions {
                format,
                part_duration: keys.duration("recordPartDuration"),
                part_bytes_max: usize::try_from(keys.size("recordMaxPartSize")).unwrap_or(usize::MAX),
                segment_duration: keys.duration("recordSegmentDuration"),
            },
            access: match keys.text("recordReadableBy").as_str() {
                "group" => ReadAccess::Group,
                "all" => ReadAccess::All,
                _ => ReadAccess::Owner,
            },
            delete_after: Some(after).filter(|after| deletes && !after.is_zero()),
            ignored_delete_after: (!deletes).then_some(after),
            delete_after_source: source("recordDeleteAfter"),
            omits_audio: keys.text("recordAudio").eq_ignore_ascii_case("none"),
            has_copy: keys.int("recordCopies") > 1,
            upload: UploadTarget::parse(&keys.text("recordUploadPath")),
            upload_delete_after: Some(keys.duration("recordUploadDeleteAfter")).filter(|after| !after.is_zero()),
            upload_delete_after_source: source("recordUploadDeleteAfter"),
            pre_roll: keys.duration("recordPreRoll"),
            deletes_through_links: keys.bool("recordDeleteThroughLinks"),
            min_free,
            deletes_oldest: keys.text("recordWhenFull") == "deleteOldest",
            deletes_before_upload: keys.bool("recordDeleteBeforeUpload"),
            uses_capture_time: keys.bool("useAbsoluteTimestamp"),
        }
    }

    /// The space that recording leaves free on a disk of `total_bytes`.
    pub fn min_free_bytes(&self, total_bytes: u64) -> u64 {
        match self.min_free {
            Some(MinFree::Fixed(budget)) => budget.of(total_bytes),
            _ => (total_bytes / 10).clamp(AUTO_FREE_BYTES_MIN, AUTO_FREE_BYTES_MAX).min(total_bytes / 2),
        }
    }

    /// The second storage, if the path has one.
    pub fn upload(&self) -> Option<&UploadTarget> {
        self.upload.as_ref().ok()?.as_ref()
    }

    /// Whether a publisher needs a recorder: to write files, or to hold the pre-roll.
    pub const fn needs_recorder(&self, has_event: bool) -> bool {
        self.template.is_ok() && (self.enabled || has_event || !self.pre_roll.is_zero())
    }

    /// MediaMTX refuses the first two settings, which only get a warning here, because a stored configuration may have them.
    fn violations(&self) -> impl Iterator<Item = Violation> {
        let unusable = self.template.as_ref().err().map(|error| {
            let message = format!("`recordPath` cannot be used, so nothing is recorded there: {error}");
            Violation::warning(&["recordPath"], message)
        });
        let is_brief = |after: &Duration| *after < self.options.segment_duration && self.upload().is_none();
        let brief = self.delete_after.filter(is_brief).map(|_| {
            let message = "`recordDeleteAfter` is shorter than `recordSegmentDuration`, so each segment is deleted soon \
                           after it is complete: raise the first, or lower the second";
            Violation::warning(&["recordDeleteAfter", "recordSegmentDuration"], message)
        });
        let invalid = self.min_free.is_none().then(|| {
            Violation::error(
                &["recordMinFree"],
                "`recordMinFree` expects `auto`, a size like `5G` or a share like `10%`",
            )
        });
        let upload =
            self.upload.as_ref().err().map(|why| {
                Violation::error(&["recordUploadPath"], format!("`recordUploadPath` cannot be used: {why}"))
            });
        let unused = (self.deletes_before_upload && !self.deletes_oldest).then(|| {
            let message = "`recordDeleteBeforeUpload` has no effect without `recordWhenFull: deleteOldest`";
            Violation::warning(&["recordDeleteBeforeUpload"], message)
        });
        unusable.into_iter().chain(brief).chain(unused).chain(invalid).chain(upload)
    }
}

/// Reports settings that cannot work, once for all paths that take them from `pathDefaults`.
pub(crate) fn check(layers: &mut Layers, config: &Config) {
    let mut seen = BTreeSet::new();
    for (name, path) in config.paths.iter().filter(|(_, path)| seen.insert(Arc::as_ptr(&path.record))) {
        path.record.violations().for_each(|violation| report(layers, Some(name), violation));
    }
    if let Some((name, _)) = config.paths.iter().find(|(_, path)| path.record.has_copy && path.on_demand().is_some()) {
        let message = "on-demand paths are recorded without a copy, whose relay would keep them running";
        report(layers, Some(name), Violation::warning(&["recordCopies"], message));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn automatic_reserve_follows_the_disk_size() {
        let config = RecordConfig::of(&Values::new(), &Values::new());
        let reserves = [2, 64, 1000, 1 << 20].map(|megabytes: u64| config.min_free_bytes(megabytes << 20) >> 20);
        assert_eq!(reserves, [1, 16, 100, 1024]);
    }

    #[test]
    fn retention_knows_its_source() {
        let source = |yaml: &str| {
            let config = crate::testing::config(yaml);
            config.paths.records().next().map(|(_, record)| record.delete_after_source)
        };
        assert_eq!(source("paths: {a: {record: yes}}"), Some(KeySource::BuiltIn));
        assert_eq!(source("pathDefaults: {recordDeleteAfter: 1d}\npaths: {a: }"), Some(KeySource::PathDefaults));
        assert_eq!(source("paths: {a: {recordDeleteAfter: 1d}}"), Some(KeySource::Entry));
    }

    #[test]
    fn min_free_is_validated() {
        let is_valid = |value| crate::load::text("f", &format!("paths: {{cam: {{recordMinFree: {value}}}}}")).is_ok();
        assert_eq!(["auto", "0", "5G", "10%"].map(is_valid), [true; 4]);
        assert_eq!(["much", "101%", "-1"].map(is_valid), [false; 3]);
    }
}
