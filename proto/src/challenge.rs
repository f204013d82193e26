//! A client's response to a password challenge, as text that another node can check, or as an HTTP header.

mod http;

pub use self::http::HttpChallenge;
use crate::rtmp::{AdobeLogin, AdobeResponse};
use crate::rtsp::Method;
use crate::rtsp::auth::Credentials;

/// RTSP's Digest, or Adobe's login. The server that sent the challenge checks that the response belongs to it.
#[derive(Clone)]
pub struct ChallengeProof(pub String);

/// Stands in place of a method, which cannot contain a colon.
const ADOBE: &str = "adobe:";

impl ChallengeProof {
    /// Takes the `Authorization` of a request.
    pub fn digest(method: &Method, credentials: &Credentials) -> Self {
        Self(format!("{} {}", method.name(), credentials.to_header()))
    }

    /// Takes the last step of Adobe's login.
    pub fn adobe(response: &AdobeResponse) -> Self {
        Self(format!("{ADOBE} {}", response.to_query()))
    }

    /// Whether the response was computed from this password.
    pub fn fits(&self, password: &str) -> bool {
        match self.0.split_once(' ') {
            Some((ADOBE, query)) => {
                matches!(AdobeLogin::split(query).1, Some(AdobeLogin::Response(response)) if response.verify(password))
            }
            Some((method, header)) => {
                let Some(Credentials::Digest(digest)) = Credentials::parse(header) else { return false };
                digest.verify(&Method::from_name(method), &digest.user, password, &digest.realm, &digest.nonce)
            }
            None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 2617, section 3.5.
    #[test]
    fn digest_fits_only_its_password_and_method() {
        let header = r#"Digest username="Mufasa", realm="testrealm@host.com", nonce="dcd98b7102dd2f0e8b11d0f600bfb0c093", uri="/dir/index.html", qop=auth, nc=00000001, cnonce="0a4f113b", response="6629fae49393a05397450978507c4ef1""#;
        let proof = |method| ChallengeProof::digest(&Method::from_name(method), &Credentials::parse(header).unwrap());
        assert!(proof("GET").fits("Circle Of Life"));
        assert!(!proof("GET").fits("other") && !proof("DESCRIBE").fits("Circle Of Life"));
        assert!(!ChallengeProof("GET Basic YTpi".into()).fits("b"));
    }
}
