//! Reads the claims of a JWT that say who its user is. `jwt` decides whether they can be trusted.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value as Json;

/// The claims of a token, without any check. `None` if it is no JWT.
pub(super) fn unverified(token: &str) -> Option<Json> {
    let payload = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    serde_json::from_slice(&payload).ok().filter(Json::is_object)
}

/// `sub`, or an empty name.
pub(super) fn subject(claims: &Json) -> &str {
    claims["sub"].as_str().unwrap_or_default()
}

/// The name by which people know the user: `email`, or else `sub`.
pub(super) fn person(claims: &Json) -> &str {
    find(claims, "email").and_then(Json::as_str).filter(|email| !email.is_empty()).unwrap_or_else(|| subject(claims))
}

/// Whether a claim is this value, or a list that contains it.
pub(super) fn has_value(claims: &Json, name: &str, value: &str) -> bool {
    // The configuration has turned `value: true` and `value: 1001` into text.
    let is_value = |claim: &Json| match claim {
        Json::Bool(flag) => value.parse() == Ok(*flag),
        Json::Number(number) => number.to_string() == value,
        _ => claim == value,
    };
    match find(claims, name) {
        Some(Json::Array(values)) => values.iter().any(is_value),
        claim => claim.is_some_and(is_value),
    }
}

fn find<'a>(claims: &'a Json, name: &str) -> Option<&'a Json> {
    // Some providers let users enter any address. Cognito writes the flag as a string.
    if name == "email" && (claims["email_verified"] == false || claims["email_verified"] == "false") {
        return None;
    }
    // A dot may also be part of a name: Auth0 names claims by URLs, and Keycloak nests them under a client's id.
    let nested = |(at, _)| find(claims.get(&name[..at])?, &name[at + 1..]);
    claims.get(name).or_else(|| name.match_indices('.').find_map(nested))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_in_flat_and_nested_claims() {
        let claims = json!({
            "groups": ["guards", "Domain Admins", 7],
            "team": "night",
            "realm_access": {"roles": ["viewer"]},
            "resource_access": {"cams.example": {"roles": ["operator"]}},
            "https://example.com/roles": ["editor"],
            "flags": {"admin": false},
        });
        for (name, value, expected) in [
            ("groups", "guards", true),
            ("team", "night", true),
            ("realm_access.roles", "viewer", true),
            ("resource_access.cams.example.roles", "operator", true),
            ("https://example.com/roles", "editor", true),
            ("groups", "Admins", false),
            ("groups", "Guards", false),
            ("groups", "7", true),
            ("flags.admin", "false", true),
            ("flags.admin", "true", false),
            ("roles", "viewer", false),
            ("realm_access", "roles", false),
            ("flags", "admin", false),
            ("team.", "night", false),
        ] {
            assert_eq!(has_value(&claims, name, value), expected, "{name} {value}");
        }
    }

    #[test]
    fn unverified_email_is_ignored() {
        for (flag, expected) in
            [(json!(null), true), (json!(true), true), (json!(false), false), (json!("false"), false)]
        {
            let claims = json!({"sub": "17", "email": "ann@example.com", "email_verified": flag});
            assert_eq!(has_value(&claims, "email", "ann@example.com"), expected);
            assert_eq!(person(&claims), if expected { "ann@example.com" } else { "17" });
        }
    }
}
