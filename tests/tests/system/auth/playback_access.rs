//! Playback over HTTPS admits only clients with the `playback` permission, under every authentication method.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use serde_json::json;
use weft_proto::recording::RecordingFormat;
use weft_tests::auth_server::AuthBehaviour;
use weft_tests::{http, tools, wait};

use super::setup::{Method, PATH, Protected, user};
use crate::recording::footage::{Footage, RECORD_PATH, date};
use crate::recording::playlists::targets;
use crate::recording::{decode, playback_address};

#[test]
fn playback_requires_permission() {
    for method in [Method::Internal, Method::Http, Method::Jwt] {
        let (address, keys) = playback_address();
        let node = Protected::start(
            method,
            &format!("{keys}playbackEncryption: yes\npathDefaults: {{record: yes, recordPartDuration: 100ms}}"),
        );
        let _publisher = node.publish();
        let ask = |url: &str, arguments: &[&str]| {
            let mut curl = Command::new("curl");
            curl.args(["-sS", "--noproxy", "*", "-w", "\n%{http_code} %{content_type}", url]).args(arguments);
            let output = tools::run(curl.arg("--cacert").arg(node.server.folder().join("server.crt")));
            let (body, status) = output.rsplit_once('\n').unwrap();
            (status.to_owned(), body.to_owned())
        };
        let login = |user: &str, secret: &str| match method {
            Method::Jwt => ["-H".to_owned(), format!("Authorization: Bearer {secret}")],
            _ => ["-u".to_owned(), format!("{user}:{secret}")],
        };
        let ask_as =
            |url: &str, user: &str, secret: &str| ask(url, &login(user, secret).each_ref().map(String::as_str));

        let (list, secret) = (format!("https://{address}/list?path={PATH}"), node.secret("playback"));
        let spans = wait::until("a recording", 30, || {
            let (status, body) = ask_as(&list, "playback", &secret);
            assert!(!status.starts_with("401"), "{method:?}: {body}");
            status.starts_with("200").then(|| serde_json::from_str::<serde_json::Value>(&body).unwrap())
        });
        let get = spans[0]["url"].as_str().unwrap();
        assert!(get.starts_with(&format!("https://{address}/get?")), "{get}");
        assert_eq!(ask_as(get, "playback", &secret).0, "200 video/mp4", "{method:?}");
        assert_eq!(ask(&format!("{get}&{}", node.query("playback", &secret)), &[]).0, "200 video/mp4", "{method:?}");
        for url in [&list, get] {
            let refused = [ask(url, &[]), ask_as(url, "playback", "wrong"), ask_as(url, "read", &node.secret("read"))];
            assert!(refused.iter().all(|(status, _)| status == "401 application/json"), "{method:?}: {refused:?}");
        }
        if method == Method::Http {
            let asked = node.auth.requests().into_iter().find(|request| request["action"] == "playback").unwrap();
            assert_eq!([&asked["path"], &asked["protocol"]], [&json!(PATH), &json!("")]);
        }
    }
}

fn status(address: SocketAddr, target: &str) -> u16 {
    http::fetch(address, "GET", target, "", 20).unwrap().status
}

/// Starts a node with a recording. Returns it with its playback address, and the target of a playlist with credentials.
fn with_recording(method: Method, footage: &Footage, more: &str) -> (Protected, SocketAddr, String) {
    let (address, keys) = playback_address();
    let node = Protected::start(method, &format!("{keys}{more}pathDefaults: {{recordPath: '{RECORD_PATH}'}}"));
    footage.record_as(node.server.folder(), PATH, RecordingFormat::Fmp4);
    let login = node.query("playback", &node.secret("playback"));
    (node, address, format!("/get?path={PATH}&start={}&duration=3&format=hls&{login}", date(0)))
}

#[test]
fn playlist_token_replaces_credentials() {
    let footage = Footage::new(6);
    for method in [Method::Internal, Method::Http, Method::Jwt] {
        let (node, address, entry) = with_recording(method, &footage, "");
        assert_eq!(status(address, &entry[..entry.find("=hls").unwrap() + 4]), 401, "{method:?}");
        let media = targets(&http::get(address, &entry).unwrap().body).remove(0);
        let asked = node.auth.requests().len();
        assert!(!media.contains(&node.secret("playback")), "{media}");
        assert_eq!(decode(Path::new(&format!("http://{address}{media}"))), 75, "{method:?}");
        assert_eq!(node.auth.requests().len(), asked);

        let chunk = targets(&http::get(address, &media).unwrap().body).remove(0);
        let token = media.split_once("session=").unwrap().1;
        for other in [
            media.replace("&to=", "&to=1"),
            media.replace("path=live", "path=other"),
            media.replace(token, ""),
            chunk.replace("chunk=1767225600", "chunk=1767225603"),
            format!("/get?path={PATH}&start={}&duration=3&session={token}", date(0)),
        ] {
            assert_eq!(status(address, &other), 401, "{method:?}: {other}");
        }
        assert_eq!(status(node.server.hls_address(), &format!("/{PATH}/index.m3u8?session={token}")), 401);
        if method == Method::Internal {
            let keys =
                format!("playback: yes\nplaybackAddress: {address}\nauthInternalUsers: {}", json!([user("api")]));
            node.server.rewrite(&node.server.ports().configuration(&keys));
            wait::until("the token of a removed user to fail", 30, || (status(address, &media) == 401).then_some(()));
            assert_eq!(status(address, &chunk), 401);
        }
    }
}

#[test]
fn endpoint_revokes_a_playlist() {
    let (node, address, entry) = with_recording(Method::Http, &Footage::new(3), "authHTTPRecheckInterval: 1s\n");
    let media = targets(&http::get(address, &entry).unwrap().body).remove(0);
    let chunk = targets(&http::get(address, &media).unwrap().body).remove(0);
    assert_eq!(status(address, &chunk), 200);
    node.auth.behave(AuthBehaviour::Status(403));
    wait::until("the session to be refused", 20, || (status(address, &media) == 401).then_some(()));
    assert_eq!(status(address, &chunk), 401);
}
