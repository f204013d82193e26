//! A safe wrapper of the encoder of libopus.

use std::ptr::NonNull;

use unsafe_libopus::{
    OPUS_APPLICATION_AUDIO, OPUS_OK, OPUS_SET_BITRATE_REQUEST, OPUS_SET_COMPLEXITY_REQUEST, OpusEncoder,
    opus_encode_float, opus_encoder_create, opus_encoder_ctl, opus_encoder_destroy, opus_strerror,
};

use super::OUTPUT_RATE;

/// The lowest value at which the encoder analyses tonality. Without that, low tones have 4 dB more noise.
const COMPLEXITY: i32 = 7;

/// Encodes stereo at the output rate.
pub(super) struct LibopusEncoder(NonNull<OpusEncoder>);

impl LibopusEncoder {
    pub(super) fn new(bitrate: u32) -> Result<Self, String> {
        let rate = OUTPUT_RATE.hertz().cast_signed();
        let mut code = OPUS_OK;
        // SAFETY: the only pointer is to `code`, which outlives the call.
        let state = unsafe { opus_encoder_create(rate, 2, OPUS_APPLICATION_AUDIO, &raw mut code) };
        let encoder = Self(NonNull::new(state).ok_or_else(|| opus_strerror(code))?);
        let settings = [(OPUS_SET_BITRATE_REQUEST, bitrate.cast_signed()), (OPUS_SET_COMPLEXITY_REQUEST, COMPLEXITY)];
        for (request, value) in settings {
            // SAFETY: the state is valid until `drop`, and both requests take one `i32`.
            let code = unsafe { opus_encoder_ctl!(encoder.0.as_ptr(), request, value) };
            if code != OPUS_OK {
                return Err(opus_strerror(code).into());
            }
        }
        Ok(encoder)
    }

    /// Encodes one frame of interleaved samples into `packet`, and returns its length.
    pub(super) fn encode(&mut self, samples: &[f32], packet: &mut [u8]) -> Result<usize, String> {
        let count = i32::try_from(samples.len() / 2).map_err(|error| error.to_string())?;
        let capacity = i32::try_from(packet.len()).unwrap_or(i32::MAX);
        // SAFETY: the state is valid and borrowed exclusively. The call reads `count` samples for each of two channels
        // and writes at most `capacity` bytes, and the slices are at least that long.
        let length =
            unsafe { opus_encode_float(self.0.as_ptr(), samples.as_ptr(), count, packet.as_mut_ptr(), capacity) };
        usize::try_from(length).map_err(|_| opus_strerror(length).into())
    }
}

impl Drop for LibopusEncoder {
    fn drop(&mut self) {
        // SAFETY: the state came from `opus_encoder_create`, and is not used again.
        unsafe { opus_encoder_destroy(self.0.as_ptr()) }
    }
}
