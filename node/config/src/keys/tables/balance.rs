//! The keys of a node's capacity for viewers, and of rebalancing.

use crate::keys::{DAY, Key, Kind, key};

pub(crate) static KEYS: &[Key] = &[
    key(
        "capacityReaders",
        Kind::Int(0, 100_000_000),
        "0",
        "The node is full at this many viewers; 0 is no limit. Without any capacity, it is full while it falls behind.",
    )
    .served(),
    key(
        "capacityEgressMbps",
        Kind::Int(0, 100_000_000),
        "0",
        "The node is full while it sends this many Mbit/s to viewers and other nodes; 0 is no limit.",
    )
    .served(),
    key(
        "capacityCPUPercent",
        Kind::Int(0, 100),
        "0",
        "The node is full while it uses this share of all its cores; 0 is no limit.",
    )
    .served(),
    key("rebalance", Kind::Bool, "yes", "Move sources from nodes with many paths to nodes with few.").shared().served(),
    key(
        "rebalanceDelay",
        Kind::Duration(1_000, DAY),
        "1m",
        "How long the nodes must stay up and uneven before sources start to move.",
    )
    .shared()
    .served(),
];
