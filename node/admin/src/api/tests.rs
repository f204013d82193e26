//! Tests that send requests to the router and compare whole JSON responses.

use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use axum::body::{Body, to_bytes};
use axum::extract::ConnectInfo;
use axum::http::{HeaderMap, Request};
use futures_util::future::{BoxFuture, ready};
use serde_json::{Value, json};
use tower::ServiceExt;
use uuid::Uuid;
use weft_proto::id::PathName;
use weft_serve::auth::{AuthDecision, AuthError, AuthRequest, Credentials};
use weft_serve::session::registry::{Collection, CollectionKind, CollectionRow, KickScope};

use super::*;

pub(super) struct FakeNode {
    pub(super) ready: bool,
    pub(super) paths: usize,
    pub(super) broken: bool,
}

pub(super) const FAKE: FakeNode = FakeNode { ready: true, paths: 2, broken: false };

fn at(seconds: u64, nanoseconds: u32) -> Timestamp {
    Timestamp(SystemTime::UNIX_EPOCH + Duration::new(seconds, nanoseconds))
}

fn a_path() -> PathInfo {
    PathInfo {
        is_disabled: false,
        name: "cam/front".into(),
        conf_name: "all_others".into(),
        available: Some(at(1_795_473_000, 123_456_789)),
        online: Some(at(1_795_473_000, 0)),
        source: Some(PeerRef { kind: "rtspSession", id: Uuid::from_u128(1).to_string() }),
        tracks: vec![
            TrackInfo {
                codec: "H264",
                codec_props: Some(CodecProps::H26x {
                    width: 1280,
                    height: 720,
                    profile: "High".into(),
                    level: "3.1".into(),
                }),
            },
            TrackInfo { codec: "Opus", codec_props: Some(CodecProps::Opus { channel_count: 2 }) },
            TrackInfo { codec: "Generic", codec_props: None },
        ],
        readers: vec![ReaderRef { kind: "rtspSession", id: "r".into(), node: "a".into() }],
        relays: vec![],
        standbys: vec![],
        conversions: Vec::new(),
        renditions: Vec::new(),
        forward_count: 0,
        takeovers: 0,
        seamless_takeover: None,
        takeover_reason: None,
        data: Vec::new(),
        inbound_bytes: 10,
        outbound_bytes: 20,
        inbound_frames_in_error: 3,
        trouble: None,
        record_state: None,
        camera_events: None,
        node: "a".into(),
    }
}

fn an_idle_path(name: &str) -> PathInfo {
    let name = name.to_owned();
    PathInfo { name, available: None, online: None, source: None, tracks: vec![], readers: vec![], ..a_path() }
}

/// Lists whose rows are given as an id and a creation time in seconds.
static COLLECTIONS: LazyLock<[Collection; 5]> = LazyLock::new(|| {
    let list = |kind, listener, items: &'static [(u128, u64)]| {
        let row = |&(id, created): &(u128, u64)| {
            let id = Uuid::from_u128(id);
            CollectionRow::dated(at(created, 0).0, id, move || json!({"id": id, "query": "pass=x"}))
        };
        let kick = Box::new(|id: Uuid| items.iter().any(|item| item.0 == id.as_u128()));
        Collection { kind, listener, rows: Box::new(move || items.iter().map(row).collect()), kick }
    };
    let by_id = CollectionKind::by_id;
    [
        list(CollectionKind { kick: None, ..by_id("rtspconns", "connection") }, "open", &[(1, 20), (2, 10)]),
        list(by_id("rtspsconns", "connection"), "closed", &[]),
        list(by_id("rtspsessions", "session"), "open", &[(9, 0)]),
        list(by_id("rtmpconns", "connection"), "open", &[(3, 0)]),
        list(CollectionKind { kick: Some(KickScope::AllNodes), ..by_id("hlssessions", "session") }, "open", &[(4, 0)]),
    ]
});

fn answer<'a, T: Send + 'a>(value: T) -> ApiFuture<'a, T> {
    Box::pin(ready(Ok(value)))
}

