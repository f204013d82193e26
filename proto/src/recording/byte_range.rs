//! Parses the `Range` header of a download (RFC 9110 section 14).

use core::ops::Range;

/// The part of a file that a request selects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestedRange {
    /// All of it. A server may ignore the header, and this one does if it is malformed or has several ranges.
    Whole,
    /// These bytes, which are inside the file and not empty.
    Part(Range<u64>),
    /// No byte of the file.
    Unsatisfiable,
}

impl RequestedRange {
    /// Applies the header's value to a file of this length.
    pub fn parse(header: &str, length: u64) -> Self {
        match bounds(header, length) {
            None => Self::Whole,
            Some(range) if range.is_empty() => Self::Unsatisfiable,
            Some(range) => Self::Part(range),
        }
    }
}

fn bounds(header: &str, length: u64) -> Option<Range<u64>> {
    let (_, range) = header.split_once('=').filter(|(unit, _)| unit.eq_ignore_ascii_case("bytes"))?;
    match range.trim().split_once('-')? {
        ("", suffix) => Some(length.saturating_sub(number(suffix)?)..length),
        (first, "") => Some(number(first)?..length),
        (first, last) => {
            let (first, last) = (number(first)?, number(last)?);
            (first <= last).then(|| first..last.saturating_add(1).min(length))
        }
    }
}

/// Parses digits. A number that overflows is beyond the end of any file.
fn number(text: &str) -> Option<u64> {
    (!text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())).then(|| text.parse().unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::RequestedRange::{self, Part, Unsatisfiable, Whole};

    #[test]
    fn ranges_are_limited_to_the_file() {
        for (header, expected) in [
            ("bytes=0-0", Part(0..1)),
            ("Bytes=10-", Part(10..100)),
            ("bytes=90-99999999999999999999999", Part(90..100)),
            ("bytes=-10", Part(90..100)),
            ("bytes=-200", Part(0..100)),
            ("bytes=100-", Unsatisfiable),
            ("bytes=200-300", Unsatisfiable),
            ("bytes=-0", Unsatisfiable),
        ] {
            assert_eq!(RequestedRange::parse(header, 100), expected, "{header}");
        }
        for ignored in ["", "bytes=", "bytes=-", "bytes=5-4", "bytes=+1-2", "bytes=0-1,5-6", "frames=0-1"] {
            assert_eq!(RequestedRange::parse(ignored, 100), Whole, "{ignored}");
        }
    }
}
