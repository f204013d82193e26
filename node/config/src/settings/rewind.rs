//! The rules for the key `readerRewind`.

use std::time::Duration;

use weft_proto::id::PathName;
use weft_proto::recording::{RecordingFormat, RewindRule};

use super::model::{Config, PathConfig};
use super::rules::report;
use crate::keys::layers::Layers;
use crate::keys::section::Violation;

/// Longer parts would look like breaks in the show.
const PART_MAX: Duration = Duration::from_secs(5);

impl Config {
    /// How the readers of a path may rewind it, if they may.
    pub fn rewind_rule(&self, path: &PathName) -> Option<RewindRule> {
        let (_, path) = self.path(path)?;
        if path.reader_rewind.is_zero() || path.is_disabled || missing_setting(path).is_some() {
            return None;
        }
        Some(RewindRule { length_micros: path.reader_rewind.as_micros() as i64 })
    }

    /// Whether a path has the key, which nodes of 0.5.0 do not know.
    pub fn uses_rewind(&self) -> bool {
        self.paths.iter().any(|(_, path)| !path.reader_rewind.is_zero())
    }
}

pub(crate) fn check(layers: &mut Layers, config: &Config) {
    // A default must not keep a path from switching its recording off.
    let is_default = layers.path_defaults.contains_key("readerRewind");
    for (name, path) in config.paths.iter().filter(|(_, path)| !path.reader_rewind.is_zero()) {
        if let Some(setting) = missing_setting(path) {
            let message = format!("path `{name}`: `readerRewind` needs `{setting}`; set that, or `readerRewind: 0s`");
            let violation = Violation { is_error: !is_default, ..Violation::error(&["readerRewind"], message) };
            report(layers, Some(name), violation);
        }
    }
}

fn missing_setting(path: &PathConfig) -> Option<&'static str> {
    if !path.record.enabled {
        Some("record: yes")
    } else if path.record.options.format != RecordingFormat::Fmp4 {
        Some("recordFormat: fmp4")
    } else if path.record.options.part_duration > PART_MAX {
        Some("recordPartDuration: 5s")
    } else {
        None
    }
}
