//! Stores a track's parameter sets, one per ID.

use bytes::Bytes;

use crate::limits::{PARAMETER_SET_BYTES_MAX, PARAMETER_SETS_MAX};

/// The outcome of storing a parameter set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ParameterSetUpdate {
    /// The set is already stored.
    Known,
    /// The set is new, or replaces the one with the same ID.
    Changed,
    /// The set has no valid ID, or exceeds a limit.
    Refused,
}

/// Stores a parameter set in `kept`. Copies it, because a set lives for hours and must not pin the large receive
/// buffer.
pub(super) fn update(kept: &mut Vec<Bytes>, set: &[u8], id_of: impl Fn(&[u8]) -> Option<u32>) -> ParameterSetUpdate {
    if kept.iter().any(|kept| kept == set) {
        return ParameterSetUpdate::Known;
    }
    let Some(id) = id_of(set).filter(|_| set.len() <= PARAMETER_SET_BYTES_MAX) else {
        return ParameterSetUpdate::Refused;
    };
    match kept.iter().position(|kept| id_of(kept) == Some(id)) {
        Some(old) => kept[old] = Bytes::copy_from_slice(set),
        None if kept.len() < PARAMETER_SETS_MAX => kept.push(Bytes::copy_from_slice(set)),
        None => return ParameterSetUpdate::Refused,
    }
    ParameterSetUpdate::Changed
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses the first byte as the ID; 0 is invalid.
    fn id(set: &[u8]) -> Option<u32> {
        set.first().map(|byte| u32::from(*byte)).filter(|id| *id > 0)
    }

    #[test]
    fn sets_replace_each_other_by_id() {
        let mut kept = Vec::new();
        assert_eq!(update(&mut kept, &[1, 1], id), ParameterSetUpdate::Changed);
        assert_eq!(update(&mut kept, &[2, 1], id), ParameterSetUpdate::Changed);
        assert_eq!(update(&mut kept, &[1, 1], id), ParameterSetUpdate::Known);
        assert_eq!(update(&mut kept, &[1, 2], id), ParameterSetUpdate::Changed);
        assert_eq!(kept, [&[1, 2][..], &[2, 1]]);
    }

    #[test]
    fn invalid_or_excess_sets_are_rejected() {
        let mut kept = Vec::new();
        assert_eq!(update(&mut kept, &[0, 1], id), ParameterSetUpdate::Refused);
        assert_eq!(update(&mut kept, &[1; PARAMETER_SET_BYTES_MAX + 1], id), ParameterSetUpdate::Refused);
        for first in 1..=PARAMETER_SETS_MAX as u8 {
            assert_eq!(update(&mut kept, &[first], id), ParameterSetUpdate::Changed);
        }
        assert_eq!(update(&mut kept, &[200], id), ParameterSetUpdate::Refused);
    }
}
