//! The body of a PATCH, in which `null` has two meanings.
//!
//! Serializers write `null` for every field that their program has not set, so by default it leaves the key alone. A client
//! that means to unset a key says so by sending a JSON merge patch (RFC 7396).

use axum::http::header::CONTENT_TYPE;
use weft_config::keys::KeyTable;
use weft_config::{EditFields, EffectiveConfig, take_nulls};

use super::config::{ChangeHead, ConfigError, fields};

const MERGE_PATCH: &str = "application/merge-patch+json";

/// The keys that a PATCH changes.
pub(super) struct Patch {
    /// `null` unsets a key.
    pub(super) fields: EditFields,
    /// Names the keys whose `null` was ignored.
    pub(super) warning: Option<String>,
}

impl Patch {
    pub(super) fn parse(
        in_force: &EffectiveConfig,
        table: &KeyTable,
        head: &ChangeHead,
        body: &[u8],
    ) -> Result<Self, ConfigError> {
        let mut fields = fields(body)?;
        if is_merge_patch(head) || !in_force.config.patch_ignores_null {
            return Ok(Self { fields, warning: None });
        }
        let ignored = take_nulls(table, &mut fields);
        let warning = (!ignored.is_empty()).then(|| {
            format!(
                "`null` leaves `{}` unchanged: to unset a key, send `Content-Type: {MERGE_PATCH}`",
                ignored.join("`, `")
            )
        });
        Ok(Self { fields, warning })
    }
}

fn is_merge_patch(head: &ChangeHead) -> bool {
    let content_type = head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    content_type.split(';').next().is_some_and(|essence| essence.trim().eq_ignore_ascii_case(MERGE_PATCH))
}
