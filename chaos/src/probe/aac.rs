//! Silent AAC-LC at 48 kHz in stereo. Every frame is identical.

/// A `raw_data_block` (ISO/IEC 14496-3, 4.4.2.1): a channel pair without spectral data.
pub const SILENCE: [u8; 6] = [0x21, 0x10, 0x04, 0x60, 0x8c, 0x1c];

/// AudioSpecificConfig: AAC-LC, 48 kHz, two channels.
pub const CONFIG: [u8; 2] = [0x11, 0x90];

/// Samples per second.
pub const RATE: u32 = 48_000;

/// Samples per frame.
pub const FRAME_SAMPLES: u32 = 1_024;
