//! Threads, sockets, logs and traces, and HTTP and TLS as a client.

pub mod client;
pub mod telemetry;
pub mod worker;
