//! Configuration, logs, proxies, upgrades and deployment.

mod a_cluster_runs_in_containers;
mod configuration_is_replicated;
mod imports_ask_before_removing;
mod logs_reach_their_destinations;
mod operators_are_told_what_the_node_does;
mod operators_look_from_a_terminal;
mod operators_reload_the_configuration;
mod proxies_say_for_whom_they_connect;
mod stored_data_opens_for_ever;
mod upgrades_roll;
