//! Reduces a failing list of steps to few that still fail.

/// Leaves out ever smaller runs of steps. `failing` returns those of its steps that it took, if they fail in the same way.
/// The last step is tried last, because the failure showed there. A loss can show some steps after its cause.
pub(super) fn reduce<T: Clone>(mut steps: Vec<T>, mut failing: impl FnMut(&[T]) -> Option<Vec<T>>) -> Vec<T> {
    let mut length = steps.len().saturating_sub(1);
    while length > 0 {
        let mut at = 0;
        while at + 1 < steps.len() {
            let end = (at + length).min(steps.len() - 1);
            match failing(&[&steps[..at], &steps[end..]].concat()) {
                Some(fewer) => steps = fewer,
                None => at = end,
            }
        }
        length /= 2;
    }
    while let [earlier @ .., _] = &steps[..]
        && !earlier.is_empty()
        && let Some(fewer) = failing(earlier)
    {
        steps = fewer;
    }
    steps
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_needed_steps_remain() {
        for needed in [&[39][..], &[0, 39], &[7], &[3, 4, 21, 39]] {
            let failing = |steps: &[u8]| needed.iter().all(|step| steps.contains(step)).then(|| steps.to_vec());
            assert_eq!(super::reduce((0..40).collect(), failing), needed);
        }
    }
}
