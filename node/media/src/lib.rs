//! Conversion between packets and media units, done once per stream. The audio and video codecs are linked here.
//!
//! Start with [`ingress`], which turns RTP, FLV and MPEG-TS into units, and [`egress`], which turns them back. [`convert`]
//! makes audio for readers that cannot take the original, [`filler`] plays while nobody publishes, [`inspect`] measures
//! a stream, [`rendition`] picks one of its video tracks, [`snapshot`] makes still images, [`transcode`]
//! runs ffmpeg as a [`process`], and [`srtp`] has the ciphers.

pub mod convert;
pub mod egress;
pub mod filler;
pub mod ingress;
pub mod inspect;
mod limits;
pub mod process;
pub mod rendition;
pub mod snapshot;
pub mod srtp;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod transcode;
