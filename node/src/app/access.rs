//! Logs a summary of the access rules, and offers to create an administrator.

use std::io::{IsTerminal as _, Write as _, stderr};

use tracing::{info, warn};
use weft_admin::api::{SETUP_LINK_LIFETIME, SetupLink};
use weft_config::auth::AuthMethod;
use weft_config::{Config, Mode};
use weft_serve::auth::Action;
use weft_serve::server::Sockets;

/// Prints a setup link if nobody can log in to the API. Whoever reads it can take the node over, so it bypasses the log.
/// Output that is not a terminal may be collected, and gets it only from a node that has nothing yet, and never
/// among lines of JSON.
pub(super) async fn offer_setup(config: &Config, api: &Sockets, setup: &SetupLink) {
    let Some(address) = api.local_addr("apiAddress").filter(|_| !config.auth.has_administrator()) else { return };
    if config.mode == Mode::Pool {
        return;
    }
    let is_empty = config.mode == Mode::Standalone
        && config.auth.users().is_empty()
        && config.paths.iter().len() <= 1
        && config.paths.iter().all(|(name, _)| name == "all_others");
    if (!is_empty || config.log.structured) && !stderr().is_terminal() {
        return;
    }
    let is_encrypted = config.listeners().iter().any(|listener| listener.key == "apiAddress" && listener.is_encrypted);
    let scheme = if is_encrypted { "https" } else { "http" };
    let host =
        if address.ip().is_unspecified() { format!("localhost:{}", address.port()) } else { address.to_string() };
    let (link, minutes) = (setup.renew().await, SETUP_LINK_LIFETIME.as_secs() / 60);
    let _ = writeln!(stderr(), "To create an administrator, open {scheme}://{host}/{link} within {minutes} minutes.");
    if address.ip().is_unspecified() {
        let _ = writeln!(stderr(), "On another computer, replace localhost with this machine's address.");
    }
}

/// Summarizes the access rules in one line.
pub(crate) fn summary(config: &Config) -> String {
    let auth = &config.auth;
    let (others, has_api_users) = match &auth.method {
        AuthMethod::Internal(users) => ("configured users", users.iter().any(|user| user.rule.mentions(Action::Api))),
        _ if !auth.first_users.is_empty() => ("configured users and authenticated clients", true),
        _ if !auth.first_issuers.is_empty() => ("clients with a JWT or the authentication server's consent", true),
        AuthMethod::Http(_) => ("clients that the authentication server accepts", true),
        AuthMethod::Jwt(_) => ("clients with a JWT", true),
    };
    let who = |action| {
        if auth.is_open_on_all_paths(action) {
            return "everybody".to_owned();
        }
        let clients = if auth.is_open_by_default_or_wider(action) {
            format!("private networks and {others}")
        } else {
            others.to_owned()
        };
        if auth.is_open(action) { format!("{clients}, and on some paths everybody,") } else { clients }
    };
    let media = match (who(Action::Publish), who(Action::Read)) {
        (publishers, readers) if publishers == readers => format!("{readers} may publish and read"),
        (publishers, readers) => format!("{publishers} may publish; {readers} may read"),
    };
    let mut api_networks =
        auth.anonymous.iter().filter(|rule| rule.mentions(Action::Api)).flat_map(|rule| &rule.networks);
    let is_closed = matches!(auth.method, AuthMethod::Http(_))
        && !auth.is_api_explicit
        && auth.first_issuers.is_empty()
        && !auth.users().iter().any(|user| user.rule.mentions(Action::Api));
    let api = if !config.api.enabled {
        "the API is off".to_owned()
    } else if auth.is_open(Action::Api) && auth.is_api_explicit {
        "everybody may use the API".to_owned()
    } else if !is_closed && (has_api_users || api_networks.any(|network| !network.is_loopback())) {
        format!("{others} may use the API")
    } else {
        "only this machine may use the API".to_owned()
    };
    let advice =
        auth.is_open_on_all_paths(Action::Publish).then(|| format!("; `{}` restricts that", auth.anonymous_key()));
    format!("{media}; {api}{}", advice.unwrap_or_default())
}

/// Logs the settings that `compatibility` makes less safe.
pub(super) fn warn_of_compatibility(config: &Config) {
    if !config.compatibility.risks.is_empty() {
        warn!("`compatibility: mediamtx` implies {}", config.compatibility.risks.join(", "));
    }
}

/// Logs the summary if a configuration changes it.
pub(super) fn report_change(before: &Config, now: &Config) {
    if summary(before) != summary(now) {
        info!("access has changed: {}", summary(now));
    }
}
