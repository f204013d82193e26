//! Hooks, webhooks, and what paths do without a publisher.

mod backends_follow_paths;
mod commands_follow_clients_and_paths;
mod commands_move_with_their_nodes;
mod commands_publish_without_credentials;
mod fillers_stand_in;
mod readers_are_redirected;
pub(crate) mod scripts;
mod webhooks_are_signed_and_retried;
