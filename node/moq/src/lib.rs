//! Media over QUIC.
