//! Parses one JSON Web Key (RFC 7517, RFC 7518 section 6).
//!
//! Keys are often encoded by hand, so padding, either base64 alphabet, and extra or missing leading zeros are accepted.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, DecodingKey};
use serde_json::Value as Json;

/// A key that verifies signatures.
pub(super) struct VerifyingKey {
    pub(super) key: DecodingKey,
    /// Restricted by the key's type, so that a public key cannot serve as an HMAC secret, and by its `alg` (RFC 8725
    /// section 3.1).
    pub(super) algorithms: Vec<Algorithm>,
}

/// Why a key cannot verify signatures.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum JwkError {
    #[error("`{0}` is missing or is not base64")]
    Encoding(&'static str),
    #[error("`{0}` is too long for the curve")]
    Coordinate(&'static str),
    #[error("the RSA modulus has {0} bits; use 2048 to 8192")]
    ModulusSize(usize),
    #[error("its type or curve is not supported; use RSA, P-256, P-384 or Ed25519")]
    Unsupported,
    #[error("its `alg` is unknown or does not fit its type")]
    Algorithm,
}

/// Whether the key is meant for encryption. Keycloak lists such a key beside the signing keys.
pub(super) fn is_for_encryption(jwk: &Json) -> bool {
    let algorithm = jwk["alg"].as_str().unwrap_or_default();
    jwk["use"] == "enc" || ["RSA-OAEP", "RSA1_5", "ECDH-ES"].iter().any(|prefix| algorithm.starts_with(prefix))
}

impl VerifyingKey {
    pub(super) fn parse(jwk: &Json) -> Result<Self, JwkError> {
        use Algorithm::{ES256, ES384, EdDSA, HS256, HS384, HS512, PS256, PS384, PS512, RS256, RS384, RS512};
        let text = |field: &str| jwk[field].as_str().unwrap_or_default();
        let (key, mut algorithms) = match (text("kty"), text("crv")) {
            ("RSA", _) => (rsa(jwk)?, vec![RS256, RS384, RS512, PS256, PS384, PS512]),
            ("EC", "P-256") => (elliptic_curve(jwk, 32)?, vec![ES256]),
            ("EC", "P-384") => (elliptic_curve(jwk, 48)?, vec![ES384]),
            ("OKP", "Ed25519") => {
                let point: [u8; 32] = bytes(jwk, "x")?.try_into().map_err(|_| JwkError::Encoding("x"))?;
                (DecodingKey::from_ed_der(&point), vec![EdDSA])
            }
            ("oct", _) => {
                let key = DecodingKey::from_secret(&bytes(jwk, "k")?).map_err(|_| JwkError::Encoding("k"))?;
                (key, vec![HS256, HS384, HS512])
            }
            _ => return Err(JwkError::Unsupported),
        };
        if !text("alg").is_empty() {
            // RFC 9864 names the algorithm after its curve.
            let named = if text("alg") == "Ed25519" { Some(EdDSA) } else { text("alg").parse().ok() };
            algorithms.retain(|algorithm| Some(*algorithm) == named);
        }
        if algorithms.is_empty() { Err(JwkError::Algorithm) } else { Ok(Self { key, algorithms }) }
    }
}

fn rsa(jwk: &Json) -> Result<DecodingKey, JwkError> {
    let (modulus, exponent) = (integer(jwk, "n")?, integer(jwk, "e")?);
    let bits = modulus.first().map_or(0, |first| modulus.len() * 8 - first.leading_zeros() as usize);
    if !(256..=1024).contains(&modulus.len()) {
        return Err(JwkError::ModulusSize(bits));
    }
    Ok(DecodingKey::from_rsa_raw_components(&modulus, &exponent))
}

/// Builds the uncompressed point of SEC 1 section 2.3.3.
fn elliptic_curve(jwk: &Json, coordinate_bytes: usize) -> Result<DecodingKey, JwkError> {
    let mut point = vec![4];
    for field in ["x", "y"] {
        let coordinate = integer(jwk, field)?;
        let padding = coordinate_bytes.checked_sub(coordinate.len()).ok_or(JwkError::Coordinate(field))?;
        point.extend(std::iter::repeat_n(0, padding).chain(coordinate));
    }
    Ok(DecodingKey::from_ec_der(&point))
}

/// A big-endian integer without leading zeros. Java's `BigInteger` adds one as a sign byte.
fn integer(jwk: &Json, field: &'static str) -> Result<Vec<u8>, JwkError> {
    Ok(bytes(jwk, field)?.into_iter().skip_while(|byte| *byte == 0).collect())
}

fn bytes(jwk: &Json, field: &'static str) -> Result<Vec<u8>, JwkError> {
    let text = jwk[field].as_str().unwrap_or_default().replace('+', "-").replace('/', "_");
    let text = text.replace(|c: char| c == '=' || c.is_ascii_whitespace(), "");
    URL_SAFE_NO_PAD.decode(text).ok().filter(|bytes| !bytes.is_empty()).ok_or(JwkError::Encoding(field))
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::rand::SystemRandom;
    use aws_lc_rs::rsa::{KeySize, PublicKeyComponents};
    use aws_lc_rs::signature::{self, EcdsaKeyPair, KeyPair as _, RsaKeyPair};
    use base64::engine::general_purpose::STANDARD;
    use serde_json::json;

    use super::*;

    fn verifies(jwk: &Json, algorithm: Algorithm, signature: &[u8]) -> bool {
        let key = VerifyingKey::parse(jwk).unwrap();
        let verified = jsonwebtoken::crypto::verify(&URL_SAFE_NO_PAD.encode(signature), b"signed", &key.key, algorithm);
        key.algorithms.contains(&algorithm) && verified.unwrap()
    }

    /// Padded base64 of the standard alphabet, with a zero byte in front.
    fn sloppy(number: &[u8]) -> String {
        STANDARD.encode([&[0], number].concat())
    }

    #[test]
    fn hand_encoded_rsa_key_verifies() {
        let (pair, mut signature) = (RsaKeyPair::generate(KeySize::Rsa2048).unwrap(), [0; 256]);
        pair.sign(&signature::RSA_PKCS1_SHA256, &SystemRandom::new(), b"signed", &mut signature).unwrap();
        let public = PublicKeyComponents::<Vec<u8>>::from(pair.public_key());
        let mut jwk = json!({"kty": "RSA", "n": sloppy(&public.n), "e": sloppy(&public.e)});
        assert!(verifies(&jwk, Algorithm::RS256, &signature));
        jwk["alg"] = "RS256".into();
        assert_eq!(VerifyingKey::parse(&jwk).unwrap().algorithms, [Algorithm::RS256]);
    }

    #[test]
    fn short_and_long_coordinates_verify() {
        let generate = || EcdsaKeyPair::generate(&signature::ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        let pair = std::iter::repeat_with(generate).find(|pair| pair.public_key().as_ref()[1] == 0).unwrap();
        let (x, y) = pair.public_key().as_ref()[2..].split_at(31);
        let jwk = json!({"kty": "EC", "crv": "P-256", "x": URL_SAFE_NO_PAD.encode(x), "y": sloppy(y)});
        assert!(verifies(&jwk, Algorithm::ES256, pair.sign(&SystemRandom::new(), b"signed").unwrap().as_ref()));
    }

    #[test]
    fn unusable_keys_name_the_cause() {
        for (jwk, expected) in [
            (json!({"kty": "RSA", "n": sloppy(&[255; 128]), "e": "AQAB"}), JwkError::ModulusSize(1024)),
            (json!({"kty": "RSA", "n": "?", "e": "AQAB"}), JwkError::Encoding("n")),
            (json!({"kty": "EC", "crv": "P-521", "x": "AQAB", "y": "AQAB"}), JwkError::Unsupported),
            (json!({"kty": "EC", "crv": "P-256", "x": sloppy(&[1; 33]), "y": "AQAB"}), JwkError::Coordinate("x")),
            (json!({"kty": "oct", "k": ""}), JwkError::Encoding("k")),
            (json!({"kty": "oct", "k": "AQAB", "alg": "RS256"}), JwkError::Algorithm),
            (json!("key"), JwkError::Unsupported),
        ] {
            assert_eq!(VerifyingKey::parse(&jwk).err(), Some(expected));
        }
    }
}
