//! Identifies a path's muxers.

use weft_config::renditions::VideoRendition;
use weft_proto::hls::{GroupMember, Rendition};
use weft_proto::id::PathName;

use super::AudioOffer;

/// Identifies one of a path's muxers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MuxerKey {
    /// The path.
    pub path: PathName,
    /// The playlists that it produces.
    pub output: MuxerOutput,
}

/// The playlists that a muxer produces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum MuxerOutput {
    /// All playlists of the stream as it was published.
    Original,
    /// [`Rendition::Converted`].
    Converted,
    /// [`Rendition::Mute`].
    Mute,
    /// [`Rendition::Keyframes`].
    Keyframes,
    /// [`Rendition::Captions`].
    Captions,
    /// One member of the path's group.
    Member(GroupMember),
}

impl MuxerKey {
    /// The muxer that makes a rendition.
    pub(crate) fn of(path: &PathName, rendition: Rendition) -> Self {
        let output = match rendition {
            Rendition::Converted => MuxerOutput::Converted,
            Rendition::Mute => MuxerOutput::Mute,
            Rendition::Keyframes => MuxerOutput::Keyframes,
            Rendition::Captions => MuxerOutput::Captions,
            Rendition::Member(member) => MuxerOutput::Member(member),
            Rendition::Main | Rendition::Video | Rendition::Audio(_) => MuxerOutput::Original,
        };
        Self { path: path.clone(), output }
    }

    /// The muxer with which a viewer starts that does not switch.
    pub(crate) fn for_offer(path: &PathName, offer: AudioOffer) -> Self {
        let rendition = match offer {
            AudioOffer::Original | AudioOffer::Both => Rendition::Main,
            AudioOffer::Converted => Rendition::Converted,
            AudioOffer::None => Rendition::Mute,
        };
        Self::of(path, rendition)
    }

    /// The muxer with the other audio, for a viewer that does not switch.
    pub(crate) fn other(&self) -> Self {
        if self.output == MuxerOutput::Mute {
            return self.clone();
        }
        Self::of(&self.path, if self.is_converted() { Rendition::Main } else { Rendition::Converted })
    }

    /// Whether its audio is converted.
    pub(crate) const fn is_converted(&self) -> bool {
        matches!(self.output, MuxerOutput::Converted | MuxerOutput::Member(GroupMember::Aac))
    }

    /// The name by which other nodes are asked for it, unless the variant's number selects it.
    pub(crate) fn peer_name(&self) -> Option<String> {
        match self.output {
            MuxerOutput::Original | MuxerOutput::Converted => None,
            MuxerOutput::Mute => Some(Rendition::Mute.to_string()),
            MuxerOutput::Keyframes => Some(Rendition::Keyframes.to_string()),
            MuxerOutput::Captions => Some(Rendition::Captions.to_string()),
            MuxerOutput::Member(member) => Some(member.to_string()),
        }
    }

    /// The member that it makes, if any.
    pub(crate) const fn member(&self) -> Option<GroupMember> {
        if let MuxerOutput::Member(member) = self.output { Some(member) } else { None }
    }
}

/// The member that carries one of a path's renditions.
pub(crate) fn member_of(path: &PathName, rendition: &VideoRendition) -> GroupMember {
    if rendition.path == *path { GroupMember::Track(rendition.track) } else { GroupMember::of_path(&rendition.path) }
}
