//! The first messages on a connection between nodes, sent after mutual TLS authentication.

use bincode::{Decode, Encode};

use super::entry::NodeId;
use super::messages;

messages! {
    /// The first message in each direction.
    HelloMessage {
        /// Identifies the sender and the connection's purpose.
        1 => Hello(Hello),
    }
}

/// A cluster's permanent ID, chosen at random when it is formed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct ClusterId(pub [u8; 16]);

impl ClusterId {
    /// The ID used by a node that has not joined a cluster yet.
    pub const NONE: Self = Self([0; 16]);
}

/// A node's identity and supported protocol levels.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Hello {
    /// The connection's purpose.
    pub purpose: ConnectionPurpose,
    /// The sender's cluster.
    pub cluster: ClusterId,
    /// The sender's ID, which must match its certificate.
    pub node: NodeId,
    /// The sender's incarnation.
    pub incarnation: u64,
    /// A random value per start. Distinguishes processes with the same incarnation, such as on cloned machines.
    pub process: u64,
    /// The lowest protocol level that the sender supports.
    pub level_min: u32,
    /// The highest protocol level that the sender supports.
    pub level_max: u32,
    /// The sender's software version, for display.
    pub version: String,
}

/// The purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ConnectionPurpose {
    /// Carries requests and signals. Each pair of nodes has one.
    Control,
    /// Carries no data. It exists so that the peer notices when it closes.
    Lifeline,
    /// Only identifies the peer, and is closed after its reply.
    Acquaintance,
}

impl Hello {
    /// Returns the highest protocol level that both nodes support, if any.
    pub fn common_level(&self, other: &Self) -> Option<u32> {
        let level = self.level_max.min(other.level_max);
        (level >= self.level_min.max(other.level_min)).then_some(level)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(level_min: u32, level_max: u32) -> Hello {
        Hello {
            purpose: ConnectionPurpose::Control,
            cluster: ClusterId([1; 16]),
            node: NodeId(1),
            incarnation: 1,
            process: 5,
            level_min,
            level_max,
            version: "0.1.0".into(),
        }
    }

    #[test]
    fn negotiates_highest_common_level() {
        assert_eq!(hello(1, 3).common_level(&hello(2, 5)), Some(3));
        assert_eq!(hello(2, 5).common_level(&hello(1, 3)), Some(3));
        assert_eq!(hello(1, 1).common_level(&hello(2, 3)), None);
    }

    #[test]
    fn hello_is_under_100_bytes() {
        let hello = HelloMessage::Hello(Hello { incarnation: u64::MAX, process: u64::MAX, ..hello(1, u32::MAX) });
        assert!(hello.encode().len() < 100);
    }
}
