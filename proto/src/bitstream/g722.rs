//! A decoder for ITU-T G.722 at 64 kbit/s: two ADPCM bands in each byte, which make two samples at 16 kHz.
//!
//! Upper-case names in comments are the blocks of section 6.2 of the recommendation.

/// The sample rate in Hz. RTP's clock runs at half of it (RFC 3551 section 4.5.2).
pub const SAMPLE_RATE: u32 = 16_000;

/// The magnitudes of the lower band's levels, for six and for four bits.
const LEVELS_6: [i32; 30] = [
    17, 54, 91, 130, 170, 211, 254, 300, 347, 396, 447, 501, 558, 618, 682, 750, 822, 899, 982, 1072, 1170, 1279, 1399,
    1535, 1689, 1873, 2088, 2376, 2738, 3101,
];
const LEVELS_4: [i32; 8] = [0, 150, 323, 530, 786, 1121, 1612, 2557];

/// The change of the lower band's logarithmic scale, for each level of four bits.
const LOW_STEPS: [i32; 8] = [-60, -30, 58, 172, 334, 538, 1198, 3042];

/// The level and the change of scale for each code of the upper band.
const HIGH_CODES: [(i32, i32); 4] = [(-926, 798), (-202, -214), (926, 798), (202, -214)];

/// 2048 × 2^(n/32).
const POWERS: [i32; 32] = [
    2048, 2093, 2139, 2186, 2233, 2282, 2332, 2383, 2435, 2489, 2543, 2599, 2656, 2714, 2774, 2834, 2896, 2960, 3025,
    3091, 3158, 3228, 3298, 3371, 3444, 3520, 3597, 3676, 3756, 3838, 3922, 4008,
];

/// The even coefficients of the quadrature mirror filter. The odd ones are the same in reverse.
const QMF: [i32; 12] = [3, -11, 12, 32, -210, 951, 3876, -805, 362, -156, 53, -11];

/// Decodes one stream.
#[derive(Clone, Debug, Default)]
pub struct G722Decoder {
    low: SubBand,
    high: SubBand,
    /// The latest sums and differences of the bands, oldest first.
    history: [(i32, i32); 12],
}

/// The adaptive predictor and scale of one band. Histories start with the newest value.
#[derive(Clone, Debug, Default)]
struct SubBand {
    estimate: i32,
    zero_estimate: i32,
    log_scale: i32,
    poles: [i32; 2],
    zeros: [i32; 6],
    differences: [i32; 6],
    partials: [i32; 2],
    last_signal: i32,
}

impl G722Decoder {
    /// Decodes a byte into two samples.
    pub fn decode(&mut self, byte: u8) -> [i16; 2] {
        let (low_code, high_code) = (usize::from(byte & 63), usize::from(byte >> 6));
        let fine = match low_code {
            0..=3 => -LEVELS_6[0],
            4..=31 => -LEVELS_6[33 - low_code],
            32..=61 => LEVELS_6[61 - low_code],
            _ => -LEVELS_6[63 - low_code],
        };
        // The predictor sees only four bits, so that the other two can carry data.
        let (sign, coarse) = match low_code >> 2 {
            0 => (0, 0),
            code @ 1..=7 => (-1, 8 - code),
            code => (1, 15 - code),
        };
        let scale = self.low.scale(8);
        let low = (self.low.estimate + ((scale * fine) >> 12)).clamp(-16_384, 16_383);
        self.low.adapt((scale * sign * LEVELS_4[coarse]) >> 12, LOW_STEPS[coarse], 18_432);

        let (level, step) = HIGH_CODES[high_code];
        let difference = (self.high.scale(10) * level) >> 12;
        let high = (self.high.estimate + difference).clamp(-16_384, 16_383);
        self.high.adapt(difference, step, 22_528);

        self.history.rotate_left(1);
        self.history[11] = (low + high, low - high);
        let first: i32 = self.history.iter().zip(QMF.iter().rev()).map(|((_, difference), tap)| difference * tap).sum();
        let second: i32 = self.history.iter().zip(QMF).map(|((sum, _), tap)| sum * tap).sum();
        [first, second].map(|sample| saturate(sample >> 11) as i16)
    }
}

impl SubBand {
    /// SCALEL and SCALEH.
    const fn scale(&self, shift: i32) -> i32 {
        let power = POWERS[(self.log_scale >> 6 & 31) as usize];
        (power << (self.log_scale >> 11) >> shift) << 2
    }

    /// Updates the scale and the predictor with a quantised difference.
    fn adapt(&mut self, difference: i32, step: i32, log_scale_max: i32) {
        // LOGSCL and LOGSCH.
        self.log_scale = (((self.log_scale * 127) >> 7) + step).clamp(0, log_scale_max);

        // PARREC, UPPOL2 and UPPOL1.
        let partial = saturate(self.zero_estimate + difference);
        let agreement = |a: i32, b: i32| if (a < 0) == (b < 0) { 1 } else { -1 };
        let [with_last, with_earlier] = self.partials.map(|old| agreement(partial, old));
        let [first, second] = self.poles;
        let pull = saturate(-with_last * saturate(first << 2)) >> 7;
        let second = (pull + with_earlier * 128 + ((second * 32_512) >> 15)).clamp(-12_288, 12_288);
        let first = (with_last * 192 + ((first * 32_640) >> 15)).clamp(second - 15_360, 15_360 - second);
        (self.poles, self.partials) = ([first, second], [partial, self.partials[0]]);

        // UPZERO.
        let gain = if difference == 0 { 0 } else { 128 };
        for (zero, old) in self.zeros.iter_mut().zip(self.differences) {
            *zero = saturate(agreement(difference, old) * gain + ((*zero * 32_640) >> 15));
        }
        self.differences.rotate_right(1);
        self.differences[0] = difference;

        // RECONS, FILTEP, FILTEZ and PREDIC.
        let signal = saturate(self.estimate + difference);
        let weigh = |coefficient: i32, value: i32| (coefficient * saturate(value * 2)) >> 15;
        let pole_estimate = saturate(weigh(first, signal) + weigh(second, self.last_signal));
        self.zero_estimate =
            saturate(self.zeros.iter().zip(self.differences).map(|(zero, old)| weigh(*zero, old)).sum());
        (self.estimate, self.last_signal) = (saturate(pole_estimate + self.zero_estimate), signal);
    }
}

fn saturate(value: i32) -> i32 {
    value.clamp(i16::MIN.into(), i16::MAX.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are ffmpeg's. The input is noise, which reaches every code and limit.
    #[test]
    fn noise_decodes_as_in_ffmpeg() {
        let mut decoder = G722Decoder::default();
        let bytes = (0..20_000u32).map(|n| (n.wrapping_mul(n).wrapping_mul(2_654_435_761) >> 24) as u8);
        let samples: Vec<u8> = bytes.flat_map(|byte| decoder.decode(byte)).flat_map(i16::to_le_bytes).collect();
        assert_eq!(crc32fast::hash(&samples), 0x319e_f096);
    }
}
