//! A publisher from its keys to its path: of the tracks that it has offered those count of which something comes. A track that stays
//! silent would make players wait for it.

use std::time::Duration;

use bytes::Bytes;
use weft_proto::rtp::header::is_rtcp;
use weft_proto::rtp::{HEADER_BYTES, Header};
use weft_proto::time::Now;
use weft_proto::webrtc::negotiate::PublishTrack;

use super::publish::{InboundTrack, input_of};

/// Packets that are held while tracks are waited for: two seconds of 8 Mbit/s. Then it is not waited any longer.
const HELD_MAX: usize = 2048;

/// See the module.
pub(super) struct TrackGatherer {
    inputs: Vec<InboundTrack>,
    /// By track.
    is_heard: Vec<bool>,
    /// What has come, and when.
    held: Vec<(Now, Bytes)>,
    began_at: Now,
    until: Now,
}

impl TrackGatherer {
    /// Nothing was heard of these yet. Once something was, the others are waited for up to `within` from now.
    pub(super) fn new(offered: &[PublishTrack], now: Now, within: Duration) -> Self {
        let inputs: Vec<InboundTrack> = offered.iter().cloned().map(InboundTrack::new).collect();
        Self { is_heard: vec![false; inputs.len()], inputs, held: Vec::new(), began_at: now, until: now.after(within) }
    }

    /// Takes a plain packet, RTP or RTCP.
    pub(super) fn take(&mut self, packet: Bytes, now: Now) {
        if self.held.len() >= HELD_MAX {
            return;
        }
        if !is_rtcp(&packet) {
            self.look(&packet);
        }
        self.held.push((now, packet));
    }

    fn look(&mut self, packet: &Bytes) {
        let Some(head) = packet.first_chunk::<HEADER_BYTES>().map(Header::read) else { return };
        let Some((index, is_rtx)) = input_of(&self.inputs, &head, packet) else { return };
        if is_rtx {
            return;
        }
        self.inputs[index].source = Some(head.ssrc);
        // Publishers begin with one layer of a picture and add the others when they know what the link carries.
        let section = self.inputs[index].agreed.section;
        let of_section = |input: &InboundTrack| input.agreed.section == section;
        self.is_heard.iter_mut().zip(&self.inputs).for_each(|(is_heard, input)| *is_heard |= of_section(input));
    }

    /// When keys were agreed.
    pub(super) const fn began_at(&self) -> Now {
        self.began_at
    }

    /// When it is not waited any longer; `None` while nothing was heard.
    pub(super) fn until(&self) -> Option<Now> {
        self.is_heard.contains(&true).then_some(self.until)
    }

    /// Whether there is nothing to wait for any more.
    pub(super) fn is_over(&self, now: Now) -> bool {
        let is_whole = !self.is_heard.contains(&false) || self.held.len() >= HELD_MAX;
        self.until().is_some_and(|until| is_whole || until <= now)
    }

    /// The tracks of which something has come, those of which nothing has, and what has come.
    pub(super) fn finish(self) -> (Vec<PublishTrack>, Vec<PublishTrack>, Vec<(Now, Bytes)>) {
        let all = self.inputs.into_iter().map(|input| input.agreed).zip(self.is_heard);
        let (heard, silent): (Vec<_>, Vec<_>) = all.partition(|(_, is_heard)| *is_heard);
        let bare = |inputs: Vec<(PublishTrack, bool)>| inputs.into_iter().map(|(input, _)| input).collect();
        (bare(heard), bare(silent), self.held)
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
    fn all_tracks_are_waited_for_and_then_no_longer() {
        let mut both = gathering(&[input(0, 96, None), input(1, 111, None)]);
        both.take(packet(96, 1), at(10));
        both.take(packet(96, 1), at(20));
        assert!(!both.is_over(at(20)));
        both.take(packet(111, 2), at(30));
        assert!(both.is_over(at(30)));
        let (heard, silent, held) = both.finish();
        assert_eq!((heard.len(), silent.len(), held.len()), (2, 0, 3));
        assert_eq!(held[1].0, at(20));
    }

    #[test]
    fn a_silent_track_is_left_out_after_a_while() {
        let mut one = gathering(&[input(0, 96, None), input(1, 111, None)]);
        assert!(!one.is_over(at(60_000)), "something has to come");
        one.take(packet(96, 1), at(10));
        one.take(packet(33, 5), at(11));
        assert_eq!(one.until(), Some(at(2_000)));
        assert!(!one.is_over(at(1_999)) && one.is_over(at(2_000)));
        let (heard, silent, _) = one.finish();
        assert_eq!((heard[0].section, silent[0].section), (0, 1));
    }

    #[test]
    fn layers_come_one_after_the_other() {
        let mut layers = gathering(&[input(0, 96, Some("l")), input(0, 96, Some("h"))]);
        layers.take(packet(96, 70), at(10));
        assert!(layers.is_over(at(10)));
        assert_eq!(layers.finish().0.len(), 2);
    }
}
