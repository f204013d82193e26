//! `authJWTRoles`, and `authJWTFirst` beside an endpoint.

use serde_json::{Value, json};
use weft_tests::auth_server::{AuthBehaviour, AuthServer, unix_seconds};
use weft_tests::clients::{Client, Transport};
use weft_tests::deadline::Deadline;
use weft_tests::publisher::Publisher;
use weft_tests::{rtmp, wait};

use super::audit::summaries;
use super::setup::{MEDIA, Method, PATH, Protected, assert_answer, get_from, hls_address, send_json};

/// The keys that give `guards` and `night` the paths in `live/`, and `admins` the API.
pub(super) fn role_keys() -> String {
    format!("authJWTIssuer: company\nauthJWTAudience: weft\nauthJWTRoles: {}\n", roles(&["guards", "night", "admins"]))
}

fn roles(groups: &[&str]) -> Value {
    let role = |group: &&str| {
        let permission =
            if *group == "admins" { json!({"action": "api"}) } else { json!({"action": "read", "path": "~^live/"}) };
        json!({"claim": "access.groups", "value": group, "permissions": [permission]})
    };
    groups.iter().map(role).collect()
}

/// A token of Ann's that lists no permissions. `more` adds or replaces claims.
pub(super) fn staff_token(issuer: &AuthServer, groups: &[&str], more: &Value) -> String {
    let mut claims = json!({
        "iss": "company", "aud": "weft", "sub": "4711", "email": "ann@example.com",
        "access": {"groups": groups}, "mediamtx_permissions": null,
    });
    more.as_object().into_iter().flatten().for_each(|(name, value)| claims[name] = value.clone());
    issuer.token("", &claims)
}

/// Publishes to a path with a token that lists the permission itself.
pub(super) fn publish(node: &Protected, path: &str) -> Publisher {
    let token = node.auth.token("publish", &json!({"iss": "company", "aud": "weft"}));
    let publisher = Publisher::start(node.server.rtsp_address(), &format!("{path}?jwt={token}")).unwrap();
    node.server.wait_ready(path);
    publisher
}

fn api(node: &Protected, route: &str, token: &str) -> (u16, String) {
    get_from(2, node.server.api_address(), route, &format!("Authorization: Bearer {token}\r\n"))
}

