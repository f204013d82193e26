//! Decides what a reader gets, for all protocols.
//!
//! A [`Catalog`] has what this node knows of a path's renditions. [`choose`] has the rules, as pure functions of it. A
//! [`Viewer`] applies them and subscribes, and counts for the path that it requested. `hint` words the advice in refusals.
//! `replay` gives a reader footage first, and then the live stream.

pub(crate) mod audio;
mod catalog;
pub mod choose;
mod codecs;
mod hint;
mod keyframes;
mod replay;
#[cfg(test)]
mod tests;
mod viewer;

pub use self::audio::{offered_languages, published_languages};
pub use self::catalog::{Catalog, ReadTarget, RenditionState, VideoCost};
pub use self::codecs::{NamedCodecs, codec_name};
pub use self::hint::{TRANSCODE_HINT, hint_if_without_video, with_transcode_hint};
pub use self::keyframes::asks_for_keyframes;
pub use self::replay::{LiveAccess, ReplayFeed, keeps_video, replay_tracks};
pub use self::viewer::Viewer;
