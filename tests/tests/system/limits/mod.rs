//! Limits that protect a node from hostile, slow or unauthorized clients.

mod clients_that_take_nothing_cost_nothing;
mod hostile_clients_harm_nobody;
mod hostile_rtmp_clients_harm_nobody;
mod hostile_webrtc_clients_harm_nobody;
mod pages_of_others_have_no_say;
