//! Tests of access control: cross-origin pages, proxies and foreign host names.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::http::{Request, Version};
use tower::ServiceExt;
use uuid::Uuid;
use weft_serve::auth::{AuthDecision, AuthError, AuthRequest, Credentials};

use super::tests::{FAKE, TestResponse, ask};
use super::*;

const HERE: &str = "127.0.0.1:1";

/// Accepts one user, by password or by token.
struct PasswordOrTokenUser;

#[async_trait::async_trait]
impl Authenticator for PasswordOrTokenUser {
    async fn check(&self, request: &AuthRequest<'_>) -> AuthDecision {
        match request.credentials {
            Some(Credentials::Password { user: "joe", .. } | Credentials::Token("joe")) => {
                AuthDecision::Allow { user: Some("joe".into()), lease: None, path: None, bitrate_max: None }
            }
            _ => AuthDecision::Refuse(AuthError::NoCredentials),
        }
    }
}

fn named() -> RouterOptions {
    RouterOptions { allow_origins: vec!["https://a.example".into()], ..RouterOptions::default() }
}

#[tokio::test]
async fn cross_origin_requests_are_refused() {
    let kick = format!("/v3/rtmpconns/kick/{}", Uuid::from_u128(3));
    let foreign = ("origin", "https://a.example");
    let password = ("authorization", "Basic am9lOnNlY3JldA==");
    let token = ("authorization", "Bearer joe");
    let joe = || RouterOptions { authenticator: Arc::new(PasswordOrTokenUser), ..RouterOptions::default() };
    for (access, headers, status, readable) in [
        (RouterOptions::default(), &[foreign, ("host", "127.0.0.1:9997")][..], 403, false),
        (RouterOptions::default(), &[("origin", "http://127.0.0.1:9997"), ("host", "127.0.0.1:9997")], 200, false),
        (RouterOptions::default(), &[("origin", "http://127.0.0.1:3000"), ("host", "127.0.0.1:9997")], 403, false),
        (RouterOptions::default(), &[("origin", "null")], 403, false),
        (RouterOptions::default(), &[("sec-fetch-site", "cross-site"), ("sec-fetch-mode", "no-cors")], 403, false),
        (RouterOptions::default(), &[("sec-fetch-site", "none"), ("sec-fetch-mode", "navigate")], 200, false),
        // Invalid credentials do not authenticate the caller.
        (RouterOptions::default(), &[foreign, password], 403, false),
        (RouterOptions::default(), &[foreign, token], 403, false),
        (named(), &[foreign], 200, true),
        (named(), &[("origin", "https://b.example")], 403, false),
        // Browsers send saved passwords for any page, but never tokens.
        (joe(), &[foreign, password], 403, false),
        (joe(), &[password], 200, false),
        (joe(), &[foreign, token], 200, true),
    ] {
        for (method, uri) in [("GET", "/v3/info"), ("POST", &kick)] {
            let reply = ask(FAKE, access.clone(), HERE, method, uri, headers).await;
            assert_eq!(reply.status, status, "{method} {headers:?}: {}", reply.body);
            let allowed = reply.header("access-control-allow-origin");
            assert_eq!(allowed, readable.then_some("https://a.example"), "{method} {headers:?}");
        }
    }
}

#[tokio::test]
async fn token_needs_allowed_origin_and_no_cookie() {
    let kick = format!("/v3/rtmpconns/kick/{}", Uuid::from_u128(3));
    let foreign = ("origin", "https://a.example");
    let token = ("authorization", "Bearer joe");
    let cookie = ("cookie", "session=1");
    for (allowed, headers, status, is_readable) in [
        ("*", &[foreign, token][..], 200, true),
        // A proxy may have made the token from the cookie.
        ("*", &[foreign, token, cookie], 403, false),
        ("*", &[("sec-fetch-site", "same-site"), ("sec-fetch-mode", "no-cors"), token, cookie], 403, false),
        ("*", &[("sec-fetch-site", "same-origin"), token, cookie], 200, false),
        ("https://a.example", &[foreign, token, cookie], 200, true),
        ("https://b.example", &[foreign, token], 403, false),
        ("https://b.example", &[token, cookie], 200, false),
    ] {
        let access = RouterOptions {
            authenticator: Arc::new(PasswordOrTokenUser),
            allow_origins: vec![allowed.into()],
            ..RouterOptions::default()
        };
        for (method, uri) in [("GET", "/v3/info"), ("POST", &kick)] {
            let reply = ask(FAKE, access.clone(), HERE, method, uri, headers).await;
            let outcome = (reply.status, reply.header("access-control-allow-origin").is_some());
            assert_eq!(outcome, (status, is_readable), "{allowed} {method} {headers:?}");
        }
    }
}

