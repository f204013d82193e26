//! Reads process CPU time, memory usage and CPU steal time from `/proc`.

use std::fs;
use std::io;
use std::time::Duration;

/// Samples the resource usage of a set of processes.
#[derive(Clone, Debug)]
pub struct ProcessSampler {
    pids: Vec<u32>,
    tick: Duration,
    page: u64,
}

/// Resource usage, summed over all sampled processes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessSample {
    /// User and system time since the processes started.
    pub cpu: Duration,
    /// Resident memory in bytes.
    pub rss: u64,
}

impl ProcessSampler {
    /// Creates a sampler and takes a first sample, so that an invalid pid is reported early.
    pub fn new(pids: &[u32]) -> io::Result<Self> {
        // SAFETY: sysconf takes no pointers.
        let page = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
        let sampler = Self { pids: pids.to_vec(), tick: tick(), page: u64::try_from(page).unwrap_or(4_096) };
        sampler.sample().map(|_| sampler)
    }

    /// Reads the current CPU time and resident memory.
    pub fn sample(&self) -> io::Result<ProcessSample> {
        let mut sum = ProcessSample::default();
        for pid in &self.pids {
            let text = fs::read_to_string(format!("/proc/{pid}/stat"))?;
            let (ticks, pages) = parse(&text).ok_or(io::ErrorKind::InvalidData)?;
            sum.cpu += self.tick * u32::try_from(ticks).unwrap_or(u32::MAX);
            sum.rss += pages * self.page;
        }
        Ok(sum)
    }
}

/// Returns this virtual machine's CPU steal time since boot, summed over all cores.
pub(crate) fn stolen_time() -> Duration {
    let ticks = fs::read_to_string("/proc/stat").ok().as_deref().and_then(stolen_ticks);
    tick().mul_f64(ticks.unwrap_or(0) as f64)
}

/// Parses the eighth value on the first line of `/proc/stat` (proc_stat(5)).
fn stolen_ticks(stat: &str) -> Option<u64> {
    stat.lines().next()?.split_whitespace().nth(8)?.parse().ok()
}

/// Returns the length of a clock tick, the unit of times in `/proc`.
fn tick() -> Duration {
    // SAFETY: sysconf takes no pointers.
    let hertz = unsafe { libc::sysconf(libc::_SC_CLK_TCK) };
    Duration::from_secs(1) / u32::try_from(hertz).unwrap_or(100).max(1)
}

/// Parses utime + stime and rss from `/proc/PID/stat` (proc(5)). The name in parentheses may contain any character.
fn parse(stat: &str) -> Option<(u64, u64)> {
    let (_, rest) = stat.rsplit_once(')')?;
    // `rest` starts at field 3 of the man page, the state.
    let field = |number: usize| rest.split_whitespace().nth(number - 3)?.parse::<u64>().ok();
    Some((field(14)? + field(15)?, field(24)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_stat_with_unusual_names() {
        let stat = "7 (a) b (c) S 1 7 7 0 -1 4194560 1 2 3 4 250 50 9 9 20 0 1 0 5 1000 321 18446744073709551615 1";
        assert_eq!(parse(stat), Some((300, 321)));
        assert_eq!(parse("7 nothing"), None);
    }

    #[test]
    fn parses_total_steal_time() {
        assert_eq!(stolen_ticks("cpu  1 2 3 4 5 6 7 145 9 10\ncpu0 1 2 3 4 5 6 7 70 9 10\n"), Some(145));
        assert_eq!(stolen_ticks("cpu  1 2 3 4\ncpu0 1 2 3 4\n"), None);
    }

    #[test]
    fn samples_own_process() {
        let own = std::process::id();
        let sample = ProcessSampler::new(&[own]).unwrap().sample().unwrap();
        assert!(sample.rss > 100_000);
        let twice = ProcessSampler::new(&[own, own]).unwrap().sample().unwrap();
        assert!(twice.rss > sample.rss * 3 / 2 && twice.cpu >= sample.cpu * 2);
        assert!(ProcessSampler::new(&[own, u32::MAX]).is_err());
    }
}
