//! A device's events, from one subscription to the clips and webhooks of all its paths.
//!
//! Each connected path is a `follower` in the device's `hub`. While there is any, the `subscriber` task keeps a
//! `subscription`, from which it pulls notifications, or else gets them through `push`.

pub(crate) mod follower;
mod hang_ups;
pub(crate) mod hub;
pub(crate) mod push;
pub(crate) mod subscriber;
pub(crate) mod subscription;
