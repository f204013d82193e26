//! The spelling of names in experiment files.

use serde::Serialize;

/// Returns an enum variant's name as it is spelled in experiment files.
pub(crate) fn keyword(variant: impl Serialize) -> String {
    serde_json::to_value(variant).ok().and_then(|value| value.as_str().map(str::to_owned)).unwrap_or_default()
}
