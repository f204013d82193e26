//! Resizes a plane with a triangle filter. It widens when scaling down, so that every source sample counts.

use std::borrow::Cow;

use super::SamplePlane;

/// The weights of one output sample, which add up to one.
struct FilterTaps {
    /// The index of the first source sample.
    first: usize,
    weights: Vec<f32>,
}

pub(super) fn scale(plane: &SamplePlane, width: usize, height: usize) -> Cow<'_, SamplePlane> {
    if (plane.width, plane.height) == (width, height) {
        return Cow::Borrowed(plane);
    }
    let columns = taps(plane.width, width);
    let (mut row, mut samples) = (vec![0f32; plane.width], Vec::with_capacity(width * height));
    for FilterTaps { first, weights } in taps(plane.height, height) {
        row.fill(0.0);
        for (source, weight) in plane.samples.chunks_exact(plane.width).skip(first).zip(weights) {
            row.iter_mut().zip(source).for_each(|(sum, sample)| *sum += f32::from(*sample) * weight);
        }
        samples.extend(columns.iter().map(|FilterTaps { first, weights }| {
            (row[*first..].iter().zip(weights).map(|(sample, weight)| sample * weight).sum::<f32>() + 0.5) as u8
        }));
    }
    Cow::Owned(SamplePlane { width, height, samples })
}

fn taps(from: usize, to: usize) -> Vec<FilterTaps> {
    let step = from as f32 / to as f32;
    let radius = step.max(1.0);
    let at = |index: usize| {
        let centre = (index as f32 + 0.5) * step;
        let (first, end) = ((centre - radius + 0.5) as usize, ((centre + radius + 0.5) as usize).min(from));
        let raw = (first..end).map(|source| (1.0 - (source as f32 + 0.5 - centre).abs() / radius).max(0.0));
        let total: f32 = raw.clone().sum();
        FilterTaps { first, weights: raw.map(|weight| weight / total).collect() }
    };
    (0..to).map(at).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flat_plane_stays_flat() {
        let plane = SamplePlane { width: 30, height: 7, samples: vec![255; 210] };
        for (width, height) in [(1, 1), (16, 3), (29, 7), (120, 9)] {
            assert_eq!(scale(&plane, width, height).samples, vec![255; width * height]);
        }
    }

    #[test]
    fn fine_stripes_become_grey() {
        let plane = SamplePlane { width: 64, height: 1, samples: [0, 200].repeat(32) };
        assert!(scale(&plane, 8, 1).samples.iter().all(|sample| sample.abs_diff(100) <= 4));
    }
}
