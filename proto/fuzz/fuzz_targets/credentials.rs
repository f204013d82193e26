//! Credentials in every form that clients send before they are authenticated.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weft_proto::credentials::ClientCredentials;
use weft_proto::rtmp::AdobeLogin;
use weft_proto::rtsp::Method;
use weft_proto::rtsp::auth::Credentials;

fuzz_target!(|text: &str| {
    for credentials in [ClientCredentials::from_header(text), ClientCredentials::from_query(text)] {
        assert_ne!(credentials, Some(ClientCredentials::Token(String::new())));
    }
    if let Some(Credentials::Digest(digest)) = Credentials::parse(text) {
        digest.verify(&Method::Describe, &digest.user, "password", "realm", "nonce");
    }
    let (app, login) = AdobeLogin::split(text);
    assert!(text.starts_with(app));
    if let Some(AdobeLogin::Response(response)) = login {
        response.verify("password");
    }
});
