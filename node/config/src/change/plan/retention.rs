//! Finds the entries of `paths` whose retention changes.

use std::collections::BTreeMap;
use std::time::Duration;

use weft_base::text::count;

use super::{ChangeEffect, EffectKind};
use crate::change::edit::Edit;
use crate::change::names::name_before;
use crate::settings::paths::Paths;

pub(super) fn effects([before, after]: [&Paths; 2], edit: Option<&Edit>) -> Vec<ChangeEffect> {
    let entries =
        edit.and_then(Edit::affected_paths).unwrap_or_else(|| after.records().map(|(name, _)| name).collect());
    let renames = edit.map(Edit::renames).unwrap_or_default();
    let mut groups = BTreeMap::<_, Vec<&str>>::new();
    for entry in entries {
        let old = before.record_of_entry(name_before(&renames, entry));
        let Some((old, new)) = old.zip(after.record_of_entry(entry)) else { continue };
        if old.delete_after != new.delete_after {
            groups.entry(("recordDeleteAfter", "recordings", new.delete_after)).or_default().push(entry);
        }
        if old.upload_delete_after != new.upload_delete_after && new.upload().is_some() {
            groups.entry(("recordUploadDeleteAfter", "uploads", new.upload_delete_after)).or_default().push(entry);
        }
    }
    let mut effects = Vec::new();
    for ((key, noun, retention), entries) in groups {
        let sentence = |names: &str| format!("{noun} of {names} are now kept for {}", in_words(retention));
        let effect = ChangeEffect::on_paths(EffectKind::RetentionChanged, entries, sentence);
        let seconds = Some(retention.unwrap_or_default().as_secs());
        effects.extend(effect.map(|effect| ChangeEffect { key: Some(key.to_owned()), seconds, ..effect }));
    }
    effects
}

/// Spells the unit out, because `3m` is easily meant as months.
fn in_words(retention: Option<Duration>) -> String {
    let Some(seconds) = retention.map(|retention| retention.as_secs().max(1)) else { return "ever".to_owned() };
    let units = [(86_400, "day"), (3600, "hour"), (60, "minute")];
    let (length, unit) = units.into_iter().find(|(length, _)| seconds.is_multiple_of(*length)).unwrap_or((1, "second"));
    count((seconds / length) as usize, unit)
}
