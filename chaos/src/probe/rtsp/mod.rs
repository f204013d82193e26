//! An RTSP 1.0 client and a camera (RFC 2326), as small as the probes need: they know our two tracks and nothing else.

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
