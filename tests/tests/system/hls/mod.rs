//! HLS and LL-HLS from the viewer's side.

mod browser;
mod caches;
mod cluster_playlists;
mod codecs;
mod conformance;
mod directory;
mod first_viewers;
pub(crate) mod http_streams;
mod muxer_lifetime;
mod plain_playlists;
mod player_versions;
mod request_limits;
mod third_party_players;
mod timestamps;
mod user_agent_playlists;
