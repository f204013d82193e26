//! The rules for the key `readerRewind`.

use std::time::Duration;

use weft_proto::id::PathName;
use weft_proto::recording::{RecordingFormat, RewindRule};

use super::model::{Config, PathConfig};
use super::rules::report;
use crate::keys::layers::Layers;
use crate::keys::section::Violation;

/// Footage lacks more than the time without a publisher: besides the last part, the wait for a keyframe and its date.
const RECORDING_DELAY: Duration = Duration::from_secs(4);

/// The rule also applies to past footage, so higher settings must not join shows that were far apart.
const HOLD_MAX: Duration = Duration::from_secs(10);
const PART_MAX: Duration = Duration::from_secs(5);

impl Config {
    /// How the readers of a path may rewind it, if they may.
    pub fn rewind_rule(&self, path: &PathName) -> Option<RewindRule> {
        let (_, path) = self.path(path)?;
        if path.reader_rewind.is_zero() || path.is_disabled || missing_setting(path).is_some() {
            return None;
        }
        // Live readers wait about as long again for a silent publisher to time out.
        let longest_break = 2 * path.reader_hold.min(HOLD_MAX) + path.record.options.part_duration + RECORDING_DELAY;
        Some(RewindRule {
            length_micros: path.reader_rewind.as_micros() as i64,
            break_micros: longest_break.as_micros() as i64,
        })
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::config;

    #[test]
    fn higher_settings_do_not_join_shows() {
        let break_seconds = |keys: &str| {
            let config = config(&format!("paths: {{cam: {{record: yes, readerRewind: 1h, {keys}}}}}"));
            config.rewind_rule(&PathName::new("cam").unwrap()).unwrap().break_micros / 1_000_000
        };
        assert_eq!(["", "readerHold: 1s", "readerHold: 1m"].map(break_seconds), [25, 7, 25]);
    }
}
