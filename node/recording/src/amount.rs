//! An amount of footage.

use std::collections::BTreeMap;
use std::fmt;
use std::iter::Sum;
use std::ops::AddAssign;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_base::text::{count, size};
use weft_config::{ChangeEffect, EffectKind};
use weft_proto::id::PathName;

/// The most paths that a message names.
const NAMED_PATHS_MAX: usize = 3;

/// A number of segments, and their size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = FootageAmount)]
pub struct Amount {
    /// The number of files.
    pub segments: u64,
    /// Their size.
    pub bytes: u64,
}

/// The amounts of several paths. It reads "19 segments (1.2 GB) of door, till".
#[derive(Clone, Debug, Default)]
pub(crate) struct PathAmounts(pub(crate) BTreeMap<PathName, Amount>);

impl Amount {
    /// One segment.
    pub(crate) const fn of(bytes: u64) -> Self {
        Self { segments: 1, bytes }
    }
}

impl AddAssign for Amount {
    fn add_assign(&mut self, other: Self) {
        self.segments = self.segments.saturating_add(other.segments);
        self.bytes = self.bytes.saturating_add(other.bytes);
    }
}

impl Sum for Amount {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        let mut sum = Self::default();
        amounts.for_each(|amount| sum += amount);
        sum
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", count(self.segments as usize, "segment"), size(self.bytes))
    }
}

impl PathAmounts {
    pub(crate) fn add(&mut self, path: &PathName, amount: Amount) {
        *self.0.entry(path.clone()).or_default() += amount;
    }

    pub(crate) fn total(&self) -> Amount {
        self.0.values().copied().sum()
    }

    /// Describes an effect on this footage, unless there is none.
    pub(crate) fn effect(&self, kind: EffectKind, text: String) -> Option<ChangeEffect> {
        Some(ChangeEffect {
            segments: Some(self.total().segments),
            ..ChangeEffect::on_paths(kind, self.0.keys(), |_| text)?
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for PathAmounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.total(), name_paths(self.0.keys()))
    }
}

/// Names the first paths, and counts the others.
pub(crate) fn name_paths<'a>(paths: impl ExactSizeIterator<Item = &'a PathName>) -> String {
    let others = paths.len().saturating_sub(NAMED_PATHS_MAX);
    let named = paths.take(NAMED_PATHS_MAX).map(PathName::as_str).collect::<Vec<_>>().join(", ");
    if others == 0 { named } else { format!("{named} and {}", count(others, "other path")) }
}