impl ApiSource for FakeNode {
    fn info(&self) -> NodeInfo {
        NodeInfo {
            node: "a".into(),
            version: "1.2.3".into(),
            matched_release: None,
            started: at(0, 0),
            uptime: Duration::from_millis(7900),
        }
    }

    fn readiness(&self) -> BoxFuture<'_, Readiness> {
        let state = if self.ready { Readiness::Ready } else { Readiness::NotReady("draining".into()) };
        Box::pin(ready(state))
    }

    fn drain(&self, _: DrainCommand) -> ApiFuture<'_, DrainView> {
        answer(DrainView {
            node: "a".into(),
            draining: true,
            agreed: true,
            publishers: 1,
            readers: 2,
            seconds_left: Some(1.5),
            delay_seconds_left: None,
        })
    }

    fn path_names(&self) -> ApiFuture<'_, Vec<String>> {
        if self.broken {
            return Box::pin(ready(Err(ApiError::Unavailable("the fabric is gone".into()))));
        }
        answer((0..self.paths).rev().map(|i| format!("p{i}")).collect())
    }

    fn path(&self, name: PathName) -> ApiFuture<'_, Option<PathInfo>> {
        let idle = || name.as_str().starts_with('p').then(|| an_idle_path(name.as_str()));
        answer((name.as_str() == "cam/front").then(a_path).or_else(idle))
    }

    fn collections(&self) -> &[Collection] {
        &*COLLECTIONS
    }
}

pub(super) struct TestResponse {
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    pub(super) body: String,
}

impl TestResponse {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }
}

pub(super) async fn ask(
    source: FakeNode,
    mut access: RouterOptions,
    peer: &str,
    method: &str,
    uri: &str,
    headers: &[(&str, &str)],
) -> TestResponse {
    if access.listeners.is_empty() {
        access.listeners.push("open");
    }
    let mut request = Request::builder().method(method).uri(uri);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let mut request = request.body(Body::empty()).unwrap();
    if let Ok(peer) = peer.parse::<SocketAddr>() {
        request.extensions_mut().insert(ConnectInfo(peer));
    }
    let response = router(Arc::new(source), access).oneshot(request).await.unwrap();
    let (parts, body) = response.into_parts();
    let body = String::from_utf8(to_bytes(body, 1 << 20).await.unwrap().to_vec()).unwrap();
    TestResponse { status: parts.status.as_u16(), headers: parts.headers, body }
}

pub(super) async fn get(uri: &str) -> (u16, String) {
    let reply = ask(FAKE, RouterOptions::default(), "127.0.0.1:1", "GET", uri, &[]).await;
    (reply.status, reply.body)
}

