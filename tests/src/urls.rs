//! The URLs of a node's paths.

use crate::cluster::Node;
use crate::server::Server;

/// A server that clients can connect to.
pub trait Urls {
    /// The URL of a path over RTSP.
    fn rtsp(&self, path: &str) -> String;
    /// The URL of a path over RTSPS.
    fn rtsps(&self, path: &str) -> String;
    /// The URL of a path over RTMP.
    fn rtmp(&self, path: &str) -> String;
    /// The URL of a path over RTMPS.
    fn rtmps(&self, path: &str) -> String;
    /// The URL of a path's playlist.
    fn hls(&self, path: &str) -> String;
    /// The WebRTC base URL, without a trailing slash.
    fn webrtc(&self) -> String;
    /// The WHEP URL of a path.
    fn whep(&self, path: &str) -> String {
        format!("{}/{path}/whep", self.webrtc())
    }
    /// The WHIP URL of a path.
    fn whip(&self, path: &str) -> String {
        format!("{}/{path}/whip", self.webrtc())
    }
}

impl Urls for Server {
    fn rtsp(&self, path: &str) -> String {
        self.rtsp(path)
    }

    fn rtsps(&self, path: &str) -> String {
        self.rtsps(path)
    }

    fn rtmp(&self, path: &str) -> String {
        self.rtmp(path)
    }

    fn rtmps(&self, path: &str) -> String {
        self.rtmps(path)
    }

    fn hls(&self, path: &str) -> String {
        self.hls(path)
    }

    fn webrtc(&self) -> String {
        self.webrtc()
    }
}

/// Nodes of clusters have no TLS listeners.
impl Urls for Node {
    fn rtsp(&self, path: &str) -> String {
        format!("rtsp://{}/{path}", self.rtsp_address())
    }

    fn rtsps(&self, path: &str) -> String {
        panic!("{path}: {} has no RTSPS", self.name)
    }

    fn rtmp(&self, path: &str) -> String {
        format!("rtmp://{}/{path}", self.rtmp_address())
    }

    fn rtmps(&self, path: &str) -> String {
        panic!("{path}: {} has no RTMPS", self.name)
    }

    fn hls(&self, path: &str) -> String {
        format!("http://{}/{path}/index.m3u8", self.hls_address())
    }

    fn webrtc(&self) -> String {
        format!("http://{}", self.webrtc_address())
    }
}
