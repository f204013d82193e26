//! Users, endpoints and JWTs.

mod clients_are_let_in_and_refused;
mod defaults_are_safe;
mod endpoints_decide;
mod endpoints_keep_books;
mod jwts_are_verified;
mod nginx_in_front;
mod people_log_in_in_a_browser;
mod playback_is_guarded;
mod reloads_stay_closed;
pub(crate) mod setup;
mod users_are_the_clusters;
mod who_guesses_gets_nowhere;
