//! Creates and checks join tokens. Their format is defined in `weft_proto::wire`.

use subtle::ConstantTimeEq as _;
use weft_proto::wire::token::{Token, TokenSecret};

use super::{CaCertificate, ca};

/// Generates a join token. The cluster stores only the hash of its secret, never the token itself.
pub(crate) fn draw_token(authority: &CaCertificate, addresses: Vec<String>) -> Token {
    Token {
        secret: TokenSecret(rand::random()),
        authority: authority.hash(),
        addresses,
        is_edge: false,
        is_pool: false,
    }
}

/// Whether a certificate matches the CA hash in a token.
pub fn is_pinned(certificate: &[u8], authority: &[u8; 32]) -> bool {
    ca::hash(certificate).ct_eq(authority).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::{Authority, AuthoritySeed};

    #[test]
    fn tokens_are_unique_and_pin_authority() {
        let make = || Authority::from_seed(&AuthoritySeed::draw()).unwrap();
        let (ours, other) = (make(), make());
        let draw = || draw_token(ours.certificate(), vec!["a:1".to_owned()]);
        let token: Token = draw().to_string().parse().unwrap();
        assert!(is_pinned(ours.certificate().der(), &token.authority));
        assert!(!is_pinned(other.certificate().der(), &token.authority));
        assert_ne!(token.secret.hash(), draw().secret.hash());
    }
}
