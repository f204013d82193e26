//! Media over QUIC.

#![expect(dead_code, reason = "the server that uses them follows")]

mod cache;
mod data;
mod ingress;
mod limits;
