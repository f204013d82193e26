//! `authMethod: jwt`: a signed token (RFC 7519) lists the client's permissions, or has claims that give it roles.

use std::net::IpAddr;
use std::sync::{Arc, Once};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Header, Validation};
use parking_lot::Mutex;
use serde_json::Value as Json;
use tracing::warn;
use weft_config::auth::{Access, IssuerConfig, Permission, RoleConfig};

use super::jwks::{Jwks, JwksCache};
use super::policy::AuthPolicy;
use super::{AuthError, Grant, claims};
use crate::io::worker::admission::Admission;
use crate::uplink::Uplink;

/// An issuer and its keys.
pub(super) struct JwtIssuer {
    pub(super) config: IssuerConfig,
    pub(super) keys: Arc<JwksCache>,
    ignored_path_warning: Once,
    /// The last mistake in a token's permissions that was logged.
    logged_mistake: Mutex<String>,
}

/// The contents of a valid token.
pub(super) struct ValidJwt<'a> {
    issuer: &'a JwtIssuer,
    pub(super) user: Arc<str>,
    /// The permissions in the token itself, without those of its roles.
    pub(super) permissions: Vec<Json>,
    pub(super) roles: Vec<&'a RoleConfig>,
    expires: Option<u64>,
}

/// Verifies that the token allows the access, and returns its user and grant.
pub(super) async fn verify(
    policy: &AuthPolicy,
    token: &str,
    access: &Access<'_>,
    admission: &Arc<Admission>,
) -> Result<(Arc<str>, Grant), AuthError> {
    let ValidJwt { issuer, user, permissions, roles, expires } =
        validate(policy, token, access.address, admission).await?;
    let mode = issuer.config.incomplete_entries;
    let matching: Vec<_> =
        permissions.iter().flat_map(Permission::parse).filter(|permission| permission.allows(access)).collect();
    if let Some(warning) = matching.iter().find_map(|permission| permission.ignored_path(mode)) {
        issuer.ignored_path_warning.call_once(|| warn!("a token's {warning}"));
    }
    let mut role_ids = Vec::new();
    if !matching.iter().any(|permission| permission.is_effective(mode)) {
        // The session then lasts only while the configuration gives one of these roles the permission.
        role_ids.extend(roles.iter().filter(|role| role.allows(access)).map(|role| role.id));
        if role_ids.is_empty() {
            return Err(issuer.refusal(&permissions));
        }
    }
    let expires = expires.filter(|_| issuer.config.expiry_ends_sessions);
    Ok((user, Grant::Jwt { issuer: issuer.config.revision, expires, roles: role_ids }))
}

/// Checks a token's signature and times.
pub(super) async fn validate<'a>(
    policy: &'a AuthPolicy,
    token: &str,
    address: IpAddr,
    admission: &Arc<Admission>,
) -> Result<ValidJwt<'a>, AuthError> {
    // The unverified claims only select the keys, so one issuer cannot sign for another.
    let Ok(unverified) = jsonwebtoken::dangerous::insecure_decode::<Json>(token) else {
        let error = refusal_of_unreadable(token);
        if error == AuthError::UnsupportedAlgorithm {
            // The fetch logs which key is the cause.
            policy.issuers.iter().for_each(|issuer| issuer.keys.fetch_in_background());
        }
        return Err(error);
    };
    let mut error = AuthError::ForeignToken;
    for issuer in policy.issuers.iter().filter(|issuer| issuer.is_named_in(&unverified.claims)) {
        let jwks = issuer.keys.get(&unverified.header, || admission.wait(address)).await;
        match jwks.and_then(|jwks| issuer.claims(token, &unverified.header, &jwks)) {
            Ok(claims) => return issuer.read(&claims, &policy.config.roles),
            Err(first) if error == AuthError::ForeignToken => error = first,
            Err(_) => {}
        }
    }
    Err(error)
}

/// Whether a token is a JWT that claims to come from one of the issuers.
pub(super) fn names_issuer(issuers: &[JwtIssuer], token: &str) -> bool {
    claims::unverified(token).is_some_and(|claims| issuers.iter().any(|issuer| issuer.is_named_in(&claims)))
}

