//! How node failures and departures affect publishers and readers.

mod drain;
mod isolated_nodes;
mod joins_during_failover;
mod owner_loss;
mod reader_continuity;
mod seamless;
mod seamless_clients;
mod standbys;
