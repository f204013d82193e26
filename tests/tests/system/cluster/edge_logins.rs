//! An edge checks logins and sends webhooks without the secrets that those take.

use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::json;
use weft_proto::rtsp::StatusCode;
use weft_proto::rtsp::machine::ClientMachine;
use weft_tests::auth_server::{AuthBehaviour, AuthServer, PASSWORD};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::rtsp::{Connection, Player};
use weft_tests::tools;

use super::edges::{administer, is_live, join_scoped, receive};
use crate::auth::audit::summaries;

const LOCAL_API: &str = "{user: any, ips: [127.0.0.1], permissions: [{action: api}]}";

fn centre(cameras: &Cameras, keys: &str) -> Cluster {
    let door = format!("source: '{}', sourceNodes: [shop]", cameras.url("door"));
    Cluster::with_real_timers(&[Setup::new("a").with(keys).with_path("shop/door", &door)])
}

fn join_shop(cluster: &mut Cluster, keys: &str) -> usize {
    let shop = join_scoped(cluster, &Setup::new("shop").with(keys));
    cluster.wait("the camera", |cluster| is_live(&cluster.nodes[shop], "shop/door"));
    shop
}

fn describe(node: &Node, login: &str, query: &str) -> StatusCode {
    let url = format!("rtsp://{login}{}/shop/door{query}", node.rtsp_address());
    Connection::open(node.rtsp_address(), &url, None).unwrap().ask(ClientMachine::describe).unwrap().status
}

fn change(cluster: &Cluster, keys: &serde_json::Value) {
    let answer = cluster.nodes[0].send_as_owner("PATCH", "/v3/config/global/patch", keys);
    assert_eq!(answer.status, 200, "{}", answer.body);
}

#[test]
fn core_checks_proofs_and_administrators() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let users = format!(
        "authInternalUsers: [{LOCAL_API}, {{user: clerk, pass: one, permissions: [{{action: read}}, {{action: publish}}]}}, \
         {{user: admin, pass: two, permissions: [{{action: read}}, {{action: api}}]}}]"
    );
    let mut cluster = centre(&cameras, &users);
    let shop = join_shop(&mut cluster, "rtspAuthMethods: [digest, basic]\nrtmpAuthChallenge: yes");
    let statuses = |cluster: &Cluster| {
        ["clerk:one@", "clerk:two@", "admin:two@", "admin:one@"].map(|login| describe(&cluster.nodes[shop], login, ""))
    };
    let (ok, wrong) = (StatusCode::OK, StatusCode::UNAUTHORIZED);
    assert_eq!(statuses(&cluster), [ok, wrong, ok, wrong]);

    // FFmpeg prefers Digest, and answers Adobe's challenge.
    let (rtsp, rtmp) = (cluster.nodes[shop].rtsp_address(), cluster.nodes[shop].rtmp_address());
    let ffmpeg =
        |arguments: String| tools::run(Command::new(tools::ffmpeg()).args(["-v", "error"]).args(arguments.split(' ')));
    let read = || {
        ffmpeg(format!(
            "-rtsp_transport tcp -probesize 32 -i rtsp://clerk:one@{rtsp}/shop/door -c copy -t 0.1 -f null -"
        ))
    };
    let publish =
        || ffmpeg(format!("-f lavfi -i testsrc=s=64x64 -t 0.2 -c:v libx264 -f flv rtmp://clerk:one@{rtmp}/shop/till"));
    publish();
    read();

    let mut player = Player::start(rtsp, &format!("rtsp://clerk:one@{rtsp}/shop/door"));
    cluster.nodes[0].kill();
    cluster.wait("the edge to notice", |cluster| cluster.nodes[shop].log().contains("peer disconnected"));
    let unavailable = StatusCode::SERVICE_UNAVAILABLE;
    assert_eq!(statuses(&cluster), [ok, wrong, unavailable, unavailable]);
    read();
    receive(&mut player);

    cluster.nodes[0].start();
    cluster.wait("the uplink", |cluster| describe(&cluster.nodes[shop], "admin:two@", "") == ok);
    change(
        &cluster,
        &json!({"authInternalUsers": [{"user": "any", "permissions": [{"action": "api"}]}, {"user": "clerk", "pass": "new", "permissions": [{"action": "read"}]}]}),
    );
    let limit = Instant::now() + Duration::from_secs(20);
    while player.next(limit).is_ok() {
        assert!(Instant::now() < limit, "the old password still works");
    }
    assert_eq!(describe(&cluster.nodes[shop], "clerk:new@", ""), ok);
}