/// The library cannot even decode the header of a token that is signed with P-521.
fn refusal_of_unreadable(token: &str) -> AuthError {
    let header = token.split('.').next().and_then(|header| URL_SAFE_NO_PAD.decode(header).ok());
    let header: Option<Json> = header.and_then(|header| serde_json::from_slice(&header).ok());
    let is_unsupported = header.is_some_and(|header| matches!(header["alg"].as_str(), Some("ES512" | "ES256K")));
    if is_unsupported { AuthError::UnsupportedAlgorithm } else { AuthError::InvalidToken }
}

/// The time until a Unix timestamp; zero if it has passed.
pub(super) fn time_until(expires: u64) -> Duration {
    Duration::from_secs(expires).saturating_sub(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

impl JwtIssuer {
    pub(super) fn new(config: &IssuerConfig, position: usize, uplink: &Uplink) -> Self {
        Self {
            config: config.clone(),
            keys: JwksCache::new(config, position, uplink),
            ignored_path_warning: Once::new(),
            logged_mistake: Mutex::default(),
        }
    }

    fn is_named_in(&self, claims: &Json) -> bool {
        self.config.issuer.as_ref().is_none_or(|name| claims["iss"] == **name)
    }

    /// The refusal for a token without a fitting permission.
    fn refusal(&self, permissions: &[Json]) -> AuthError {
        let Some(mistake) = permissions.iter().find_map(|permission| Permission::parse(permission).err()) else {
            return AuthError::Forbidden;
        };
        // An issuer makes the same mistake in all its tokens.
        let mut logged = self.logged_mistake.lock();
        if *logged != mistake {
            warn!("a permission in a token is malformed, and is ignored: {mistake}");
            *logged = mistake;
        }
        AuthError::MalformedPermission
    }

    fn claims(&self, token: &str, header: &Header, jwks: &Jwks) -> Result<Json, AuthError> {
        let mut validation = Validation::new(header.alg);
        validation.required_spec_claims.clear();
        // `read` checks the times, because the library refuses `null` in them.
        validation.validate_exp = false;
        validation.validate_aud = self.config.audience.is_some();
        if let Some(audience) = &self.config.audience {
            validation.set_audience(&[audience]);
            validation.set_required_spec_claims(&["aud"]);
        }
        for key in jwks.candidates(header) {
            return match jsonwebtoken::decode(token, key, &validation).map_err(|error| error.into_kind()) {
                Ok(data) => Ok(data.claims),
                Err(ErrorKind::InvalidAudience | ErrorKind::MissingRequiredClaim(_)) => Err(AuthError::ForeignToken),
                Err(_) => continue,
            };
        }
        Err(jwks.refusal(header))
    }

    fn read<'a>(&'a self, claims: &Json, roles: &'a [RoleConfig]) -> Result<ValidJwt<'a>, AuthError> {
        let (not_before, expires) = (numeric_date(&claims["nbf"])?, numeric_date(&claims["exp"])?);
        if expires.is_some_and(|at| time_until(at).is_zero())
            || not_before.is_some_and(|at| time_until(at) > CLOCK_SKEW)
        {
            return Err(AuthError::ExpiredToken);
        }
        let permissions = match &claims[&self.config.claim_key] {
            // Some providers can only put strings into claims.
            Json::String(text) => serde_json::from_str(text).ok(),
            claim => claim.as_array().cloned(),
        };
        let mut roles: Vec<_> = roles.iter().filter(|role| self.config.issuer.as_ref() == Some(&role.issuer)).collect();
        let user = match &permissions {
            Some(_) => claims::subject(claims),
            None if roles.is_empty() => return Err(AuthError::NoPermissionsClaim),
            // The token was not made for Weft, so its `sub` is the provider's internal id.
            None => claims::person(claims),
        };
        roles.retain(|role| claims::has_value(claims, &role.claim, &role.value));
        Ok(ValidJwt { issuer: self, user: user.into(), permissions: permissions.unwrap_or_default(), roles, expires })
    }
}

/// Parses a Unix timestamp. Serializers write `null` for a claim that is not set.
fn numeric_date(claim: &Json) -> Result<Option<u64>, AuthError> {
    if claim.is_null() {
        return Ok(None);
    }
    claim.as_f64().map(|seconds| Some(seconds as u64)).ok_or(AuthError::InvalidToken)
}

/// How far the issuer's clock may be ahead when checking `nbf`. Expiry has no leeway.
const CLOCK_SKEW: Duration = Duration::from_secs(5);
