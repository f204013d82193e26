//! Fresh JWTs extend HLS sessions.

use std::net::SocketAddr;

use serde_json::{Value, json};
use weft_tests::auth_server::{AuthServer, unix_seconds};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::{http, wait};

use super::setup::{Method, PATH, Protected, get_from, hls_address};
use crate::recording::footage::{Footage, RECORD_PATH, date};
use crate::recording::playback_address;

/// The lifetime of a first token, in which a test must open its sessions.
const FIRST_SECONDS: u64 = 8;

/// Requests a URL with a JWT, or without one if it is empty.
fn status(server: SocketAddr, url: &str, token: &str) -> u16 {
    let header = if token.is_empty() { String::new() } else { format!("Authorization: Bearer {token}\r\n") };
    http::fetch(server, "GET", url, &header, 30).unwrap().status
}

/// Tokens that must not extend a session of Ann's.
fn unfit_tokens(auth: &AuthServer, action: &str) -> [String; 4] {
    let elsewhere = json!([{"action": action, "path": "other"}]);
    [
        auth.token(action, &json!({"sub": "bob"})),
        auth.token(action, &json!({"sub": "ann", "mediamtx_permissions": elsewhere})),
        auth.token(action, &json!({"sub": "ann", "exp": 1})),
        AuthServer::start().token(action, &json!({"sub": "ann"})),
    ]
}

#[test]
fn fresh_token_extends_session_on_every_node() {
    let _limit = Deadline::seconds(120);
    let auth = AuthServer::start();
    let partner = AuthServer::start();
    let keys = format!(
        "authMethod: jwt\nauthJWTJWKS: {}\nauthJWTExclude: [{{action: api}}, {{action: publish}}]\nauthJWTIssuers: {}",
        auth.url("jwks"),
        json!([{"issuer": "partner", "jwks": partner.url("jwks")}]),
    );
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_all_protocols().with(&keys)));
    let _publisher = cluster.publish(0, PATH);
    let [a, b] = [0, 1].map(|at| cluster.nodes[at].hls_address());
    let fresh = auth.token("read", &json!({"sub": "ann", "exp": unix_seconds() + 600}));
    let mut unfit = unfit_tokens(&auth, "read").to_vec();
    unfit.push(partner.token("read", &json!({"sub": "ann", "iss": "partner"})));
    // The muxer's start must not use up the first token.
    assert_eq!(status(a, &hls_address(a, &format!("jwt={}", unfit[4])), ""), 200);

    let first = auth.token("read", &json!({"sub": "ann", "exp": unix_seconds() + FIRST_SECONDS}));
    let [extended, lapsing] = [(); 2].map(|()| hls_address(a, &format!("jwt={first}")));
    assert_eq!(status(a, &extended, &fresh), 200);
    unfit.iter().for_each(|token| assert_eq!(status(a, &lapsing, token), 200));
    wait::until("the first token to expire", 30, || (status(a, &lapsing, "") == 401).then_some(()));

    assert_eq!(status(a, &extended, ""), 200);
    assert_eq!(get_from(2, a, &extended, "").0, 200, "from another address");
    assert_eq!([status(b, &extended, ""), status(b, &extended, &fresh)], [401, 200]);
    let id = uuid_in(&extended);
    let log = cluster.nodes[0].log();
    assert!(!log.lines().any(|line| line.contains("reader left") && line.contains(&id)), "{log}");

    // A session that has lapsed continues too.
    for node in [a, b] {
        unfit.iter().for_each(|token| assert_eq!(status(node, &lapsing, token), 401));
    }
    assert_eq!(status(a, &format!("{lapsing}&jwt={fresh}"), ""), 200);
    // New URIs carry the later expiry, which any node accepts without a JWT.
    let renewed = hls_address(a, lapsing.split_once('?').unwrap().1);
    assert_eq!(uuid_in(&renewed), uuid_in(&lapsing));
    assert_eq!(status(b, &renewed, ""), 200);

    assert_eq!(cluster.nodes[0].send("POST", &format!("/v3/hlssessions/kick/{id}"), &Value::Null).status, 200);
    assert_eq!([a, b].map(|node| status(node, &extended, &fresh)), [401, 401]);
}

/// The id of the session whose token is in a URL.
fn uuid_in(url: &str) -> String {
    let token = url.split_once("session=").unwrap().1;
    [0..8, 8..12, 12..16, 16..20, 20..32].map(|digits| &token[digits]).join("-")
}

#[test]
fn fresh_token_extends_playback() {
    let _limit = Deadline::seconds(120);
    let (playback, keys) = playback_address();
    let node = Protected::start(Method::Jwt, &format!("{keys}pathDefaults: {{recordPath: '{RECORD_PATH}'}}"));
    Footage::new(4).record(node.server.folder());
    let first = node.auth.token("playback", &json!({"sub": "ann", "exp": unix_seconds() + FIRST_SECONDS}));
    let target = format!("/get?path=cam&start={}&duration=4&format=hls&jwt={first}", date(0));
    let index = http::fetch(playback, "GET", &target, "", 30).unwrap().text();
    let playlist = format!("/{}", index.lines().find(|line| !line.starts_with('#')).unwrap());
    wait::until("the first token to expire", 30, || (status(playback, &playlist, "") == 401).then_some(()));
    for token in unfit_tokens(&node.auth, "playback") {
        assert_eq!(status(playback, &playlist, &token), 401);
    }
    assert_eq!(status(playback, &playlist, &node.auth.token("playback", &json!({"sub": "ann"}))), 200);
}