pub(super) fn error(code: &str, text: &str) -> String {
    format!(r#"{{"status":"error","error":"{text}","code":"{code}"}}"#)
}

#[tokio::test]
async fn info_and_health() {
    let info = r#"{"version":"1.2.3","started":"1970-01-01T00:00:00Z"}"#;
    assert_eq!(get("/v3/info").await, (200, info.into()));
    assert_eq!(get("/health").await, (200, r#"{"status":"up","version":"1.2.3","uptime":7}"#.into()));
    assert_eq!(get("/ready").await, (200, r#"{"status":"ready"}"#.into()));
    let busy = FakeNode { ready: false, ..FAKE };
    let reply = ask(busy, RouterOptions::default(), "192.0.2.1:1", "GET", "/ready", &[]).await;
    assert_eq!((reply.status, reply.body.as_str()), (503, r#"{"status":"not ready","reason":"draining"}"#));
}

#[tokio::test]
async fn path_has_expected_shape() {
    let expected = concat!(
        r#"{"name":"cam/front","confName":"all_others","ready":true,"readyTime":"2026-11-23T22:30:00.123456789Z","#,
        r#""available":true,"availableTime":"2026-11-23T22:30:00.123456789Z","#,
        r#""online":true,"onlineTime":"2026-11-23T22:30:00Z","#,
        r#""source":{"type":"rtspSession","id":"00000000-0000-0000-0000-000000000001"},"#,
        r#""tracks":["H264","Opus","Generic"],"#,
        r#""tracks2":[{"codec":"H264","codecProps":{"width":1280,"height":720,"profile":"High","level":"3.1"}},"#,
        r#"{"codec":"Opus","codecProps":{"channelCount":2}},{"codec":"Generic","codecProps":null}],"#,
        r#""readers":[{"type":"rtspSession","id":"r","node":"a"}],"readerCount":1,"forwardDestCount":0,"#,
        r#""recording":false,"inboundBytes":10,"outboundBytes":20,"inboundFramesInError":3,"#,
        r#""bytesReceived":10,"bytesSent":20,"node":"a"}"#,
    );
    assert_eq!(get("/v3/paths/get/cam/front").await, (200, expected.into()));
    assert_eq!(get("/v3/paths/get/cam%2Ffront").await.0, 200);
    assert_eq!(get("/v3/paths/get/cam").await, (404, error("notFound", "path not found")));
    assert_eq!(get("/v3/paths/get/../x").await, (404, error("notFound", "path not found")));
    assert_eq!(get("/v3/paths/get/").await, (400, error("badRequest", "invalid name")));
}

#[tokio::test]
async fn lists_are_sorted_and_paged() {
    let (status, body) = get("/v3/paths/list").await;
    let list: Value = serde_json::from_str(&body).unwrap();
    assert_eq!((status, &list["itemCount"], &list["pageCount"]), (200, &2.into(), &1.into()));
    assert_eq!((&list["items"][0]["name"], &list["items"][1]["name"]), (&"p0".into(), &"p1".into()));
    let idle = concat!(
        r#"{"itemCount":2,"pageCount":2,"items":[{"name":"p1","confName":"all_others","ready":false,"readyTime":null,"#,
        r#""available":false,"availableTime":null,"online":false,"onlineTime":null,"source":null,"tracks":[],"#,
        r#""tracks2":[],"readers":[],"readerCount":0,"forwardDestCount":0,"recording":false,"#,
        r#""inboundBytes":10,"outboundBytes":20,"inboundFramesInError":3,"#,
        r#""bytesReceived":10,"bytesSent":20,"node":"a"}]}"#,
    );
    assert_eq!(get("/v3/paths/list?page=1&itemsPerPage=1").await, (200, idle.into()));
    assert_eq!(get("/v3/paths/list?page=7").await, (200, r#"{"itemCount":2,"pageCount":1,"items":[]}"#.into()));
    assert_eq!(get("/v3/paths/list?itemsPerPage=0").await, (400, error("badRequest", "invalid items per page")));
    assert_eq!(get("/v3/paths/list?page=x").await, (400, error("badRequest", r#"invalid number \"x\""#)));
    let empty =
        ask(FakeNode { paths: 0, ..FAKE }, RouterOptions::default(), "[::1]:1", "GET", "/v3/paths/list", &[]).await;
    assert_eq!(empty.body, r#"{"itemCount":0,"pageCount":0,"items":[]}"#);
    let broken =
        ask(FakeNode { broken: true, ..FAKE }, RouterOptions::default(), "[::1]:1", "GET", "/v3/paths/list", &[]).await;
    assert_eq!((broken.status, broken.body), (503, error("unavailable", "the fabric is gone")));
}

#[tokio::test]
async fn rows_are_sorted_labelled_and_redacted() {
    let [first, second] =
        [1, 2].map(|id| json!({"id": Uuid::from_u128(id), "query": "pass=<redacted>", "node": "a"}).to_string());
    let list = format!(r#"{{"itemCount":2,"pageCount":1,"items":[{second},{first}]}}"#);
    assert_eq!(get("/v3/rtspconns/list").await, (200, list));
    assert_eq!(get("/v3/rtspconns/get/00000000-0000-0000-0000-000000000001").await, (200, first));
    let missing = get("/v3/rtspconns/get/00000000-0000-0000-0000-000000000003").await;
    assert_eq!(missing, (404, error("notFound", "connection not found")));
    let (status, body) = get("/v3/rtspconns/get/abc").await;
    assert!(status == 400 && body.starts_with(r#"{"status":"error","error":"invalid UUID: "#), "{body}");
}

#[tokio::test]
async fn sessions_are_kicked() {
    let post = async |uri: &str| {
        let reply = ask(FAKE, RouterOptions::default(), "127.0.0.1:1", "POST", uri, &[]).await;
        (reply.status, reply.body)
    };
    let kick = "/v3/rtspsessions/kick/00000000-0000-0000-0000-00000000000";
    assert_eq!(post(&format!("{kick}9")).await, (200, r#"{"status":"ok"}"#.into()));
    assert_eq!(post(&format!("{kick}8")).await, (404, error("notFound", "session not found")));
    assert_eq!(post(&format!("/v3/rtspconns/kick/{}", Uuid::from_u128(1))).await, (404, error("noRoute", "not found")));
    assert_eq!(post(&format!("{kick}x")).await.0, 400);
    assert_eq!(get(&format!("{kick}9")).await, (405, error("methodNotAllowed", "method not allowed")));
}

#[tokio::test]
async fn server_routes_need_open_listener() {
    assert_eq!(get("/v3/rtspsconns/list").await, (404, error("noRoute", "not found")));
    let access = RouterOptions { listeners: vec!["closed"], ..RouterOptions::default() };
    let secure = ask(FAKE, access.clone(), "127.0.0.1:1", "GET", "/v3/rtspsconns/list", &[]).await;
    assert_eq!((secure.status, secure.body.as_str()), (200, r#"{"itemCount":0,"pageCount":0,"items":[]}"#));
    assert_eq!(ask(FAKE, access, "127.0.0.1:1", "GET", "/v3/rtspconns/list", &[]).await.status, 404);
}

#[tokio::test]
async fn remote_clients_must_authenticate() {
    for (peer, uri, status) in [
        ("192.0.2.1:1", "/v3/info", 401),
        ("192.0.2.1:1", "/v3/nonsense", 401),
        ("nobody knows", "/v3/info", 401),
        ("192.0.2.1:1", "/health", 200),
        ("[::ffff:127.0.0.1]:1", "/v3/info", 200),
    ] {
        let reply = ask(FAKE, RouterOptions::default(), peer, "GET", uri, &[]).await;
        assert_eq!(reply.status, status, "{peer} {uri}");
        let challenge = (status == 401).then_some("Basic realm=\"mediamtx\"");
        assert_eq!(reply.header("www-authenticate"), challenge);
        let hint = r#","hint":"authentication required: send a user or token that has the permission `api`"}"#;
        assert!(status == 200 || reply.body == error("unauthorized", "authentication error").replace('}', hint));
    }
}

struct PasswordUser;

#[async_trait::async_trait]
impl Authenticator for PasswordUser {
    async fn check(&self, request: &AuthRequest<'_>) -> AuthDecision {
        match request.credentials {
            Some(Credentials::Password { user: "joe", password: "secret" }) => {
                AuthDecision::Allow { user: None, lease: None, path: None, bitrate_max: None }
            }
            Some(_) => AuthDecision::Refuse(AuthError::ApiClosed),
            None => AuthDecision::Refuse(AuthError::NoCredentials),
        }
    }
}

#[tokio::test]
async fn credentials_reach_the_authenticator() {
    let access = RouterOptions { authenticator: Arc::new(PasswordUser), ..RouterOptions::default() };
    for (header, status, challenge) in [
        (None, 401, true),
        (Some("Basic am9lOnNlY3JldA=="), 200, false),
        (Some("Bearer joe:secret"), 200, false),
        (Some("Bearer token"), 401, false),
    ] {
        let headers: Vec<_> = header.iter().map(|value| ("authorization", *value)).collect();
        let reply = ask(FAKE, access.clone(), "127.0.0.1:1", "GET", "/v3/info", &headers).await;
        assert_eq!((reply.status, reply.header("www-authenticate").is_some()), (status, challenge), "{header:?}");
    }
}
