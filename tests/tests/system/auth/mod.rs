//! Users, endpoints and JWTs.

mod admission;
mod bound_addresses;
mod browser_login;
mod brute_force;
mod defaults;
mod endpoint;
mod endpoint_sessions;
mod jwt;
mod links;
pub(crate) mod nginx_proxy;
mod playback_access;
mod reload;
pub(crate) mod setup;
mod shared_users;
mod viewers;
