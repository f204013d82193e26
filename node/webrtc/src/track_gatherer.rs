//! Finds out which of a publisher's offered tracks carry media, before its path is claimed. A silent track would make
//! players wait for it.

use std::time::Duration;

use bytes::Bytes;
use weft_proto::rtp::header::is_rtcp;
use weft_proto::rtp::{HEADER_BYTES, Header};
use weft_proto::time::Now;
use weft_proto::webrtc::negotiate::PublishTrack;

use super::publish::{InboundTrack, input_of};

/// Packets buffered while waiting for tracks: two seconds at 8 Mbit/s. The wait ends when the buffer is full.
const HELD_MAX: usize = 2048;

/// Buffers a publisher's packets until its tracks are known.
pub(super) struct TrackGatherer {
    inputs: Vec<InboundTrack>,
    /// Whether each track has sent media.
    has_media: Vec<bool>,
    /// Buffered packets with their arrival times.
    held: Vec<(Now, Bytes)>,
    began_at: Now,
    until: Now,
}

impl TrackGatherer {
    /// Starts waiting. Once any track has sent media, the others have until `within` from now.
    pub(super) fn new(offered: &[PublishTrack], now: Now, within: Duration) -> Self {
        let inputs: Vec<InboundTrack> = offered.iter().cloned().map(InboundTrack::new).collect();
        Self { has_media: vec![false; inputs.len()], inputs, held: Vec::new(), began_at: now, until: now.after(within) }
    }

    /// Buffers a decrypted RTP or RTCP packet.
    pub(super) fn take(&mut self, packet: Bytes, now: Now) {
        if self.held.len() >= HELD_MAX {
            return;
        }
        if !is_rtcp(&packet) {
            self.inspect(&packet);
        }
        self.held.push((now, packet));
    }

    fn inspect(&mut self, packet: &Bytes) {
        let Some(head) = packet.first_chunk::<HEADER_BYTES>().map(Header::read) else { return };
        let Some((index, is_rtx)) = input_of(&self.inputs, &head, packet) else { return };
        if is_rtx {
            return;
        }
        self.inputs[index].source = Some(head.ssrc);
        // Publishers start with one simulcast layer and add the others once they know the bandwidth.
        let section = self.inputs[index].agreed.section;
        let of_section = |input: &InboundTrack| input.agreed.section == section;
        self.has_media.iter_mut().zip(&self.inputs).for_each(|(has_media, input)| *has_media |= of_section(input));
    }

    /// When the handshake completed.
    pub(super) const fn began_at(&self) -> Now {
        self.began_at
    }

    /// The deadline; `None` until some media has arrived.
    pub(super) fn until(&self) -> Option<Now> {
        self.has_media.contains(&true).then_some(self.until)
    }

    /// Whether gathering is complete.
    pub(super) fn is_over(&self, now: Now) -> bool {
        let is_whole = !self.has_media.contains(&false) || self.held.len() >= HELD_MAX;
        self.until().is_some_and(|until| is_whole || until <= now)
    }

    /// Returns the active tracks, the silent tracks and the buffered packets.
    pub(super) fn finish(self) -> (Vec<PublishTrack>, Vec<PublishTrack>, Vec<(Now, Bytes)>) {
        let all = self.inputs.into_iter().map(|input| input.agreed).zip(self.has_media);
        let (active, silent): (Vec<_>, Vec<_>) = all.partition(|(_, has_media)| *has_media);
        let bare = |inputs: Vec<(PublishTrack, bool)>| inputs.into_iter().map(|(input, _)| input).collect();
        (bare(active), bare(silent), self.held)
    }
}

#[cfg(test)]
mod tests {
    use weft_proto::media::{Codec, H264Config, OpusConfig, Track};
    use weft_proto::time::ClockRate;
    use weft_proto::webrtc::negotiate::RtpParams;

    use super::*;

    fn input(section: usize, payload_type: u8, layer: Option<&str>) -> PublishTrack {
        let codec = match section {
            0 => Codec::H264(H264Config::default()),
            _ => Codec::Opus(OpusConfig { channels: 2 }),
        };
        PublishTrack {
            track: Track { codec, clock_rate: ClockRate::VIDEO },
            section,
            format: RtpParams { payload_type, ..RtpParams::default() },
            layer: layer.map(str::to_owned),
            source: layer.map(|_| 70 + section as u32),
            repeat: None,
        }
    }

    fn packet(payload_type: u8, ssrc: u32) -> Bytes {
        let mut head = [0; HEADER_BYTES];
        Header { payload_type, ssrc, ..Header::default() }.write(&mut head);
        Bytes::copy_from_slice(&head)
    }

    fn at(millis: u64) -> Now {
        Now::from_micros(1_000_000 + millis * 1000)
    }

    fn gathering(inputs: &[PublishTrack]) -> TrackGatherer {
        TrackGatherer::new(inputs, at(0), Duration::from_secs(2))
    }

    #[test]
    fn completes_once_all_tracks_arrive() {
        let mut both = gathering(&[input(0, 96, None), input(1, 111, None)]);
        both.take(packet(96, 1), at(10));
        both.take(packet(96, 1), at(20));
        assert!(!both.is_over(at(20)));
        both.take(packet(111, 2), at(30));
        assert!(both.is_over(at(30)));
        let (active, silent, held) = both.finish();
        assert_eq!((active.len(), silent.len(), held.len()), (2, 0, 3));
        assert_eq!(held[1].0, at(20));
    }

    #[test]
    fn silent_track_is_dropped_after_timeout() {
        let mut one = gathering(&[input(0, 96, None), input(1, 111, None)]);
        assert!(!one.is_over(at(60_000)), "at least one track is required");
        one.take(packet(96, 1), at(10));
        one.take(packet(33, 5), at(11));
        assert_eq!(one.until(), Some(at(2_000)));
        assert!(!one.is_over(at(1_999)) && one.is_over(at(2_000)));
        let (active, silent, _) = one.finish();
        assert_eq!((active[0].section, silent[0].section), (0, 1));
    }

    #[test]
    fn one_simulcast_layer_is_enough() {
        let mut layers = gathering(&[input(0, 96, Some("l")), input(0, 96, Some("h"))]);
        layers.take(packet(96, 70), at(10));
        assert!(layers.is_over(at(10)));
        assert_eq!(layers.finish().0.len(), 2);
    }
}
