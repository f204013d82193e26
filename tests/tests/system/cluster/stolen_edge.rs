//! A stolen edge gives away only its own site.

use std::fs;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use weft_cluster::Storage;
use weft_cluster::raft::{Disk as _, replay_log};
use weft_proto::rtsp::machine::ClientMachine;
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::rtsp::Connection;

use super::edges::{add_path, administer, contents, holds, is_live, join_edge, join_scoped, play, receive};

/// Each secret that the shop must not see begins with this.
const PLANTED: &str = "planted-";

/// Nothing listens on port 1.
const GLOBAL_SECRETS: &str = "\
hlsCDNSecret: planted-cdn
webrtcICEServers2: [{url: 'turn:127.0.0.1:1', username: turn, password: planted-turn}]
authHTTPAddress: http://u:planted-endpoint@127.0.0.1:1/planted-route
authJWTJWKS: http://127.0.0.1:1/jwks?key=planted-jwks
authJWTIssuers: [{issuer: other, jwks: 'http://u:planted-issuer@127.0.0.1:1/'}]
webhooks: [{url: 'http://127.0.0.1:1/planted-path?key=planted-query', secret: planted-signing}]
authInternalUsers:
  - {user: any, permissions: [{action: publish}, {action: read}, {action: playback}, {action: api}]}
  - {user: admin, pass: planted-admin, permissions: [{action: api}]}
  - {user: clerk, pass: planted-clerk, permissions: [{action: read, path: shop/door}]}
  - {user: teller, pass: planted-teller, permissions: [{action: read, path: bank/vault}]}
  - {user: hashed, pass: 'sha256:planted0planted0planted0planted0planted0pl0=', permissions: [{action: read}]}
pathDefaults: {whepBearerToken: planted-inherited}";

const COMMANDS: &str = "Init Demand UnDemand Available Unavailable Online Offline Read Unread RecordSegmentCreate \
                        RecordSegmentComplete";

/// Paths of other sites with a secret in each key that can hold one.
fn foreign_paths(cameras: &Cameras) -> Vec<(&'static str, Value)> {
    let commands = COMMANDS.split(' ').map(|name| (format!("runOn{name}"), json!(format!("true planted-{name}"))));
    let dest = |url: &str| json!({"dest": url, "whipBearerToken": "planted-whip"});
    let sdp = "v=0\no=- 0 0 IN IP4 127.0.0.1\ns=planted-sdp\nm=audio 0 RTP/AVP 8\n";
    vec![
        ("bank/vault", json!({"source": cameras.url("planted-camera"), "sourceNodes": ["bank"], "record": true})),
        ("bank/tools", commands.collect()),
        ("bank/srt", json!({"srtPublishPassphrase": "planted-srt-in", "srtReadPassphrase": "planted-srt-out"})),
        ("bank/out", json!({"forward": [{"dest": "rtmp://127.0.0.1:1/a/planted-key"}, dest("whip://127.0.0.1:1/")]})),
        ("bank/whep", json!({"source": "whep://u:planted-login@127.0.0.1:1/", "whepBearerToken": "planted-whep"})),
        ("bank/rtp", json!({"source": "udp+rtp://127.0.0.1:1", "rtpSDP": sdp, "sourceOnDemand": true})),
        ("bank/moved", json!({"source": "redirect", "sourceRedirect": "rtsp://u:planted-redirect@127.0.0.1:1/"})),
        ("bank/spare", json!({"fallback": "rtsp://u:planted-fallback@127.0.0.1:1/"})),
        // The shop may read this one, but a core node pulls it.
        ("shop/news", json!({"source": cameras.url("planted-news")})),
    ]
}

fn change(cluster: &Cluster, method: &str, route: &str, body: &Value) {
    let answer = cluster.nodes[0].send_as_owner(method, route, body);
    assert_eq!(answer.status, 200, "{route}: {}", answer.body);
}

