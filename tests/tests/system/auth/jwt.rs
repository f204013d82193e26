//! `authMethod: jwt`: claims, issuers, key rotation and expiry.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde_json::{Value, json};
use weft_tests::auth_server::{AuthBehaviour, AuthServer, unix_seconds};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::{rtmp, wait};

use super::setup::{Method, PATH, Protected, assert_answer, get_from, hls_address};

#[test]
fn claims_and_issuer_keys_are_checked() {
    let _limit = Deadline::seconds(60);
    let second = AuthServer::start();
    let issuers = json!([{"issuer": "b", "jwks": second.url("jwks"), "audience": "other", "claimKey": "may"}]);
    let node =
        Protected::start(Method::Jwt, &format!("authJWTIssuer: a\nauthJWTAudience: weft\nauthJWTIssuers: {issuers}"));
    let with = |claim: &str, value: Value| {
        let mut claims = json!({"iss": "a", "aud": "weft"});
        claims[claim] = value;
        node.auth.token("read", &claims)
    };
    let permissions = |value| with("mediamtx_permissions", value);
    let of_second = json!({"iss": "b", "aud": "other", "may": [{"action": "read"}]});
    let good = with("exp", json!(unix_seconds() + 600));
    let relabelled =
        |alg| format!("{}.{}.", BASE64.encode(json!({"alg": alg}).to_string()), good.split('.').nth(1).unwrap());
    for (token, status, words) in [
        (good.clone(), 200, ""),
        (with("aud", json!(["x", "weft"])), 200, ""),
        (permissions(json!(r#"[{"action": "read", "path": "~^live/"}]"#)), 200, ""),
        (permissions(json!([{"action": "read", "path": r"~^\Qlive/\E[\w-.]+$"}])), 200, ""),
        (with("exp", Value::Null), 200, ""),
        (with("exp", json!("never")), 401, "not a JWT"),
        (relabelled("ES512"), 401, "algorithm is not supported"),
        (second.token("", &of_second), 200, ""),
        (node.auth.token("", &of_second), 401, "not a JWT signed by a known key"),
        (relabelled("none"), 401, "not a JWT signed by a known key"),
        (relabelled("HS256"), 401, "not a JWT signed by a known key"),
        (with("exp", json!(unix_seconds() - 1)), 401, "expired"),
        (with("nbf", json!(unix_seconds() + 600)), 401, "not valid yet"),
        (with("iss", json!("c")), 401, "another issuer or audience"),
        (with("aud", json!("other")), 401, "another issuer or audience"),
        (node.auth.token("read", &json!({"iss": "a"})), 401, "another issuer or audience"),
        (permissions(Value::Null), 401, "authJWTClaimKey"),
        (permissions(json!([{"action": "read", "path": "live"}])), 401, "no permission for"),
        (permissions(json!([{"Action": "read"}])), 401, "one in the token is malformed"),
        (permissions(json!([{"Action": "read"}, {"action": "read"}])), 200, ""),
        (String::new(), 401, "?jwt=TOKEN"),
    ] {
        assert_answer(node.open_page(1, &format!("token={token}")), status, words);
    }
    node.server.wait_log(&["WAR", "a key of the JWKS cannot be used", "large"]);
    node.server.wait_log(&["WAR", "a permission in a token is malformed", "not `Action`"]);
}

#[test]
fn sessions_end_when_their_token_expires() {
    let _limit = Deadline::seconds(90);
    let node = Protected::start(Method::Jwt, "");
    let (mut publisher, hls) = (node.publish(), node.server.hls_address());
    let lasting = hls_address(hls, &node.query("read", &node.secret("read")));
    // The token is padded to the size of a Keycloak token.
    let expires = unix_seconds() + 6;
    let query = format!("jwt={}", node.auth.token("read", &json!({"exp": expires, "roles": "x".repeat(1500)})));
    let _player = rtmp::Player::start(node.server.rtmp_address(), &format!("{PATH}?{query}"));
    let playlist = hls_address(hls, &query);
    node.server.wait_log(&["reader left: permission revoked", "RTMP"]);
    assert!(unix_seconds() >= expires);
    wait::until("the viewer to be refused", 10, || (get_from(1, hls, &playlist, "").0 == 401).then_some(()));
    assert_answer(get_from(1, hls, &lasting, ""), 200, "#EXTM3U");
    publisher.assert_running();
}

#[test]
fn sessions_can_outlive_their_token() {
    let _limit = Deadline::seconds(90);
    let node = Protected::start(Method::Jwt, "authJWTExpiry: ignore");
    let (_publisher, hls) = (node.publish(), node.server.hls_address());
    let query = format!("jwt={}", node.auth.token("read", &json!({"exp": unix_seconds() + 6})));
    let mut player = rtmp::Player::start(node.server.rtmp_address(), &format!("{PATH}?{query}"));
    let playlist = hls_address(hls, &query);
    wait::until("the token to expire", 20, || (node.open_page(1, &query).0 == 401).then_some(()));
    assert_answer(get_from(1, hls, &playlist, ""), 200, "#EXTM3U");
    player.video(10);
    node.server.wait_readers(PATH, 2);
    assert!(!node.server.process.log().contains("permission revoked"));
}

#[test]
fn withdrawn_key_fails_after_idle_time() {
    let _limit = Deadline::seconds(60);
    let node = Protected::start(Method::Jwt, "authJWTJWKSRefresh: 1s");
    let query = node.query("read", &node.secret("read"));
    assert_answer(node.open_page(1, &query), 200, "");
    node.auth.rotate_key();
    // Stay idle until the keys are stale and the minimum interval between fetches has passed.
    let idle_until = unix_seconds() + 3;
    wait::until("the keys to become stale", 10, || (unix_seconds() >= idle_until).then_some(()));
    assert_answer(node.open_page(1, &query), 401, "not a JWT signed by a known key");
}

#[test]
fn key_rotation_reaches_all_nodes() {
    let _limit = Deadline::seconds(90);
    let auth = AuthServer::start();
    let keys = format!("authMethod: jwt\nauthJWTJWKS: {}\nauthJWTExclude: [{{action: api}}]", auth.url("jwks"));
    let cluster = Cluster::with(&["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols().with(&keys)));
    let status = |token: &str| get_from(1, cluster.nodes[1].hls_address(), &format!("/cam/?jwt={token}"), "").0;
    let first = auth.token("read", &Value::Null);
    assert_eq!((status(&first), status(&first), auth.requests().len()), (200, 200, 1));

    auth.rotate_key();
    let second = auth.token("read", &Value::Null);
    wait::until("an unknown key to be fetched", 20, || (status(&second) == 200).then_some(()));
    assert_eq!((auth.requests().len(), status(&first)), (2, 401));

    auth.rotate_key();
    assert_eq!(status(&second), 200);
    let refresh = || cluster.nodes[0].send("POST", "/v3/auth/jwks/refresh", &Value::Null).json();
    cluster.wait("all nodes to refresh", |_| refresh() == json!({"status": "ok"}));
    assert_eq!(status(&second), 401);

    cluster.nodes[1].send("PATCH", "/v3/config/global/patch", &json!({"authJWTJWKSRefresh": "1s"}));
    let (third, before) = (auth.token("read", &Value::Null), auth.requests().len());
    wait::until("the new setting", 20, || (status(&third) == 200 && auth.requests().len() > before).then_some(()));
    auth.behave(AuthBehaviour::Status(500));
    cluster.wait("a failed refresh of the stale keys", |cluster| {
        assert_eq!(status(&third), 200);
        cluster.nodes[1].log().contains("status 500")
    });
}
