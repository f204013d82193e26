//! The keys of automatic certificates.

use crate::keys::Kind::{Bool, Choice, OptionalAddress, Secret, Text, Texts};
use crate::keys::{Key, key};

pub(crate) static KEYS: &[Key] = &[
    key(
        "acme",
        Bool,
        "no",
        "Obtain and renew the TLS certificate automatically. This accepts the authority's terms of service.",
    )
    .served(),
    key("acmeDomains", Texts, "[]", "The host names in the certificate.").served(),
    key("acmeEmail", Text, "", "Contact address of the account; optional.").served(),
    key("acmeDirectory", Text, "https://acme-v02.api.letsencrypt.org/directory", "URL of the authority's directory.")
        .served(),
    key("acmeCAFile", Text, "", "File with the root certificate of a private authority's own HTTPS server.").served(),
    key(
        "acmeChallenge",
        Choice(&["http-01", "tls-alpn-01"]),
        "http-01",
        "The authority connects to port 80, or to port 443.",
    )
    .served(),
    key("acmeAddress", OptionalAddress, "", "Listen address for challenges; by default `:80` or `:443`.").served(),
    key("acmeEABKeyID", Text, "", "Key id of an external account binding, if the authority requires one.").served(),
    key("acmeEABKey", Secret, "", "Its HMAC key, in base64.").served(),
];
