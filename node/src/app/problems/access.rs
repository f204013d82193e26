//! Checks for access rules that admit more clients, or fewer, than their author is likely to expect.

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_config::auth::{Action, AuthConfig, AuthMethod, IncompleteEntries};
use weft_config::keys::USERS;
use weft_config::network::{IpRange, UNKNOWN_CLIENT};
use weft_config::users::describe;

use super::settings::{NAMED_MAX, some_of};

/// An edge has only a part of the users, and leaves all but its ignored permissions to the core nodes.
pub(super) fn check(auth: &AuthConfig, is_edge: bool) -> Vec<ProblemFinding> {
    let mut findings = ignored_permissions(auth);
    if !is_edge {
        findings.extend(missing_passwords(auth));
        findings.extend(open_access(auth));
        findings.extend(unchecked_tokens(auth));
    }
    findings
}

/// Lists the `networks` whose clients the default user has refused.
pub(super) fn refused_networks(networks: &[IpRange]) -> Option<ProblemFinding> {
    if networks.is_empty() {
        return None;
    }
    let has_proxy = |network: &IpRange| network.contains(UNKNOWN_CLIENT);
    let name = |network| if has_proxy(network) { "behind a proxy".to_owned() } else { network.to_string() };
    let names: Vec<_> = networks.iter().map(name).collect();
    let cause =
        format!("only private networks get in without a login, so clients from {} were refused", some_of(&names));
    let mut remedy =
        "if they are yours, give them a login, or add their network to the `ips` of the user `any` (beside \
         `readUser` and the like, to `readIPs` or `publishIPs`; for a source that listens, to `?source=`)"
            .to_owned();
    if networks.iter().any(has_proxy) {
        remedy += ", and list the proxy in the server's `…TrustedProxies`";
    }
    Some(finding(ProblemCode::NetworkRefused, USERS, cause, remedy))
}

fn open_access(auth: &AuthConfig) -> Option<ProblemFinding> {
    // The exclusions of the other methods have no `ips` by which the operator could confirm them.
    if !matches!(auth.method, AuthMethod::Internal(_)) {
        return None;
    }
    let actions = [(Action::Publish, "publish to"), (Action::Playback, "play back")];
    let (open, verbs): (Vec<_>, Vec<_>) =
        actions.into_iter().filter(|(action, _)| auth.is_open_on_any_name(*action)).unzip();
    if verbs.is_empty() {
        return None;
    }
    let is_blanket = open.into_iter().all(|action| auth.is_open_on_all_paths(action));
    let paths = if is_blanket { "all paths" } else { "paths of any name" };
    let cause = format!("anybody who reaches a node may {} {paths} without a login", verbs.join(" and "));
    let remedy = "give the user `any` the `ips` of your networks, or beside `readUser` and the like, set `publishIPs` and \
                  `readIPs`; if everybody is meant, write `[0.0.0.0/0, '::/0']`";
    Some(finding(ProblemCode::AccessOpen, USERS, cause, remedy))
}

fn unchecked_tokens(auth: &AuthConfig) -> Option<ProblemFinding> {
    auth.unchecked_issuers().next()?;
    let cause =
        "neither the issuer nor the audience of a JWT is checked, so every token that these keys sign is accepted";
    let remedy = "set `authJWTIssuer` or `authJWTAudience`, because some providers sign for all their customers with the \
                  same keys";
    Some(finding(ProblemCode::TokensUnchecked, "authJWTJWKS", cause, remedy))
}

fn missing_passwords(auth: &AuthConfig) -> Option<ProblemFinding> {
    let accepts_any = auth.incomplete_entries == IncompleteEntries::Unrestricted;
    // With `compatibility`, a login by name alone is intended, but never for the API.
    let users = auth.users_without_password.iter().filter(|user| !accepts_any || user.rule.mentions(Action::Api));
    let names: Vec<_> =
        users.map(|user| user.name.plain().map_or_else(|| "a user with a hashed name".to_owned(), describe)).collect();
    if names.is_empty() {
        return None;
    }
    let effect = if accepts_any { "may use the API with any password" } else { "cannot log in without a password" };
    let remedy =
        "set a password in the console or the file; if a variable should supply it, check that the node has it";
    Some(finding(ProblemCode::PasswordMissing, USERS, format!("{} {effect}", some_of(&names)), remedy))
}

fn ignored_permissions(auth: &AuthConfig) -> Vec<ProblemFinding> {
    let of_key = |warnings: &[(&str, String)]| {
        let causes: Vec<_> = warnings.iter().take(NAMED_MAX).map(|(_, warning)| warning.as_str()).collect();
        let remedy = "remove the permission, or only its `path` if it is meant for everything";
        finding(ProblemCode::PermissionIgnored, warnings[0].0, causes.join("; "), remedy)
    };
    auth.ignored_paths.chunk_by(|a, b| a.0 == b.0).map(of_key).collect()
}

fn finding(code: ProblemCode, key: &str, cause: impl Into<String>, remedy: impl Into<String>) -> ProblemFinding {
    ProblemFinding::new(code, SubjectKind::Setting, key, cause, remedy)
}