#[test]
fn roles_add_to_the_permissions_of_their_issuer() {
    let _limit = Deadline::seconds(60);
    let partner = AuthServer::start();
    let issuers = json!([{"issuer": "partner", "jwks": partner.url("jwks")}]);
    let node = Protected::start(Method::Jwt, &format!("{}authJWTIssuers: {issuers}", role_keys()));
    let _cameras = [PATH, "vault"].map(|path| publish(&node, path));
    let token = |groups: &[&str], more: Value| staff_token(&node.auth, groups, &more);
    let guard = token(&["canteen", "guards"], Value::Null);
    let with_vault = token(&["guards"], json!({"mediamtx_permissions": [{"action": "read", "path": "vault"}]}));
    for (token, status, words) in [
        (&guard, 200, ""),
        (&with_vault, 200, ""),
        (&token(&["admins"], Value::Null), 401, "no permission for"),
        (&token(&[], Value::Null), 401, "no permission for"),
        (&token(&["guards"], json!({"aud": "wiki"})), 401, "another issuer or audience"),
        (&staff_token(&partner, &["guards"], &json!({"iss": "partner"})), 401, "lists no permissions"),
    ] {
        assert_answer(node.open_page(1, &format!("jwt={token}")), status, words);
    }

    let (_, listed) = api(&node, "/v3/viewer/paths", &guard);
    assert!(listed.contains(r#""user":"ann@example.com""#) && listed.contains(PATH) && !listed.contains("vault"));
    let (_, listed) = api(&node, "/v3/viewer/paths", &with_vault);
    assert!(listed.contains(r#""user":"4711""#) && listed.contains(PATH) && listed.contains("vault"), "{listed}");
    assert_answer(api(&node, "/v3/viewer/paths", &token(&[], Value::Null)), 200, r#""itemCount":0"#);
    assert_answer(api(&node, "/v3/info", &guard), 401, "no permission for");
    assert_answer(api(&node, "/v3/info", &token(&["admins"], Value::Null)), 200, "version");
    let trail = summaries(&node.server.api("/cluster/audit").json(), &["user", "act", "result"]);
    for entry in ["ann@example.com login ok", "ann@example.com api refused"] {
        assert!(trail.iter().any(|found| found == entry), "{entry}: {trail:?}");
    }
}

#[test]
fn removing_a_role_ends_only_its_sessions() {
    let _limit = Deadline::seconds(90);
    let node = Protected::start(Method::Jwt, &role_keys());
    let hls = node.server.hls_address();
    let token = node.auth.token("publish", &json!({"iss": "company", "aud": "weft"}));
    let _camera = Client::Ffmpeg.publish_looping(&node.server, Transport::Tcp, &format!("{PATH}?jwt={token}"), MEDIA);
    node.server.wait_ready(PATH);
    let [guard, both] = [&["guards"][..], &["guards", "night"]]
        .map(|groups| format!("jwt={}", staff_token(&node.auth, groups, &Value::Null)));
    let _leaves = rtmp::Player::start(node.server.rtmp_address(), &format!("{PATH}?{guard}"));
    let mut stays = rtmp::Player::start(node.server.rtmp_address(), &format!("{PATH}?{both}"));
    let playlists = [&guard, &both].map(|query| hls_address(hls, query));

    // The sessions must not depend on the issuer's server.
    node.auth.behave(AuthBehaviour::Status(500));
    let change = json!({"authJWTRoles": roles(&["night"])}).to_string();
    let answer = send_json(&node.server, "PATCH", "/v3/config/global/patch", &change);
    assert_eq!(answer.status, 200, "{}", answer.body);
    node.server.wait_log(&["reader left: permission revoked", "RTMP"]);
    wait::until("the guard to be refused", 10, || (get_from(1, hls, &playlists[0], "").0 == 401).then_some(()));
    assert_answer(get_from(1, hls, &playlists[1], ""), 200, "#EXTM3U");
    assert_answer(node.open_page(1, &both), 200, "");
    node.server.wait_readers(PATH, 2);
    stays.video(10);
}

#[test]
fn stream_keys_work_beside_jwts() {
    let _limit = Deadline::seconds(60);
    let issuer = AuthServer::start();
    let keys = format!("authHTTPStreamKeys: yes\nauthJWTFirst: yes\nauthJWTJWKS: {}\n", issuer.url("jwks"));
    let node = Protected::start(Method::Http, &(keys + &role_keys()));
    node.auth.behave(AuthBehaviour::Body(r#"{"path": "live/cam", "user": "customer"}"#));
    let _customer = Publisher::start(node.server.rtsp_address(), "k3y").unwrap();
    node.server.wait_ready(PATH);

    // The endpoint would accept each of these.
    let asked = node.auth.requests().len();
    let guard = staff_token(&issuer, &["guards"], &Value::Null);
    let expired = staff_token(&issuer, &["guards"], &json!({"exp": unix_seconds() - 1}));
    assert_answer(node.open_page(1, &format!("jwt={guard}")), 200, "");
    assert_answer(node.open_page(1, &format!("jwt={expired}")), 401, "expired");
    assert_answer(api(&node, "/v3/viewer/paths", &guard), 200, PATH);
    assert_answer(api(&node, "/v3/info", &guard), 401, "no permission for");
    assert!(Publisher::start(node.server.rtsp_address(), &format!("k3y?jwt={guard}")).is_err());
    assert_eq!(node.auth.requests().len(), asked, "the tokens of the staff stay on the node");

    let foreign = staff_token(&issuer, &[], &json!({"iss": "shop"}));
    assert_answer(node.open_page(1, &format!("jwt={foreign}")), 200, "");
    assert_eq!(node.auth.requests()[asked]["token"], foreign);
}
