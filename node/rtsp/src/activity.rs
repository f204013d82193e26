//! The media state of a session: idle, reading, replaying or publishing.

use weft_serve::session::attending::Attending;

use super::play::Player;
use super::publish::Publisher;
use super::replay::Replay;
use super::send::PacketSender;

/// The media activity of a session.
pub(super) enum Activity {
    /// No media is flowing.
    Idle,
    /// The client is reading over unicast.
    Playing(Box<Player>),
    /// The client gets recordings, or has paused that.
    Replaying(Box<Replay>),
    /// The client is reading from a multicast group.
    Attending(Attending),
    /// The client is publishing.
    Recording(Box<Publisher>),
}

impl Activity {
    /// The sender, while media flows over unicast.
    pub(super) fn sender(&mut self) -> Option<&mut PacketSender> {
        match self {
            Self::Playing(player) => Some(&mut player.sender),
            Self::Replaying(replay) if replay.player.is_playing() => Some(&mut replay.player.sender),
            _ => None,
        }
    }
}
