//! WHIP and WHEP, with browsers and other clients.

mod browser;
mod firefox;
mod handshakes;
mod ice_sessions;
mod no_ice_checks;
mod packet_loss;
mod publish_and_play;
mod slow_claim;
mod stun_and_turn;
