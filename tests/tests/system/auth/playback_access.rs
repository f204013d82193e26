//! Playback over HTTPS admits only clients with the `playback` permission, under every authentication method.

use std::process::Command;

use serde_json::json;
use weft_tests::{tools, wait};

use super::setup::{Method, PATH, Protected};
use crate::recording::playback_address;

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
