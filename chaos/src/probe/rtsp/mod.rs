//! A minimal RTSP 1.0 client and camera (RFC 2326) that support only our two synthetic tracks.

mod camera;
mod client;
mod play;
mod record;
mod sdp;

pub(crate) use camera::CameraSession;
pub use play::play;
pub(crate) use record::announce;
pub use record::{RtspSink, record};
pub(super) use sdp::base64;
