//! `MPEG-4 Audio LATM` (RFC 6416): extracts plain AAC from the LATM elements in RTP payloads.

use bytes::{Bytes, BytesMut};

use super::config;
use crate::bitstream::aac::AudioSpecificConfig;
use crate::bitstream::latm::{LABEL, StreamMuxConfig, access_units, is_configured_in_band};
use crate::media::{Codec, OpaqueConfig, Payload, Track, Unit};

/// Returns the codec of the reassembled track. Returns `None` if it is unsupported, or if neither the SDP (RFC 6416
/// section 7.3) nor the stream has provided a configuration yet.
pub fn codec(opaque: &OpaqueConfig) -> Option<Codec> {
    signalled(opaque).map(|config| Codec::Aac(config.aac))
}

fn signalled(opaque: &OpaqueConfig) -> Option<StreamMuxConfig> {
    if opaque.label != LABEL {
        return None;
    }
    // An in-band configuration is more recent than the SDP's.
    let in_band = opaque.in_band.as_ref().and_then(|config| StreamMuxConfig::parse(config).ok());
    in_band.or_else(|| StreamMuxConfig::parse(&config(opaque)?).ok())
}

/// Extracts access units from LATM elements.
#[derive(Clone, Debug)]
pub(super) struct LatmDepacketizer {
    /// Whether elements may also carry a configuration (`cpresent`, on by default).
    in_band: bool,
    signalled: StreamMuxConfig,
    current: Option<StreamMuxConfig>,
    /// The duration of an access unit in ticks.
    ticks: i64,
}

impl LatmDepacketizer {
    pub(super) fn new(track: &Track) -> Option<Self> {
        let Codec::Opaque(opaque) = &track.codec else { return None };
        let signalled = signalled(opaque)?;
        let samples = AudioSpecificConfig::parse(&signalled.aac.asc).ok()?.frame_samples;
        let hertz = i64::from(track.clock_rate.hertz());
        Some(Self {
            in_band: is_configured_in_band(opaque),
            ticks: i64::from(samples) * hertz / i64::from(signalled.aac.sample_rate.max(1)),
            current: Some(signalled.clone()),
            signalled,
        })
    }

    /// Emits the access units of an element. Drops them if their configuration differs from the signalled one.
    pub(super) fn take(&mut self, unit: &Unit, payloads: &[Payload], mut out: impl FnMut(Unit)) {
        let Ok(found) = access_units(&mut self.current, self.in_band, &joined(payloads)) else { return };
        if self.current.as_ref().is_none_or(|current| current.aac != self.signalled.aac) {
            return;
        }
        let times = (0..).map(|index: i64| index * self.ticks);
        for (bytes, after) in found.into_iter().zip(times).filter(|(bytes, _)| !bytes.is_empty()) {
            out(Unit {
                pts: unit.pts.saturating_add(after),
                dts: unit.dts.saturating_add(after),
                marker: false,
                payload: Payload::single(bytes),
                ..unit.clone()
            });
        }
    }
}

/// Concatenates the payloads, without copying if there is only one slice.
fn joined(payloads: &[Payload]) -> Bytes {
    let mut slices = payloads.iter().flat_map(Payload::frames).flat_map(|frame| frame.slices());
    match (slices.next(), slices.next()) {
        (Some(only), None) => only.clone(),
        _ => {
            let mut whole = BytesMut::with_capacity(payloads.iter().map(Payload::len).sum());
            let slices = payloads.iter().flat_map(Payload::frames).flat_map(|frame| frame.slices());
            slices.for_each(|slice| whole.extend_from_slice(slice));
            whole.freeze()
        }
    }
}

#[cfg(test)]
#[path = "latm_tests.rs"]
mod tests;
