//! `authJWTHeader`: the token that a proxy for single sign-on adds to its user's requests.
//!
//! The proxy adds it whichever page has caused the request, so it is as ambient as a cookie. The port that receives a
//! request decides once whether it counts, and moves it to `Authorization`. No route reads the proxy's header.

use axum::http::header::{AUTHORIZATION, ORIGIN};
use axum::http::{HeaderMap, HeaderValue, Request};
use weft_config::auth::AuthConfig;
use weft_proto::credentials::query_token;
use weft_proto::query::parameter;

use super::web::{SEC_FETCH_SITE, is_foreign_page, is_named};

/// Makes the proxy's token the credentials of a request, and returns whether it did. The token is dropped if the client
/// has credentials of its own, or is a page of another origin that `allow_origins` does not name.
pub fn adopt<B>(config: &AuthConfig, allow_origins: &[String], request: &mut Request<B>) -> bool {
    let Some(name) = &config.token_header else { return false };
    let Some(value) = request.headers().get(name).and_then(|value| value.to_str().ok()) else { return false };
    let token = match value.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token,
        None if !value.is_empty() => value,
        // The header may be `Authorization` itself, with the password of an internal user.
        _ => return false,
    };
    let Ok(bearer) = HeaderValue::try_from(format!("Bearer {token}")) else { return false };
    request.headers_mut().remove(name);

    // A share link must also work for staff whose roles lack its path. `user` alone is a filter of the API.
    let query = request.uri().query().unwrap_or_default();
    let has_own_credentials = request.headers().contains_key(AUTHORIZATION)
        || query_token(query).is_some()
        || parameter(query, "pass").is_some();
    if has_own_credentials || is_other_origin(allow_origins, request.headers()) {
        return false;
    }
    request.headers_mut().insert(AUTHORIZATION, bearer);
    true
}

fn is_other_origin(allow_origins: &[String], headers: &HeaderMap) -> bool {
    match (headers.get(ORIGIN), headers.get(SEC_FETCH_SITE)) {
        // `Host` has no scheme, so only the browser can tell a page at `http://` from ours at `https://`.
        (Some(origin), Some(site)) => site != "same-origin" && !is_named(allow_origins, origin),
        _ => is_foreign_page(allow_origins, headers),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The `Authorization` of a request to `cams.example` after the proxy's token in `name` has been handled.
    fn authorization(name: &str, uri: &str, headers: &[(&str, &str)]) -> Option<String> {
        let config = format!("authMethod: jwt\nauthJWTJWKS: http://localhost/\nauthJWTHeader: {name}");
        let mut request = Request::get(uri).header("host", "cams.example");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let mut request = request.body(()).unwrap();
        adopt(&AuthConfig::from_yaml(&config), &["*".into(), "https://portal.example".into()], &mut request);
        request.headers().get(AUTHORIZATION).map(|value| value.to_str().unwrap().to_owned())
    }

    #[test]
    fn only_own_and_listed_pages_get_the_token() {
        let pages: [(&[_], _); 12] = [
            (&[], true),
            (&[("sec-fetch-site", "same-origin")], true),
            (&[("origin", "https://cams.example")], true),
            (&[("origin", "https://public.example"), ("sec-fetch-site", "same-origin")], true),
            (&[("origin", "https://portal.example"), ("sec-fetch-site", "cross-site")], true),
            (&[("sec-fetch-site", "cross-site"), ("sec-fetch-mode", "navigate")], true),
            (&[("origin", "https://other.example")], false),
            (&[("origin", "https://cams.example:8443")], false),
            (&[("origin", "null")], false),
            (&[("origin", "http://cams.example"), ("sec-fetch-site", "cross-site")], false),
            (
                &[
                    ("origin", "https://other.example"),
                    ("sec-fetch-site", "cross-site"),
                    ("sec-fetch-mode", "navigate"),
                ],
                false,
            ),
            (&[("sec-fetch-site", "same-site"), ("sec-fetch-mode", "no-cors")], false),
        ];
        for proxy in [("x-token", "a.b.c"), ("x-token", "bearer a.b.c"), ("authorization", "Bearer a.b.c")] {
            for (page, is_adopted) in pages {
                let found = authorization(proxy.0, "/", &[page, &[proxy]].concat());
                assert_eq!(found.as_deref(), is_adopted.then_some("Bearer a.b.c"), "{proxy:?} {page:?}");
            }
        }
    }

    #[test]
    fn own_credentials_come_first() {
        let proxy = ("x-token", "a.b.c");
        let basic = ("authorization", "Basic YTpi");
        assert_eq!(authorization("x-token", "/", &[proxy, basic]).as_deref(), Some(basic.1));
        assert_eq!(authorization("authorization", "/", &[basic]).as_deref(), Some(basic.1));
        for uri in ["/?token=link", "/?jwt=d.e.f", "/?user=ann&pass=secret"] {
            assert_eq!(authorization("x-token", uri, &[proxy]), None, "{uri}");
        }
        assert_eq!(authorization("x-token", "/?user=ann", &[proxy]).as_deref(), Some("Bearer a.b.c"));
        assert_eq!(authorization("x-token", "/", &[("x-token", "")]), None);
    }
}
