//! The authentication keys.

use crate::keys::Kind::{self, Bool, Choice, Duration, Int, Records, Secret, Text, Texts};
use crate::keys::{DAY, Key, key};

/// The `ips` of the first entry are [`PRIVATE_NETWORKS`](crate::syntax::network::PRIVATE_NETWORKS).
const DEFAULT_USERS: &str = "[{user: any, ips: ['127.0.0.0/8', '10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', \
    '100.64.0.0/10', '169.254.0.0/16', '::1', 'fe80::/10', 'fc00::/7'], \
    permissions: [{action: publish}, {action: read}, {action: playback}]}, \
    {user: any, ips: ['127.0.0.1', '::1'], permissions: [{action: api}, {action: metrics}, {action: pprof}]}]";

const PERMISSIONS: Kind = Records(&["action", "path"]);

pub(crate) static AUTH: &[Key] = &[
    shared("authMethod", Choice(&["internal", "http", "jwt"]), "internal", "Authentication method."),
    shared(
        "authInternalUsers",
        Records(&["user", "pass", "ips", "permissions"]),
        DEFAULT_USERS,
        "Users and permissions. By default private networks may publish, read and play back; API and metrics only from this machine.",
    ),
    shared(
        "authInternalUsersFirst",
        Bool,
        "no",
        "With `http` or `jwt`, let `authInternalUsers` decide for the names and networks that it lists.",
    )
    .served(),
    shared("authHTTPAddress", Secret, "", "URL of the authentication server, for `http`."),
    shared("authHTTPFingerprint", Text, "", "Fingerprint of that server's certificate."),
    shared("authHTTPExclude", PERMISSIONS, "[]", "Actions that skip HTTP authentication."),
    shared("authHTTPCacheDuration", Duration(0, 600_000), "0s", "How long responses are cached; 0s disables caching."),
    shared("authHTTPRecheckInterval", Duration(0, DAY), "0s", "How often each session is rechecked; 0s is never."),
    shared(
        "authHTTPListedPaths",
        Int(0, 1000),
        "100",
        "How many paths the server is asked about at a login to the console, unless its response lists `paths`.",
    )
    .served(),
    shared(
        "authHTTPStreamKeys",
        Bool,
        "no",
        "Treat a publisher's path as a secret stream key. The server's response gives the public `path` and `user`.",
    )
    .served(),
    shared(
        "authHTTPCameraActions",
        Bool,
        "no",
        "Ask the server about `ptz`, `talk` and `data`, instead of refusing them.",
    )
    .served(),
    shared(
        "authJWTFirst",
        Bool,
        "no",
        "With `http`, check the JWTs of the configured issuers without asking the server.",
    ),
    shared("authJWTJWKS", Text, "", "URL of the JWKS, for `jwt`."),
    shared("authJWTJWKSFingerprint", Text, "", "Fingerprint of that server's certificate."),
    shared("authJWTJWKSRefresh", Duration(1_000, DAY), "1h", "Fetch the keys again when they are this old."),
    shared("authJWTClaimKey", Text, "mediamtx_permissions", "The claim that holds the permissions."),
    shared(
        "authJWTRoles",
        Records(&["claim", "value", "permissions", "issuer"]),
        "[]",
        "Permissions for the tokens in which a claim, such as `groups` or `realm_access.roles`, has a value.",
    ),
    shared("authJWTHeader", Text, "", "The header in which a proxy for single sign-on sends the user's token."),
    shared("authJWTExclude", PERMISSIONS, "[]", "Actions that need no token."),
    shared(
        "authJWTExpiry",
        Choice(&["disconnect", "ignore"]),
        "disconnect",
        "What happens to a running session when its token expires.",
    )
    .served(),
    shared("authJWTIssuer", Text, "", "Required issuer of tokens."),
    shared("authJWTAudience", Text, "", "Required audience of tokens."),
    shared(
        "authJWTIssuers",
        Records(&["issuer", "jwks", "fingerprint", "audience", "claimKey"]),
        "[]",
        "Additional issuers, each with its own JWKS. Audience and claim default to the keys above.",
    ),
];

/// Per-path credentials, which predate `authInternalUsers`. They still work, but the reference omits them.
pub(crate) const PUBLISH_USER: Key = shared("publishUser", Text, "", "");
pub(crate) const PUBLISH_PASS: Key = shared("publishPass", Secret, "", "");
pub(crate) const PUBLISH_IPS: Key = shared("publishIPs", Texts, "[]", "");
pub(crate) const READ_USER: Key = shared("readUser", Text, "", "");
pub(crate) const READ_PASS: Key = shared("readPass", Secret, "", "");
pub(crate) const READ_IPS: Key = shared("readIPs", Texts, "[]", "");

const fn shared(name: &'static str, kind: Kind, default: &'static str, doc: &'static str) -> Key {
    key(name, kind, default, doc).shared().served()
}