/// The responses to every `GET` of the API, for each of some values of its parameter.
fn all_responses(node: &Node) -> Vec<u8> {
    let specification = node.ask("/openapi.json");
    let routes = specification["paths"].as_object().unwrap().iter().filter(|(_, it)| it["get"].is_object());
    let mut responses = Vec::new();
    for (route, _) in routes.filter(|(route, _)| !route.contains("/live")) {
        let (before, rest) = route.split_once('{').unwrap_or((route, ""));
        let values =
            if rest.is_empty() { &[""][..] } else { &["shop/door", "shop/news", "bank/out", "bank/whep", "1"] };
        for value in values {
            let route = format!("{before}{value}{}", rest.split_once('}').unwrap_or_default().1);
            responses.extend(node.send_as_owner("GET", &route, &Value::Null).body.into_bytes());
        }
    }
    responses
}

/// The keys in a stopped node's data folder, each in the forms in which it could be stored or sent.
fn generated_keys(node: &Node) -> Vec<Vec<u8>> {
    let read = |name| fs::read_to_string(node.data().join(name)).unwrap_or_default();
    let mut keys = vec![read("api.token").trim().as_bytes().to_vec()];
    for pem in ["ca.key", "node.key", "node.pair"].map(read) {
        let Some((_, rest)) = pem.split_once("PRIVATE KEY-----") else { continue };
        let lines: Vec<&str> = rest.trim().lines().take_while(|line| !line.starts_with('-')).collect();
        // The private part of an Ed25519 key in PKCS #8.
        keys.extend([STANDARD.decode(lines.concat()).unwrap()[16..48].to_vec(), lines[0].as_bytes().to_vec()]);
    }
    keys
}

#[test]
fn scoped_edge_holds_no_foreign_secret() {
    let _limit = Deadline::seconds(180);
    let (cameras, scratch) = (Cameras::start(), tempfile::tempdir().unwrap());
    let core = Setup::new("a").with(GLOBAL_SECRETS).with_variable("AWS_SECRET_ACCESS_KEY", "planted-storage");
    let mut cluster = Cluster::with(&[core]);
    let bank = join_scoped(&mut cluster, &Setup::new("bank"));
    let unused_token = administer(&cluster, "token");
    let (mut paths, log) = (foreign_paths(&cameras).into_iter(), scratch.path().join("messages"));
    let add = |cluster: &Cluster, (name, keys): (&str, Value)| {
        change(cluster, "POST", &format!("/v3/config/paths/add/{name}"), &keys);
    };

    // Some arrive with the first view, and the others as changes.
    paths.by_ref().take(4).for_each(|path| add(&cluster, path));
    let shop =
        join_scoped(&mut cluster, &Setup::new("shop").with_variable("TEST_WEFT_MESSAGE_LOG", log.to_str().unwrap()));
    paths.for_each(|path| add(&cluster, path));
    let door = json!({"source": cameras.url("own-secret"), "sourceNodes": ["shop"], "whepBearerToken": ""});
    add(&cluster, ("shop/door", door));
    cluster.wait("the sources", |it| is_live(&it.nodes[shop], "shop/door") && is_live(&it.nodes[bank], "bank/vault"));
    let _players = [play(&cluster.nodes[shop], "shop/news"), play(&cluster.nodes[0], "bank/vault?pass=planted-viewer")];
    let mut responses = all_responses(&cluster.nodes[shop]);

    // The deprecated credentials of paths cannot be used beside users.
    let permissions = |actions: [&str; 3]| actions.map(|action| json!({"action": action}));
    let default_users = json!([
        {"user": "any", "permissions": permissions(["publish", "read", "playback"])},
        {"user": "any", "ips": ["127.0.0.1", "::1"], "permissions": permissions(["api", "metrics", "pprof"])},
    ]);
    change(&cluster, "PATCH", "/v3/config/global/patch", &json!({"authInternalUsers": default_users}));
    let old = json!({"publishUser": "a", "publishPass": "planted-in", "readUser": "b", "readPass": "planted-out"});
    ["bank/old", "shop/old"].into_iter().for_each(|name| add(&cluster, (name, old.clone())));
    cluster.wait("the last change", |cluster| cluster.nodes[shop].get("/v3/config/paths/get/shop/old").is_some());
    responses.extend(all_responses(&cluster.nodes[shop]));
    cluster.nodes[shop].terminate();
    cluster.nodes[bank].terminate();
    cluster.nodes[0].terminate();

    let (state, ..) = replay_log(&Storage::start(&cluster.nodes[0].data()).unwrap().load().unwrap()).unwrap();
    let mut foreign = [generated_keys(&cluster.nodes[0]), generated_keys(&cluster.nodes[bank])].concat();
    assert!(foreign.len() >= 8, "the keys were not found");
    let secret = fs::read(cluster.secret_file()).unwrap().trim_ascii().to_vec();
    foreign.extend([state.signing_key().unwrap().0.to_vec(), secret, unused_token.into_bytes()]);
    let (folder, messages) = (contents(&cluster.nodes[shop].data()), fs::read(log).unwrap());
    assert!(holds(&folder, "own-secret") && holds(&messages, "own-secret") && holds(&responses, "shop/door"));
    assert!(holds(&folder, &generated_keys(&cluster.nodes[shop])[2]), "the search does not find its own key");
    let text = cluster.nodes[shop].log().into_bytes();
    for (place, bytes) in [("folder", folder), ("messages", messages), ("API", responses), ("log", text)] {
        let text = String::from_utf8_lossy(&bytes);
        for word in [PLANTED, "planted0", "bank/vault", "teller"] {
            let found: Vec<String> = text.split(word).skip(1).map(|rest| rest.chars().take(12).collect()).collect();
            assert!(found.is_empty(), "{word} is in the {place}: {found:?}");
        }
        assert_eq!(foreign.iter().position(|key| holds(&bytes, key)), None, "a key is in the {place}");
    }
}

