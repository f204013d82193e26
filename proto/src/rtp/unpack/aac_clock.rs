//! The timestamps of AAC in RTP.
//!
//! Some cameras declare a clock of 8 kHz for all audio, and count the samples of their 16 kHz AAC. Their audio would
//! run twice as fast as their video. Others declare 48 or 90 kHz. The sign is a timestamp that advances by exactly the
//! samples of each packet, although the clock is not the sample rate. Such timestamps are converted to the declared clock.

use crate::time::ClockRate;

/// Steps that must all count samples. Before that, a single other step ends the conversion.
const STEPS_TO_CONFIRM: u8 = 8;

#[derive(Debug)]
pub(super) struct AacClock {
    clock_rate: u32,
    sample_rate: u32,
    unit_samples: u32,
    /// The steps that counted samples. `None` once the declared clock is trusted.
    matching_steps: Option<u8>,
    /// The timestamp that the conversion leaves unchanged.
    anchor: Option<i64>,
    /// The last timestamp, and the units that had it.
    last: Option<(i64, u32)>,
}

impl AacClock {
    pub(super) const fn new(clock_rate: ClockRate, sample_rate: u32, unit_samples: u32) -> Self {
        let clock_rate = clock_rate.hertz();
        // If the two rates are close, the sample rate is as likely to be the wrong one.
        let is_suspect = sample_rate > clock_rate && sample_rate.is_multiple_of(clock_rate)
            || clock_rate > sample_rate.saturating_mul(2)
            || clock_rate == ClockRate::VIDEO.hertz();
        let matching_steps = if is_suspect { Some(0) } else { None };
        Self { clock_rate, sample_rate, unit_samples, matching_steps, anchor: None, last: None }
    }

    /// Sets the rate that an ADTS header gives. If the first packet disproves the SDP, its clock is suspect too.
    pub(super) const fn set_sample_rate(&mut self, sample_rate: u32) {
        if sample_rate != self.sample_rate {
            self.matching_steps = if self.anchor.is_none() { Some(0) } else { None };
        }
        self.sample_rate = sample_rate;
        self.unit_samples = 1024;
    }

    /// Notes a packet's timestamp, and returns it in ticks of the declared clock.
    pub(super) fn on_packet(&mut self, ticks: i64, follows_loss: bool) -> i64 {
        self.anchor.get_or_insert(ticks);
        let previous = self.last.take_if(|(last, _)| *last != ticks);
        self.last.get_or_insert((ticks, 0));
        if let (Some((last, units @ 1..)), Some(steps @ ..STEPS_TO_CONFIRM), false) =
            (previous, self.matching_steps, follows_loss)
        {
            let counts_samples = ticks.checked_sub(last) == i64::from(units).checked_mul(self.unit_samples.into());
            self.matching_steps = counts_samples.then_some(steps + 1);
        }
        self.corrected(ticks)
    }

    /// Adds the units that the last packet completed.
    pub(super) const fn count_units(&mut self, count: u32) {
        if let Some((_, units)) = &mut self.last {
            *units = units.saturating_add(count);
        }
    }

    pub(super) fn corrected(&self, ticks: i64) -> i64 {
        match (self.anchor, self.matching_steps) {
            (Some(anchor), Some(1..)) => anchor.saturating_add(self.to_ticks(i128::from(ticks) - i128::from(anchor))),
            _ => ticks,
        }
    }

    /// The timestamp of the unit at `index` in a packet.
    pub(super) fn ticks_of(&self, index: u64, ticks: i64) -> i64 {
        ticks.saturating_add(self.to_ticks(i128::from(index) * i128::from(self.unit_samples)))
    }

    fn to_ticks(&self, samples: i128) -> i64 {
        let ticks = samples * i128::from(self.clock_rate) / i128::from(self.sample_rate);
        ticks.clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counted_samples_are_converted_to_any_declared_clock() {
        for hertz in [8_000, 16_000, 48_000, 90_000] {
            let rate = ClockRate::new(hertz).unwrap();
            let mut clock = AacClock::new(rate, 16_000, 1024);
            for number in 0..20 {
                assert_eq!(rate.to_micros(clock.on_packet(number * 1024, false)), number * 64_000, "{hertz}");
                clock.count_units(1);
            }
        }
    }
}
