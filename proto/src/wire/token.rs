//! Join tokens: `weft1.` followed by unpadded base64url (RFC 4648 section 5). The encoded data is a secret, the SHA-256
//! of the authority's certificate, and newline-separated addresses of nodes to contact. The token of an edge
//! begins with `weftedge1.`, and that of pool nodes with `weftpool1.`. This only informs the joining node:
//! the cluster knows the role by the secret.

use core::fmt;
use core::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest as _, Sha256};

use super::entry::TokenHash;
use crate::limits::{TOKEN_ADDRESS_BYTES_MAX, TOKEN_ADDRESSES_MAX};

/// The secret part of a join token.
#[derive(Clone)]
pub struct TokenSecret(pub [u8; 32]);

impl TokenSecret {
    /// Returns the hash that the cluster stores instead of the secret.
    pub fn hash(&self) -> TokenHash {
        TokenHash(Sha256::digest(self.0).into())
    }
}

impl fmt::Debug for TokenSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenSecret(<redacted>)")
    }
}

/// A join token.
#[derive(Clone, Debug)]
pub struct Token {
    /// Proves that an authorised user invited the node.
    pub secret: TokenSecret,
    /// The SHA-256 of the authority's certificate, with which the node authenticates the cluster.
    pub authority: [u8; 32],
    /// `host:port` of the nodes that can admit it.
    pub addresses: Vec<String>,
    /// Whether the node joins as an edge.
    pub is_edge: bool,
    /// Whether the node joins as a pool node.
    pub is_pool: bool,
}

/// The text is not a valid join token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is not a join token: it must be copied as a whole, from `weft1.` to its end")]
pub struct BadToken;

impl FromStr for Token {
    type Err = BadToken;

    fn from_str(text: &str) -> Result<Self, BadToken> {
        let is_edge = text.trim().starts_with(EDGE_PREFIX);
        let is_pool = text.trim().starts_with(POOL_PREFIX);
        let text = text.trim().strip_prefix(prefix(is_edge, is_pool)).ok_or(BadToken)?;
        if text.len() > TEXT_BYTES_MAX {
            return Err(BadToken);
        }
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| BadToken)?;
        let (secret, rest) = bytes.split_first_chunk::<32>().ok_or(BadToken)?;
        let (authority, addresses) = rest.split_first_chunk::<32>().ok_or(BadToken)?;
        let addresses = core::str::from_utf8(addresses).map_err(|_| BadToken)?;
        let addresses: Vec<String> = addresses.split('\n').map(str::to_owned).collect();
        let are_fine = addresses.len() <= TOKEN_ADDRESSES_MAX && addresses.iter().all(|address| is_address(address));
        if !are_fine {
            return Err(BadToken);
        }
        Ok(Self { secret: TokenSecret(*secret), authority: *authority, addresses, is_edge, is_pool })
    }
}

/// Formats the token, including its secret.
impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let addresses = self.addresses.iter().filter(|address| is_address(address)).take(TOKEN_ADDRESSES_MAX);
        let addresses: Vec<&str> = addresses.map(String::as_str).collect();
        let bytes = [&self.secret.0[..], &self.authority, addresses.join("\n").as_bytes()].concat();
        write!(f, "{}{}", prefix(self.is_edge, self.is_pool), URL_SAFE_NO_PAD.encode(bytes))
    }
}

/// Whether the text looks like `host:port`. Full validation is left to the resolver.
fn is_address(text: &str) -> bool {
    let is_short = (1..=TOKEN_ADDRESS_BYTES_MAX).contains(&text.len());
    is_short && text.contains(':') && text.bytes().all(|byte| byte.is_ascii_graphic())
}

const fn prefix(is_edge: bool, is_pool: bool) -> &'static str {
    match (is_edge, is_pool) {
        (true, _) => EDGE_PREFIX,
        (false, true) => POOL_PREFIX,
        (false, false) => PREFIX,
    }
}

const PREFIX: &str = "weft1.";
const EDGE_PREFIX: &str = "weftedge1.";
const POOL_PREFIX: &str = "weftpool1.";

/// The maximum token length. Base64 uses four characters for every three bytes.
const TEXT_BYTES_MAX: usize = (64 + TOKEN_ADDRESSES_MAX * (TOKEN_ADDRESS_BYTES_MAX + 1)) * 4 / 3 + 4;

#[cfg(test)]
mod tests {
    use super::*;

    fn token() -> Token {
        let addresses = vec!["a.example:8700".to_owned(), "[::1]:8700".to_owned()];
        Token { secret: TokenSecret([7; 32]), authority: [9; 32], addresses, is_edge: false, is_pool: false }
    }

    #[test]
    fn token_round_trips() {
        let text = token().to_string();
        assert!(text.starts_with("weft1.BwcH"), "{text}");
        let read: Token = format!(" {text}\n").parse().unwrap();
        assert_eq!((read.secret.0, read.authority, read.addresses), ([7; 32], [9; 32], token().addresses));
    }

    #[test]
    fn malformed_tokens_are_rejected() {
        let text = token().to_string();
        let no_address = Token { addresses: vec![], ..token() }.to_string();
        let many = URL_SAFE_NO_PAD.encode([&[0; 64][..], "a:1\n".repeat(1000).as_bytes()].concat());
        let not_text = URL_SAFE_NO_PAD.encode([0xff; 80]);
        for bad in ["", "weft1.", "weft2.AAAA", &text[..40], &text[..60], &no_address, &many, &not_text, &text[5..]] {
            assert_eq!(bad.parse::<Token>().unwrap_err(), BadToken, "{bad}");
        }
        for bad in [format!("weft1.{many}"), format!("weft1.{not_text}"), format!("{text}=")] {
            assert_eq!(bad.parse::<Token>().unwrap_err(), BadToken, "{bad}");
        }
    }

    #[test]
    fn debug_hides_secret() {
        assert!(!format!("{:?}", token()).contains("7, 7"));
    }

    #[test]
    fn pool_token_round_trips() {
        let text = Token { is_pool: true, ..token() }.to_string();
        assert!(text.starts_with("weftpool1."));
        let read: Token = text.parse().unwrap();
        assert!(read.is_pool && !read.is_edge);
    }

    #[test]
    fn edge_token_round_trips() {
        let text = Token { is_edge: true, ..token() }.to_string();
        assert!(text.starts_with("weftedge1."));
        assert!(text.parse::<Token>().unwrap().is_edge);
        assert!(!token().to_string().parse::<Token>().unwrap().is_edge);
    }
}
