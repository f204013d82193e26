//! The key of webhooks.

use crate::keys::{Key, Kind, key};

pub(crate) static KEYS: &[Key] = &[key(
    "webhooks",
    Kind::Records(&["url", "secret", "events", "fingerprint"]),
    "[]",
    "Endpoints that receive hook events as signed JSON. Without `events`, an endpoint receives all but `audit`, `labelledEvent` and `usage`.",
)
.shared()
.served()];
