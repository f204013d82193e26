//! Parses the query parameters of client URLs, for all protocols.

use core::num::NonZeroU8;

/// A publisher's request to be a standby: `standby=1`, or with a rank `standby=1&rank=2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StandbyRequest {
    /// The takeover order, starting at 1. Lower ranks go first.
    pub rank: Option<NonZeroU8>,
}

/// An invalid standby parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StandbyQueryError {
    /// `standby` is not a boolean.
    #[error("`standby` must be 1 or 0")]
    Standby,
    /// `rank` is not a number from 1 to 255.
    #[error("`rank` must be a number from 1 to 255")]
    Rank,
}

impl StandbyRequest {
    /// Parses a query. Returns `None` if it does not request standby.
    pub fn of(query: &str) -> Result<Option<Self>, StandbyQueryError> {
        let bare = query.split('&').any(|pair| pair == "standby").then_some("1");
        match parameter(query, "standby").or(bare) {
            None | Some("0" | "no" | "false") => Ok(None),
            Some("1" | "yes" | "true") => {
                let rank = parameter(query, "rank")
                    .map(|rank| rank.parse().map_err(|_| StandbyQueryError::Rank))
                    .transpose()?;
                Ok(Some(Self { rank }))
            }
            Some(_) => Err(StandbyQueryError::Standby),
        }
    }
}

/// Returns the first value of a parameter, without decoding it.
pub fn parameter<'a>(query: &'a str, name: &str) -> Option<&'a str> {
    query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

/// Returns the first value of a parameter, percent-decoded.
pub fn query_value(query: &str, name: &str) -> Option<String> {
    query.split('&').find_map(|pair| {
        let (key, value) = pair.split_once('=')?;
        (key == name).then(|| decode(value))
    })
}

/// Decodes percent escapes and plus signs (application/x-www-form-urlencoded).
pub(crate) fn decode(text: &str) -> String {
    let mut bytes = text.as_bytes().iter();
    let mut decoded = Vec::with_capacity(text.len());
    while let Some(&byte) = bytes.next() {
        let escaped = || {
            let digits =
                bytes.as_slice().first_chunk::<2>().filter(|digits| digits.iter().all(u8::is_ascii_hexdigit))?;
            u8::from_str_radix(core::str::from_utf8(digits).ok()?, 16).ok()
        };
        match byte {
            b'%' => match escaped() {
                Some(value) => {
                    decoded.push(value);
                    bytes.nth(1);
                }
                None => decoded.push(byte),
            },
            b'+' => decoded.push(b' '),
            _ => decoded.push(byte),
        }
    }
    String::from_utf8_lossy(&decoded).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_standby_and_rank() {
        let of = StandbyRequest::of;
        assert_eq!(of(""), Ok(None));
        assert_eq!(of("user=a&pass=b"), Ok(None));
        assert_eq!(of("standby=0&rank=7"), Ok(None));
        assert_eq!(of("standby=1"), Ok(Some(StandbyRequest { rank: None })));
        assert_eq!(of("user=a&standby=1&rank=2"), Ok(Some(StandbyRequest { rank: NonZeroU8::new(2) })));
        assert_eq!(of("standby=1&rank=0"), Err(StandbyQueryError::Rank));
        assert_eq!(of("standby=1&rank=256"), Err(StandbyQueryError::Rank));
        assert_eq!(of("standby=maybe"), Err(StandbyQueryError::Standby));
        assert_eq!(of("user=a&standby"), of("standby=1"));
        assert_eq!(of("xstandby=1"), Ok(None));
    }
}
