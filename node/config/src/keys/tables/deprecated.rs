//! Keys of older MediaMTX files. They are mapped to their replacements.

use super::auth;
use crate::keys::Key;

/// A key of an older version.
#[derive(Debug)]
pub struct DeprecatedKey {
    /// The old name.
    pub name: &'static str,
    /// Its replacement.
    pub now: Replacement,
}

/// How a deprecated key maps to the current keys.
#[derive(Clone, Copy, Debug)]
pub enum Replacement {
    /// Another name, same meaning.
    Is(&'static str),
    /// Another name, opposite meaning.
    IsNot(&'static str),
    /// The value becomes the only entry of this list.
    OneOf(&'static str),
    /// Strings like `stun:host:port` and `turn:user:password:host:port`, each appended to this list.
    IceServers(&'static str),
    /// A key of `pathDefaults`.
    PathDefault(&'static str),
    /// Keeps its own value and effect. New files should use the named top-level key.
    Kept(&'static Key, &'static str),
    /// `authHTTPAddress` together with `authMethod: http`.
    AuthEndpoint,
    /// Has no effect; the named key must be configured instead.
    See(&'static str),
    /// Removed without replacement.
    Gone,
}

impl DeprecatedKey {
    /// The deprecation warning.
    pub(crate) fn advice(&self) -> String {
        let name = self.name;
        match self.now {
            Replacement::Is(new)
            | Replacement::OneOf(new)
            | Replacement::IceServers(new)
            | Replacement::Kept(_, new) => {
                format!("`{name}` is deprecated; write `{new}`")
            }
            Replacement::IsNot(new) => format!("`{name}` is deprecated; write `{new}` with the opposite value"),
            Replacement::PathDefault(new) => format!("`{name}` is deprecated here; write `{new}` under `pathDefaults`"),
            Replacement::AuthEndpoint => {
                format!("`{name}` is deprecated; write `authMethod: http` and `authHTTPAddress`")
            }
            Replacement::See(new) => format!("`{name}` has no effect any more; see `{new}`"),
            Replacement::Gone => format!("`{name}` has no effect any more"),
        }
    }
}

const fn old(name: &'static str, now: Replacement) -> DeprecatedKey {
    DeprecatedKey { name, now }
}

/// Deprecated top-level keys.
pub(crate) static GLOBAL: &[DeprecatedKey] = &[
    old("apiAllowOrigin", Replacement::OneOf("apiAllowOrigins")),
    old("metricsAllowOrigin", Replacement::OneOf("metricsAllowOrigins")),
    old("pprofAllowOrigin", Replacement::OneOf("pprofAllowOrigins")),
    old("playbackAllowOrigin", Replacement::OneOf("playbackAllowOrigins")),
    old("hlsAllowOrigin", Replacement::OneOf("hlsAllowOrigins")),
    old("webrtcAllowOrigin", Replacement::OneOf("webrtcAllowOrigins")),
    old("authJWTInHTTPQuery", Replacement::Gone),
    old("authMethods", Replacement::Is("rtspAuthMethods")),
    old("encryption", Replacement::Is("rtspEncryption")),
    old("serverKey", Replacement::Is("rtspServerKey")),
    old("serverCert", Replacement::Is("rtspServerCert")),
    old("protocols", Replacement::Is("rtspTransports")),
    old("externalAuthenticationURL", Replacement::AuthEndpoint),
    old("readBufferCount", Replacement::Is("writeQueueSize")),
    old("rtspDisable", Replacement::IsNot("rtsp")),
    old("rtmpDisable", Replacement::IsNot("rtmp")),
    old("hlsDisable", Replacement::IsNot("hls")),
    old("webrtcDisable", Replacement::IsNot("webrtc")),
    old("rtspUDPReadBufferSize", Replacement::Is("udpReadBufferSize")),
    old("webrtcICEUDPMuxAddress", Replacement::Is("webrtcLocalUDPAddress")),
    old("webrtcICETCPMuxAddress", Replacement::Is("webrtcLocalTCPAddress")),
    old("webrtcICEHostNAT1To1IPs", Replacement::Is("webrtcAdditionalHosts")),
    old("webrtcICEInterfaces", Replacement::Is("webrtcIPsFromInterfacesList")),
    old("webrtcICEServers", Replacement::IceServers("webrtcICEServers2")),
    old("moqHTTPS2Address", Replacement::Is("moqHTTP2Address")),
    old("moqHTTPS3Address", Replacement::Is("moqHTTP3Address")),
    old("record", Replacement::PathDefault("record")),
    old("recordPath", Replacement::PathDefault("recordPath")),
    old("recordFormat", Replacement::PathDefault("recordFormat")),
    old("recordPartDuration", Replacement::PathDefault("recordPartDuration")),
    old("recordSegmentDuration", Replacement::PathDefault("recordSegmentDuration")),
    old("recordDeleteAfter", Replacement::PathDefault("recordDeleteAfter")),
];

/// Deprecated path keys.
pub(crate) static PATH: &[DeprecatedKey] = &[
    old("publishUser", Replacement::Kept(&auth::PUBLISH_USER, "authInternalUsers")),
    old("publishPass", Replacement::Kept(&auth::PUBLISH_PASS, "authInternalUsers")),
    old("publishIPs", Replacement::Kept(&auth::PUBLISH_IPS, "authInternalUsers")),
    old("readUser", Replacement::Kept(&auth::READ_USER, "authInternalUsers")),
    old("readPass", Replacement::Kept(&auth::READ_PASS, "authInternalUsers")),
    old("readIPs", Replacement::Kept(&auth::READ_IPS, "authInternalUsers")),
    old("disablePublisherOverride", Replacement::IsNot("overridePublisher")),
    old("playback", Replacement::Gone),
    old("sourceProtocol", Replacement::Is("rtspTransport")),
    old("sourceAnyPortEnable", Replacement::Is("rtspAnyPort")),
    old("rtspUDPReadBufferSize", Replacement::See("udpReadBufferSize")),
    old("mpegtsUDPReadBufferSize", Replacement::See("udpReadBufferSize")),
    old("rtpUDPReadBufferSize", Replacement::See("udpReadBufferSize")),
    old("runOnReady", Replacement::Is("runOnAvailable")),
    old("runOnReadyRestart", Replacement::Is("runOnAvailableRestart")),
    old("runOnNotReady", Replacement::Is("runOnUnavailable")),
    old("rpiCameraProfile", Replacement::Is("rpiCameraH264Profile")),
    old("rpiCameraLevel", Replacement::Is("rpiCameraH264Level")),
    old("rpiCameraJPEGQuality", Replacement::Is("rpiCameraMJPEGQuality")),
    old("rpiCameraHardwareH264Profile", Replacement::Is("rpiCameraH264Profile")),
    old("rpiCameraHardwareH264Level", Replacement::Is("rpiCameraH264Level")),
    old("rpiCameraSoftwareH264Profile", Replacement::Is("rpiCameraH264Profile")),
    old("rpiCameraSoftwareH264Level", Replacement::Is("rpiCameraH264Level")),
];
