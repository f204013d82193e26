//! A node with the same users for each authentication method, and minimal clients that check access.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::auth_server::{AuthServer, PASSWORD};
use weft_tests::clients::{Client, Transport};
use weft_tests::http;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::process::Process;
use weft_tests::raw::Raw;
use weft_tests::server::Server;

pub(super) const MEDIA: Media = Media::new(Video::H264, Audio::Aac);
pub(super) const PATH: &str = "live/cam";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    Internal,
    Http,
    Jwt,
}

/// A node whose users `publish`, `read`, `playback` and `api` each have the permission of that name.
pub(super) struct Protected {
    pub(super) server: Server,
    pub(super) auth: AuthServer,
    pub(super) method: Method,
}

impl Protected {
    pub(super) fn start(method: Method, more: &str) -> Self {
        let auth = AuthServer::start();
        let keys = match method {
            Method::Internal => {
                format!("authInternalUsers: {}", json!(["publish", "read", "api", "playback"].map(user)))
            }
            Method::Http => format!("authMethod: http\nauthHTTPAddress: {}", auth.url("auth")),
            Method::Jwt => format!("authMethod: jwt\nauthJWTJWKS: {}", auth.url("jwks")),
        };
        Self { server: Server::with(&format!("{keys}\n{more}")), auth, method }
    }

    /// A user's password or token.
    pub(super) fn secret(&self, user: &str) -> String {
        if self.method == Method::Jwt { self.auth.token(user, &Value::Null) } else { PASSWORD.to_owned() }
    }

    pub(super) fn query(&self, user: &str, secret: &str) -> String {
        if self.method == Method::Jwt { format!("jwt={secret}") } else { format!("user={user}&pass={secret}") }
    }

    /// Publishes to [`PATH`] until dropped.
    pub(super) fn publish(&self) -> Process {
        let path = format!("{PATH}?{}", self.query("publish", &self.secret("publish")));
        let publisher = Client::Ffmpeg.publish_looping(&self.server, Transport::Tcp, &path, MEDIA);
        self.server.wait_ready(PATH);
        publisher
    }

    pub(super) fn counted(&self, what: &str) -> u64 {
        self.server.api("/cluster/auth").json()["items"][0][what].as_u64().expect("a counter")
    }

    /// Requests the player page from `127.0.0.HOST`.
    pub(super) fn open_page(&self, host: u8, query: &str) -> (u16, String) {
        get_from(host, self.server.hls_address(), &format!("/{PATH}/?{query}"), "")
    }
}

/// An entry of `authInternalUsers`.
pub(super) fn user(action: &str) -> Value {
    json!({"user": action, "pass": PASSWORD, "permissions": [{"action": action}]})
}

/// Sends a request to the API with the node's token.
pub(crate) fn send_json(server: &Server, method: &str, route: &str, body: &str) -> http::Answer {
    let token = std::fs::read_to_string(server.folder().join("data/api.token")).unwrap();
    let header = format!("Authorization: Bearer {}\r\n", token.trim());
    http::send_with(method, server.api_address(), route, &header, body, Duration::from_secs(20)).unwrap()
}

/// Sends a GET from `127.0.0.HOST` with a `Host` header that the node does not know.
pub(super) fn send_from(host: u8, server: SocketAddr, target: &str, headers: &str) -> Raw {
    let mut raw = Raw::connect_from(Ipv4Addr::new(127, 0, 0, host), server).expect("connect");
    raw.send(format!("GET {target} HTTP/1.1\r\nHost: media\r\nConnection: close\r\n{headers}\r\n").as_bytes());
    raw
}

/// Like [`send_from`], but returns the status and the full text of the response.
pub(super) fn get_from(host: u8, server: SocketAddr, target: &str, headers: &str) -> (u16, String) {
    let text = send_from(host, server, target, headers).reaction(1, Duration::from_secs(20)).text;
    (text.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a response"), text)
}

/// Logs in and returns the URL of a media playlist, which contains no credentials.
pub(super) fn hls_address(server: SocketAddr, query: &str) -> String {
    let index =
        http::fetch(server, "GET", &format!("/{PATH}/index.m3u8?{query}&cookieCheck=1"), "", 20).unwrap().text();
    let uri = index.lines().find(|line| !line.starts_with('#') && line.contains("session="));
    format!("/{PATH}/{}", uri.unwrap_or_else(|| panic!("no playlist in: {index}")))
}

/// Asserts that a response has the expected status and contains `words`.
#[track_caller]
pub(super) fn assert_answer((status, text): (u16, String), expected: u16, words: &str) {
    assert!(status == expected && text.contains(words), "expected {expected} and {words:?}: {text:.400}");
}
