//! The SRTP state of a connection's tracks, for the server and the client.
//!
//! Each side sends with its own random key per track, which it announces by MIKEY. Packets of tracks without SRTP pass
//! unchanged.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use aws_lc_rs::error::Unspecified;
use aws_lc_rs::rand;
use bytes::Bytes;
use weft_media::srtp::counter::{SrtpReceiver, SrtpSender};
use weft_proto::rtp::mikey::MasterKey;
use weft_proto::time::WallClock;

/// The keys of a connection, by track.
#[derive(Debug, Default)]
pub(super) struct SrtpTracks(BTreeMap<usize, SrtpTrack>);

#[derive(Debug)]
struct SrtpTrack {
    own: MasterKey,
    sender: SrtpSender,
    /// Set while the track is set up with SRTP.
    receiver: Option<SrtpReceiver>,
}

impl SrtpTracks {
    /// Returns this side's key for a track as a MIKEY message. It stays the same for the whole connection.
    pub(super) fn offer(&mut self, track: usize, now: WallClock) -> Result<String, Unspecified> {
        Ok(self.track(track)?.own.to_base64(now, random()?))
    }

    /// Switches a track to SRTP. A peer without a key of its own uses this side's (RFC 4567 section 4.2).
    pub(super) fn enable(&mut self, track: usize, peer: Option<&MasterKey>) -> Result<(), Unspecified> {
        let track = self.track(track)?;
        track.receiver = Some(SrtpReceiver::new(peer.unwrap_or(&track.own))?);
        Ok(())
    }

    /// Switches a track to plain RTP.
    pub(super) fn disable(&mut self, track: usize) {
        if let Some(track) = self.0.get_mut(&track) {
            track.receiver = None;
        }
    }

    /// The sender of a track that uses SRTP.
    pub(super) fn sender(&mut self, track: usize) -> Option<&mut SrtpSender> {
        self.0.get_mut(&track).filter(|track| track.receiver.is_some()).map(|track| &mut track.sender)
    }

    /// Prepares an RTCP packet for sending.
    pub(super) fn protect_rtcp(&mut self, track: usize, packet: Vec<u8>) -> Option<Vec<u8>> {
        match self.sender(track) {
            Some(sender) => sender.protect_rtcp(packet),
            None => Some(packet),
        }
    }

    /// Returns a received packet in the clear, or `None` if it is not authentic.
    pub(super) fn unprotect(&mut self, track: usize, is_rtcp: bool, bytes: Bytes) -> Option<Bytes> {
        match self.0.get_mut(&track).and_then(|track| track.receiver.as_mut()) {
            Some(receiver) if is_rtcp => receiver.unprotect_rtcp(&bytes).map(Bytes::from),
            Some(receiver) => receiver.unprotect_rtp(&bytes).map(Bytes::from),
            None => Some(bytes),
        }
    }

    fn track(&mut self, track: usize) -> Result<&mut SrtpTrack, Unspecified> {
        Ok(match self.0.entry(track) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(vacant) => {
                // GStreamer needs one stream in the message. SSRC 0 stands for one that is not known yet.
                let (key, rollovers) = (random::<16>()?.to_vec(), vec![(0, 0)]);
                let own = MasterKey { key, salt: random()?, identifier: Vec::new(), rollovers };
                vacant.insert(SrtpTrack { sender: SrtpSender::new(&own)?, own, receiver: None })
            }
        })
    }
}

fn random<const N: usize>() -> Result<[u8; N], Unspecified> {
    let mut bytes = [0; N];
    rand::fill(&mut bytes).map(|()| bytes)
}
