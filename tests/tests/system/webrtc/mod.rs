//! WHIP and WHEP, with browsers and other clients.

mod claims_do_not_stall_sessions;
mod webrtc_clients_make_no_checks;
mod webrtc_clients_publish_and_play;
mod webrtc_holds_on_a_lossy_way;
mod webrtc_plays_in_a_browser;
mod webrtc_plays_in_firefox;
mod webrtc_sessions_name_their_ice;
mod webrtc_uses_stun_and_turn;