#[test]
fn edge_applies_replies_and_roles() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let [endpoint, issuer] = [(); 2].map(|()| AuthServer::start());
    endpoint.behave(AuthBehaviour::ForToken(200, r#"{"user": "customer"}"#));
    // The edge is not told URLs with a login, so it has to ask the core node.
    let [address, jwks] = [endpoint.url("auth"), issuer.url("jwks")].map(|url| url.replace("//", "//weft:hidden@"));
    let keys = format!(
        "authMethod: http\nauthHTTPAddress: {address}\nauthInternalUsersFirst: yes\nauthInternalUsers: [{LOCAL_API}]\n\
         authJWTFirst: yes\nauthJWTJWKS: {jwks}\nauthJWTIssuer: company\nauthJWTAudience: weft\n\
         authJWTRoles: [{{claim: groups, value: guards, permissions: [{{action: read, path: shop/door}}]}}]"
    );
    let mut cluster = centre(&cameras, &keys);
    let shop = join_shop(&mut cluster, "");
    let claims = json!({"iss": "company", "aud": "weft", "sub": "guard", "groups": ["guards"]});
    let address = cluster.nodes[shop].rtsp_address();
    let _players = [PASSWORD, &issuer.token("metrics", &claims)]
        .map(|token| Player::start(address, &format!("rtsp://{address}/shop/door?token={token}")));
    let sessions = cluster.nodes[shop].ask("/v3/rtspsessions/list");
    assert_eq!(summaries(&sessions, &["user"]), ["customer", "guard"]);
}

#[test]
fn core_calls_the_servers() {
    let _limit = Deadline::seconds(120);
    let (cameras, auth, remote, local) =
        (Cameras::start(), AuthServer::start(), AuthServer::start(), AuthServer::start());
    [&remote, &local].into_iter().for_each(|receiver| receiver.behave(AuthBehaviour::Status(200)));
    let with_login = |url: String| url.replace("//", "//weft:hidden@");
    let keys = format!(
        "authMethod: http\nauthHTTPAddress: {}\nauthInternalUsersFirst: yes\nauthInternalUsers: [{LOCAL_API}]\n\
         webhooks: [{{url: '{}', secret: one}}, {{url: '{}', secret: two}}]",
        with_login(auth.url("auth")),
        remote.url("events?key=hidden"),
        local.url("events"),
    );
    let mut cluster = centre(&cameras, &keys);
    let shop = join_shop(&mut cluster, "");
    assert_eq!(describe(&cluster.nodes[shop], &format!("read:{PASSWORD}@"), ""), StatusCode::OK);
    assert_eq!(describe(&cluster.nodes[shop], "read:guess@", ""), StatusCode::UNAUTHORIZED);
    for receiver in [&remote, &local] {
        cluster.wait("the edge's event", |_| {
            receiver.requests().iter().any(|event| event["node"] == "shop" && event["data"]["path"] == "shop/door")
        });
    }

    change(&cluster, &json!({"authMethod": "jwt", "authJWTJWKS": with_login(auth.url("jwks"))}));
    let token = format!("?jwt={}", auth.token("read", &json!({})));
    cluster.wait("the token to be accepted", |cluster| describe(&cluster.nodes[shop], "", &token) == StatusCode::OK);
    assert_eq!(describe(&cluster.nodes[shop], "", &format!("{token}x")), StatusCode::UNAUTHORIZED);

    administer(&cluster, "scope shop --paths other");
    cluster.wait("the end of the stream", |_| remote.requests().iter().any(|event| event["type"] == "unavailable"));
}
