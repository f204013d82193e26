//! WebRTC's own words: what browsers say before and beside media, and what both ends make of it.

pub mod answer;
pub mod binding;
mod codecs;
pub mod description;
pub mod estimate;
pub mod fragment;
pub mod ice;
pub mod link;
pub mod nack;
pub mod negotiate;
mod retransmission;
pub mod server_url;
pub mod stun;
pub mod turn;
pub mod twcc;
