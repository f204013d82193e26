//! `authJWTHeader` on each port, and for pages of other origins.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::auth_server::unix_seconds;
use weft_tests::deadline::Deadline;
use weft_tests::{http, ports, wait};

use super::audit::summaries;
use super::roles::{publish, role_keys, staff_token};
use super::setup::{Method, PATH, Protected, assert_answer, get_from, hls_address};

const HEADER: &str = "Cf-Access-Jwt-Assertion";

#[test]
fn header_logs_in_only_own_and_listed_pages() {
    let _limit = Deadline::seconds(90);
    let playback = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    let origins =
        ["api", "hls", "webrtc", "playback"].map(|port| format!("{port}AllowOrigins: ['*', 'https://portal']\n"));
    let keys = format!("authJWTHeader: {HEADER}\nplayback: yes\nplaybackAddress: {playback}\n{}", origins.concat());
    let node = Protected::start(Method::Jwt, &(keys + &role_keys()));
    let (server, _camera) = (&node.server, publish(&node, PATH));
    let may_play_back = json!({"mediamtx_permissions": [{"action": "playback"}]});
    let token = format!("{HEADER}: {}\r\n", staff_token(&node.auth, &["guards", "admins"], &may_play_back));
    let targets = [
        (server.api_address(), "/v3/info".to_owned()),
        (server.api_address(), "/v3/viewer/paths".to_owned()),
        (server.api_address(), format!("/console/media/{PATH}/index.m3u8?cookieCheck=1")),
        (server.hls_address(), format!("/{PATH}/")),
        (server.webrtc_address(), format!("/{PATH}/")),
        (playback, "/events/search".to_owned()),
    ];
    for (page, status) in [
        ("", 200),
        ("Sec-Fetch-Site: same-origin\r\n", 200),
        ("Origin: https://portal\r\nSec-Fetch-Site: cross-site\r\n", 200),
        ("Origin: https://other\r\n", 401),
        ("Sec-Fetch-Site: same-site\r\nSec-Fetch-Mode: no-cors\r\n", 401),
    ] {
        for (address, target) in &targets {
            let response = http::fetch(*address, "GET", target, &format!("{token}{page}"), 20).unwrap();
            assert_eq!(response.status, status, "{target} {page} {}", response.text());
            assert!(status != 200 || response.head.contains("vary: Origin"), "{target} {}", response.head);
        }
    }

    let add = |name: &str, page: &str| {
        let (route, headers) = (format!("/v3/config/paths/add/{name}"), format!("{token}{page}"));
        http::send_with("POST", server.api_address(), &route, &headers, "{}", Duration::from_secs(20)).unwrap().status
    };
    assert_eq!([add("own", ""), add("forged", "Origin: https://other\r\n")], [200, 401]);
    let trail = summaries(&server.api("/cluster/audit").json(), &["user", "object", "result"]);
    assert!(trail.iter().any(|entry| entry == "4711 own ok"), "{trail:?}");
}

#[test]
fn renewed_header_extends_an_hls_session() {
    let _limit = Deadline::seconds(90);
    let node = Protected::start(Method::Jwt, &format!("authJWTHeader: {HEADER}\n{}", role_keys()));
    let (_camera, hls) = (publish(&node, PATH), node.server.hls_address());
    let first = format!("jwt={}", staff_token(&node.auth, &["guards"], &json!({"exp": unix_seconds() + 8})));
    let [renewed, forgotten] = [(); 2].map(|()| hls_address(hls, &first));
    let fresh = format!("{HEADER}: {}\r\n", staff_token(&node.auth, &["guards"], &Value::Null));
    assert_answer(get_from(1, hls, &renewed, &fresh), 200, "#EXTM3U");
    wait::until("the first token to expire", 20, || (get_from(1, hls, &forgotten, "").0 == 401).then_some(()));
    assert_answer(get_from(1, hls, &renewed, &fresh), 200, "#EXTM3U");
}
