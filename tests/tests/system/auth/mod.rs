//! Users, endpoints and JWTs.

mod admission;
pub(crate) mod audit;
mod bound_addresses;
mod browser_login;
mod brute_force;
mod defaults;
mod endpoint;
mod endpoint_replies;
mod endpoint_sessions;
mod jwt;
mod jwt_extension;
pub(crate) mod link_lifetime;
mod links;
mod merged_users;
pub(crate) mod nginx_proxy;
mod passwords;
mod playback_access;
mod private_networks;
mod proxy_token;
mod reload;
mod roles;
mod saved_logins;
pub(crate) mod setup;
mod shared_users;
mod single_sign_on;
mod viewers;
mod viewing_trail;
