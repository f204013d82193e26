//! HLS and LL-HLS from the viewer's side.

mod any_node_lists_the_same_segments;
mod browsers_get_playlists_of_their_own;
mod hls_playlists_keep_the_rules;
mod hls_plays_in_a_browser;
mod hls_requests_are_answered_within_bounds;
mod hls_streams_of_every_shape_keep_their_times;
mod hls_viewers_get_what_was_published;
mod players_of_others_play_on;