#[tokio::test]
async fn only_listed_origins_may_send_cookies() {
    let origin = ("origin", "https://a.example");
    let request = [origin, ("authorization", "Bearer joe")];
    let preflight =
        [origin, ("access-control-request-method", "GET"), ("access-control-request-headers", "authorization")];
    for (options, expected) in [(RouterOptions::default(), None), (named(), Some("true"))] {
        let access = RouterOptions { authenticator: Arc::new(PasswordOrTokenUser), ..options };
        for (method, headers) in [("GET", &request[..]), ("OPTIONS", &preflight[..])] {
            let reply = ask(FAKE, access.clone(), HERE, method, "/v3/info", headers).await;
            assert_eq!(reply.header("access-control-allow-origin"), Some("https://a.example"), "{method}");
            assert_eq!(reply.header("access-control-allow-credentials"), expected, "{method}");
        }
    }
}

#[tokio::test]
async fn preflight_reports_allowed_origins() {
    let send_preflight = |access, origin, names| async move {
        let preflight =
            [("access-control-request-method", "PATCH"), ("origin", origin), ("access-control-request-headers", names)];
        ask(FAKE, access, "192.0.2.1:1", "OPTIONS", "/v3/info", &preflight).await
    };
    let reply = send_preflight(named(), "https://a.example", "").await;
    assert_eq!((reply.status, reply.body.as_str()), (204, ""));
    assert_eq!(reply.header("access-control-allow-origin"), Some("https://a.example"));
    assert_eq!(reply.header("access-control-allow-methods"), Some("OPTIONS, GET, POST, PATCH, DELETE"));
    assert_eq!(
        reply.header("access-control-allow-headers"),
        Some("Authorization, Content-Type, If-Match, Idempotency-Key")
    );
    let allowed = |reply: TestResponse| reply.header("access-control-allow-origin").map(str::to_owned);
    assert_eq!(allowed(send_preflight(named(), "https://b.example", "authorization").await), None);
    assert_eq!(allowed(send_preflight(RouterOptions::default(), "https://b.example", "content-type").await), None);
    let by_token = send_preflight(RouterOptions::default(), "https://b.example", "content-type, authorization").await;
    assert_eq!(allowed(by_token), Some("https://b.example".into()));
}

#[tokio::test]
async fn same_origin_waives_only_the_origin_check() {
    let kick = format!("/v3/rtmpconns/kick/{}", Uuid::from_u128(3));
    for (site, host, status) in [
        ("same-origin", "127.0.0.1:9997", 200),
        ("same-site", "127.0.0.1:9997", 403),
        ("same-origin", "evil.example", 403),
    ] {
        let headers = [("origin", "http://localhost:5173"), ("sec-fetch-site", site), ("host", host)];
        let reply = ask(FAKE, RouterOptions::default(), HERE, "POST", &kick, &headers).await;
        assert_eq!(reply.status, status, "{site} {host}: {}", reply.body);
    }
}

#[tokio::test]
async fn dns_rebinding_is_refused() {
    let access = RouterOptions { hosts: vec!["Box".into()], ..named() };
    for (host, status) in [
        ("127.0.0.1:9997", 200),
        ("[::1]:9997", 200),
        ("192.0.2.7", 200),
        ("localhost:9997", 200),
        ("box:9997", 200),
        ("a.example", 200),
        ("evil.example:9997", 403),
        ("localhost.evil.example", 403),
        ("", 403),
    ] {
        let headers = [("host", host), ("origin", &format!("http://{host}"))];
        let reply = ask(FAKE, access.clone(), HERE, "GET", "/v3/info", &headers).await;
        assert_eq!(reply.status, status, "{host}: {}", reply.body);
        let health = ask(FAKE, access.clone(), HERE, "GET", "/health", &headers).await;
        assert_eq!(health.status, 200, "probes may use any host name");
    }
    let joe = RouterOptions { authenticator: Arc::new(PasswordOrTokenUser), ..RouterOptions::default() };
    let headers = [("host", "api.example"), ("authorization", "Basic am9lOnNlY3JldA==")];
    assert_eq!(ask(FAKE, joe, HERE, "GET", "/v3/info", &headers).await.status, 200, "users may use any host name");
}

#[tokio::test]
async fn proxied_requests_are_not_local() {
    let trusting =
        RouterOptions { trusted_proxies: vec![IpRange::parse("127.0.0.1").unwrap()], ..RouterOptions::default() };
    for access in [RouterOptions::default(), trusting] {
        for header in [
            ("x-forwarded-for", "192.0.2.9"),
            ("x-forwarded-for", "127.0.0.1"),
            ("x-real-ip", "192.0.2.9"),
            ("forwarded", "for=192.0.2.9"),
            ("via", "1.1 proxy"),
        ] {
            let reply = ask(FAKE, access.clone(), HERE, "GET", "/v3/info", &[header]).await;
            assert_eq!(reply.status, 401, "{header:?}");
        }
    }
    // By default, nginx uses HTTP/1.0 and adds no forwarding header.
    let mut request = Request::builder().version(Version::HTTP_10).uri("/v3/info").body(Body::empty()).unwrap();
    request.extensions_mut().insert(ConnectInfo(HERE.parse::<SocketAddr>().unwrap()));
    let response = router(Arc::new(FAKE), RouterOptions::default()).oneshot(request).await.unwrap();
    assert_eq!(response.status().as_u16(), 401);
}
