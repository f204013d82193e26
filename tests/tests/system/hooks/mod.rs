//! Hooks and webhooks.

mod commands_follow_clients_and_paths;
mod commands_move_with_their_nodes;
mod scripts;
mod webhooks_are_signed_and_retried;
