//! Configuration, logs, proxies, upgrades and deployment.

mod cluster_in_containers;
mod config_import;
mod config_in_git;
mod config_reload;
mod diagnostics;
mod encrypted_file;
mod error_messages;
mod haproxy;
mod large_config;
mod log_destinations;
mod proxy_protocol;
mod records;
mod released_data;
mod replicated_config;
mod rolling_upgrade;
mod site_upgrade;
mod terminal;
