//! Identifiers: path names, epochs and positions.

use core::fmt;
use std::sync::Arc;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};

use crate::limits::PATH_NAME_BYTES_MAX;

/// The name of a stream: `cam/front`. Valid by construction and cheap to clone.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PathName(Arc<str>);

/// The role of a path. All but plain paths are companions: they belong to another path, and are hidden from clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathKind<'a> {
    /// A path that clients can name.
    Plain,
    /// The transcoded output with this name.
    Output(&'a str),
    /// A further profile of a camera, by its number.
    Profile(u8),
    /// The audio that is sent to a camera.
    Talk,
    /// A reserved name that no path can have.
    Reserved,
}

/// The reason a path name is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PathNameError {
    /// The name is empty.
    #[error("path name is empty")]
    Empty,
    /// Longer than [`PATH_NAME_BYTES_MAX`].
    #[error("path name is longer than {PATH_NAME_BYTES_MAX} bytes")]
    TooLong,
    /// Starts or ends with a slash.
    #[error("path name must not begin or end with '/'")]
    OuterSlash,
    /// A segment is empty, `.` or `..`.
    #[error("path name must not contain empty, '.' or '..' segments")]
    DotSegment,
    /// A character outside `[0-9A-Za-z_\-/.]`.
    #[error("path name contains {0:?}; only letters, digits, '_', '-', '.' and '/' are allowed")]
    Character(char),
}

impl PathName {
    /// Validates a name.
    pub fn new(name: &str) -> Result<Self, PathNameError> {
        if name.is_empty() {
            return Err(PathNameError::Empty);
        }
        if name.len() > PATH_NAME_BYTES_MAX {
            return Err(PathNameError::TooLong);
        }
        let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '/' | '.');
        if let Some(bad) = name.chars().find(|c| !allowed(*c)) {
            return Err(PathNameError::Character(bad));
        }
        if name.starts_with('/') || name.ends_with('/') {
            return Err(PathNameError::OuterSlash);
        }
        if name.split('/').any(|segment| matches!(segment, "" | "." | "..")) {
            return Err(PathNameError::DotSegment);
        }
        Ok(Self(name.into()))
    }

    /// Returns the name as a string slice.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The path's role, which its name encodes.
    pub fn kind(&self) -> PathKind<'_> {
        let (original, suffix) = self.0.split_at(original_name(&self.0).len());
        match suffix {
            "" => PathKind::Plain,
            // A companion has no companions.
            _ if original.ends_with(TALK) => PathKind::Reserved,
            TALK => PathKind::Talk,
            _ if let Some(output) = suffix.strip_prefix(TRANSCODED) => PathKind::Output(output),
            _ if let Some(Ok(number)) = suffix.strip_prefix(PROFILE).map(str::parse) => PathKind::Profile(number),
            _ => PathKind::Reserved,
        }
    }

    /// The path that carries one of this path's transcoded outputs. `None` if the name would be invalid.
    pub fn transcoded(&self, output: &str) -> Option<Self> {
        Self::new(&format!("{self}{TRANSCODED}{output}")).ok().filter(|_| !output.contains('/'))
    }

    /// Whether the name is reserved for a transcoded output. No client can use such a path directly.
    pub fn is_transcoded(&self) -> bool {
        matches!(self.kind(), PathKind::Output(_))
    }

    /// The original's path and the output's name, for the path of a transcoded output.
    pub fn split_transcoded(&self) -> Option<(Self, &str)> {
        let PathKind::Output(output) = self.kind() else { return None };
        Some((self.original(), output))
    }

    /// The path that carries a further profile of this path's camera. `None` if the name would be too long.
    pub fn profile(&self, number: u8) -> Option<Self> {
        Self::new(&format!("{self}{PROFILE}{number}")).ok()
    }

    /// The path that carries audio to this path's camera. `None` if the name would be too long.
    pub fn talk(&self) -> Option<Self> {
        Self::new(&format!("{self}{TALK}")).ok()
    }

    /// Whether the name is reserved for a hidden path that belongs to another: a transcoded output, a profile, or talk.
    pub fn is_companion(&self) -> bool {
        self.kind() != PathKind::Plain
    }

    /// The path that a companion belongs to, or else this path.
    #[must_use]
    pub fn original(&self) -> Self {
        if self.is_companion() { Self(original_name(&self.0).into()) } else { self.clone() }
    }
}

/// Separates a path's name from that of its transcoded output.
const TRANSCODED: &str = "/.transcode/";

/// Separates it from the number of its camera's profile.
const PROFILE: &str = "/.profile/";

/// Follows it in the name of the path that carries audio to its camera.
const TALK: &str = "/.talk";

/// Returns the name of the path that a companion belongs to. Any other name stays as it is.
pub fn original_name(path: &str) -> &str {
    let split = [TRANSCODED, PROFILE].into_iter().filter_map(|separator| path.find(separator)).min();
    split.map(|at| &path[..at]).or_else(|| path.strip_suffix(TALK)).unwrap_or(path)
}

impl Encode for PathName {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.as_str().encode(encoder)
    }
}

/// Validates the name, like [`PathName::new`].
impl<Context> Decode<Context> for PathName {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let name = String::decode(decoder)?;
        Self::new(&name).map_err(|error| DecodeError::OtherString(error.to_string()))
    }
}

bincode::impl_borrow_decode!(PathName);

impl fmt::Debug for PathName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.0, f)
    }
}

impl fmt::Display for PathName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The fencing number of an ownership. It never decreases for a given path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Epoch(pub u64);

/// A unit's position in its stream. The owner assigns it once, and it is the same on every node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Position {
    /// The ownership under which the unit was published.
    pub epoch: Epoch,
    /// The unit's sequence number within the epoch. A gap indicates lost units.
    pub seq: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_names_are_accepted() {
        for name in ["cam", "cam/front", "a.b/c_d-9", ".hidden/x"] {
            assert_eq!(PathName::new(name).unwrap().as_str(), name);
        }
    }

    #[test]
    fn name_encodes_the_kind() {
        for (name, kind) in [
            ("a/.talker", PathKind::Plain),
            ("a/b/.transcode/720p", PathKind::Output("720p")),
            ("a/.profile/2", PathKind::Profile(2)),
            ("a/.talk", PathKind::Talk),
            ("a/.profile/2/.talk", PathKind::Reserved),
            ("a/.talk/.transcode/720p", PathKind::Reserved),
        ] {
            assert_eq!(PathName::new(name).unwrap().kind(), kind, "{name}");
        }
    }

    #[test]
    fn invalid_names_are_rejected() {
        use PathNameError::*;
        for (name, error) in [
            ("", Empty),
            ("/cam", OuterSlash),
            ("cam/", OuterSlash),
            ("a//b", DotSegment),
            ("a/../b", DotSegment),
            (".", DotSegment),
            ("a b", Character(' ')),
            ("é", Character('é')),
        ] {
            assert_eq!(PathName::new(name), Err(error), "{name}");
        }
        assert_eq!(PathName::new(&"x".repeat(PATH_NAME_BYTES_MAX + 1)), Err(TooLong));
    }
}
