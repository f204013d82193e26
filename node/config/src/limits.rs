//! Limits on what a configuration may ask for.

/// Memory of one argon2 hash, in KiB; each core may compute one.
pub(crate) const ARGON2_KIB_MAX: u32 = 256 << 10;

/// Passes of one argon2 hash.
pub(crate) const ARGON2_PASSES_MAX: u32 = 64;

/// Maximum number of destinations in a path's `forward`. Each takes a connection and a copy of the stream's bandwidth.
pub(crate) const FORWARDS_PER_PATH_MAX: usize = 64;

/// Maximum number of `webhooks`.
pub(crate) const WEBHOOKS_MAX: usize = 16;

/// Maximum number of entries in a path's `transcode`.
pub(crate) const TRANSCODE_OUTPUTS_MAX: usize = 6;

/// Maximum number of entries in a path's `renditions`.
pub(crate) const RENDITIONS_PER_PATH_MAX: usize = 8;

/// Links that have not ended. Each change of a link stores them all.
pub(crate) const LINKS_MAX: usize = 1000;

/// Links of one internal user, so that nobody can take all places.
pub(crate) const LINKS_PER_USER_MAX: usize = 100;

/// Saved logins, in all and of one user. Each change of one stores them all.
pub(crate) const LOGINS_MAX: usize = 1000;
pub(crate) const LOGINS_PER_USER_MAX: usize = 100;

/// Protected intervals. Each change of one stores them all.
pub(crate) const PROTECTIONS_MAX: usize = 1000;

/// Earlier names of paths. Every change reads them, so the oldest are forgotten.
pub(crate) const RENAMES_MAX: usize = 200;

/// The name or password of a user that the API adds or changes. A hash takes about 100 bytes.
pub(crate) const LOGIN_BYTES_MAX: usize = 1024;

/// The mistakes that a response lists, and for which a similar name is looked for. That search is slow, a body can have
/// any number of unknown keys, and a change of `pathDefaults` can make every path invalid.
pub(crate) const PROBLEMS_LISTED: usize = 20;

/// The length of a path's title.
pub(crate) const TITLE_CHARS_MAX: usize = 100;

/// The most paths of one ONVIF device that are kept on one node. An address with more is a gateway, whose paths are spread.
pub(crate) const DEVICE_PATHS_MAX: usize = 128;

/// The renames by which footage is found. That of an older one is listed under the name that it was recorded with.
pub(crate) const PAST_NAMES_MAX: usize = 1000;
