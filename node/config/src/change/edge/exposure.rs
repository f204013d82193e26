//! Classifies the shared keys by what an edge may know of them.

use crate::keys::{KeyTable, Kind};

/// How a configuration key is exposed to an edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyExposure {
    /// Its value.
    Public,
    /// Nothing.
    Withheld,
    /// Its value if the edge may run the path's source, or else a placeholder.
    Source,
    /// Its value if the edge owns the path, or is meant to.
    Owner,
    /// Its value if the edge is meant to serve the path, or else one that nobody knows.
    Passphrase,
    /// A slow hash.
    Password,
    /// The users of its paths, with slow hashes.
    Users,
    /// The roles that concern its paths, with only those permissions.
    Roles,
    /// The entries that concern its paths.
    Permissions,
    /// The URL if it is on the edge's own machine, or else a placeholder.
    Endpoint,
    /// The URL if it has no credentials, or else a placeholder.
    Jwks,
    /// The entries, with their URLs as for [`Self::Jwks`].
    Issuers,
    /// The entries without their secrets, and with their URLs as for [`Self::Endpoint`].
    Webhooks,
}

/// The keys with free text that hold no secret, or one that every reader of the path needs or gets.
const PUBLIC: &[&str] = &[
    "alwaysAvailableFile",
    "alwaysAvailableTracks",
    "authHTTPFingerprint",
    "authJWTAudience",
    "authJWTClaimKey",
    "authJWTHeader",
    "authJWTIssuer",
    "authJWTJWKSFingerprint",
    "data",
    "fallback",
    "publishIPs",
    "publishUser",
    "readIPs",
    "readUser",
    "recordMinFree",
    "recordPath",
    "recordRendition",
    "recordUploadPath",
    "renditions",
    "rtspRangeStart",
    "rtspScale",
    "runOnRead",
    "runOnUnread",
    "sourceFingerprint",
    "sourceNodes",
    "sourceRedirect",
    "sourceZone",
    "title",
    "transcode",
    "transcodeNodes",
];

impl KeyExposure {
    /// Returns `None` for a key that this release does not know, and for one with free text that is not listed here.
    pub(super) fn of(table: &KeyTable, name: &str) -> Option<Self> {
        let has_text = matches!(table.find(name)?.kind, Kind::Text | Kind::Secret | Kind::Texts | Kind::Records(_));
        Some(match name {
            _ if !has_text || PUBLIC.contains(&name) || name.starts_with("rpiCamera") => Self::Public,
            "hlsCDNSecret" => Self::Withheld,
            "source" | "rtpSDP" | "whepBearerToken" | "runOnInit" | "runOnDemand" | "runOnUnDemand" => Self::Source,
            "forward" | "runOnAvailable" | "runOnUnavailable" | "runOnOnline" | "runOnOffline" => Self::Owner,
            "runOnRecordSegmentCreate" | "runOnRecordSegmentComplete" => Self::Owner,
            "srtPublishPassphrase" | "srtReadPassphrase" => Self::Passphrase,
            "publishPass" | "readPass" => Self::Password,
            "authInternalUsers" => Self::Users,
            "authHTTPExclude" | "authJWTExclude" => Self::Permissions,
            "authJWTRoles" => Self::Roles,
            "authHTTPAddress" => Self::Endpoint,
            "authJWTJWKS" => Self::Jwks,
            "authJWTIssuers" => Self::Issuers,
            "webhooks" => Self::Webhooks,
            _ => return None,
        })
    }
}