fn can_read(node: &Node, path: &str) -> bool {
    let mut connection =
        Connection::open(node.rtsp_address(), &format!("rtsp://{}/{path}", node.rtsp_address()), None).unwrap();
    connection.ask(ClientMachine::describe).unwrap().status.is_success()
}

#[test]
fn scope_limits_an_edge_and_can_be_changed() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let mut cluster = Cluster::with(&[Setup::new("a").with("pathDefaults: {record: yes, recordPartDuration: 200ms}")]);
    let (shop, other) = (join_scoped(&mut cluster, &Setup::new("shop")), join_edge(&mut cluster, "other"));
    add_path(&cluster, "yard", &json!({"source": cameras.url("yard"), "sourceNodes": ["shop"]}));
    let _publishers = [(0, "lobby"), (0, "shop/news"), (other, "shop/guest"), (other, "deck")]
        .map(|(at, path)| cluster.publish_numbered(at, path, 1));
    let listed = |cluster: &Cluster, list: &str, field: &str| {
        let items = cluster.nodes[shop].ask(&format!("/v3/{list}/list"))["items"].clone();
        let mut names: Vec<_> = items.as_array().unwrap().iter().filter_map(|it| it[field].as_str()).collect();
        names.sort_unstable();
        names.join(" ")
    };
    for (list, field) in [("paths", "name"), ("rtspsessions", "path"), ("recordings", "name")] {
        cluster.wait(list, |cluster| listed(cluster, list, field) == "shop/guest shop/news");
    }
    assert!(can_read(&cluster.nodes[shop], "shop/guest") && !can_read(&cluster.nodes[shop], "lobby"));
    assert!(cluster.try_publish(shop, "fake").is_err());
    assert!(cluster.nodes[0].send("GET", "/cluster/why/yard", &Value::Null).body.contains("weft cluster scope"));
    assert_eq!(
        (cameras.readers("yard"), cluster.nodes[shop].send_as_owner("GET", "/cluster/backup", &Value::Null).status),
        (0, 409)
    );

    let mut staying = play(&cluster.nodes[shop], "shop/news");
    assert!(administer(&cluster, "scope shop --paths shop/* --paths ~^(lobby|yard)$").contains("~^(lobby|yard)$"));
    cluster.wait_owner("yard", Some("shop"));
    cluster.wait("the wider scope", |cluster| can_read(&cluster.nodes[shop], "lobby"));
    let mut leaving = play(&cluster.nodes[shop], "lobby");

    administer(&cluster, "scope shop --paths shop/*");
    let limit = Instant::now() + Duration::from_secs(20);
    while let Ok(unit) = leaving.next(limit) {
        assert!(unit.is_some() && Instant::now() < limit, "the reader outside the scope is still connected");
    }
    cluster.wait("the source to stop", |_| cameras.readers("yard") == 0);
    receive(&mut staying);
    cluster.wait("the source to be erased", |it| !holds(&contents(&it.nodes[shop].data()), cameras.url("yard")));
}
