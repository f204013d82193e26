//! Child processes that end with their test.

use std::fmt::Display;
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use weft_chaos::load::{ProcessSample, ProcessSampler};

use crate::sys::Signal;
use crate::{failure, wait};

/// The limit on captured output per child.
const LOG_BYTES_MAX: usize = 4 << 20;

/// Lines of each child's output that a failed test shows.
const TAIL_LINES: usize = 60;

/// How long the rest of an ended child's output is awaited. A grandchild may hold the pipe open.
const DRAIN_MAX: Duration = Duration::from_millis(300);

/// Name and output of the children of this process, for a test that hangs.
static LOGS: Mutex<Vec<(String, Weak<Mutex<String>>)>> = Mutex::new(Vec::new());

/// A running child. On drop, it is killed and reaped, and fails the test if it has reported a panic.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    log: Arc<Mutex<String>>,
    /// The first panic in its output, even beyond the kept part.
    panic: Arc<OnceLock<String>>,
    listeners: Vec<JoinHandle<()>>,
    expects_panic: bool,
}

impl Process {
    /// Starts `command`. Its output is kept. It dies with the thread that started it.
    pub fn start(name: impl Into<String>, command: Command) -> Self {
        Self::observed(name, command, |_| {})
    }

    /// Like [`Self::start`], and passes each line of its standard output to `observer`, even beyond the kept part.
    pub fn observed(
        name: impl Into<String>,
        mut command: Command,
        observer: impl FnMut(&str) + Send + 'static,
    ) -> Self {
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        weft_chaos::kill_with_parent(&mut command);
        let mut child = command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}"));
        let log = Arc::new(Mutex::new(String::new()));
        let panic = Arc::<OnceLock<String>>::default();
        let listeners = vec![
            listen(child.stdout.take().expect("a pipe"), log.clone(), panic.clone(), observer),
            listen(child.stderr.take().expect("a pipe"), log.clone(), panic.clone(), |_| {}),
        ];
        let name = name.into();
        LOGS.lock().expect("nothing panics with the list held").push((name.clone(), Arc::downgrade(&log)));
        Self { name, child, log, panic, listeners, expects_panic: false }
    }

    /// For a test that provokes a panic: waits until the child reports one, which then does not fail the test.
    pub fn expect_panic(&mut self, seconds: u64) {
        self.expects_panic = true;
        wait::until(format_args!("{} to panic", self.name), seconds, || self.panic.get().map(drop));
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The output so far.
    pub fn log(&self) -> String {
        self.log.lock().expect("no listener panics").clone()
    }

    /// All output of a child that has ended without leaving a process behind.
    pub fn final_log(&self) -> String {
        wait::until("the end of the output", 20, || self.listeners.iter().all(JoinHandle::is_finished).then_some(()));
        self.log()
    }

    /// How it ended, if it has.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child can be waited for")
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) {
        weft_chaos::signal(self.pid(), signal);
    }

    /// Waits for the child to exit. On timeout, panics with its output.
    pub fn wait(&mut self, seconds: u64) -> ExitStatus {
        let (name, log) = (self.name.clone(), self.log.clone());
        let said = std::fmt::from_fn(|f| write!(f, "{name} to end; it said:\n{}", log.lock().expect("kept")));
        wait::until(&said, seconds, || self.ended())
    }

    /// Waits until the output satisfies `is_enough`. Panics with the output if the child exits or time runs out.
    pub fn wait_output(&mut self, what: impl Display, seconds: u64, is_enough: impl Fn(&str) -> bool) {
        let (name, log) = (self.name.clone(), self.log.clone());
        let said = std::fmt::from_fn(|f| write!(f, "{what}; {name} said:\n{}", log.lock().expect("kept")));
        wait::until(&said, seconds, || {
            let is_enough = is_enough(&self.log());
            if !is_enough {
                self.assert_running();
            }
            is_enough.then_some(())
        });
    }

    /// Panics with the output if the child has exited.
    pub fn assert_running(&mut self) {
        if let Some(status) = self.ended() {
            panic!("{} ended with {status}; it said:\n{}", self.name, self.log());
        }
    }

    /// Panics with the output if the child has failed. A clean exit is fine, as at the end of a file.
    pub fn assert_not_failed(&mut self) {
        if self.ended().is_some_and(|status| !status.success()) {
            self.assert_running();
        }
    }

    /// The CPU time used.
    pub fn processor_time(&self) -> Duration {
        self.usage().cpu
    }

    /// Resident memory in bytes.
    pub fn memory(&self) -> u64 {
        self.usage().rss
    }

    fn usage(&self) -> ProcessSample {
        let sample = ProcessSampler::new(&[self.pid()]).and_then(|sampler| sampler.sample());
        // A process that has exited but is not reaped yet has no memory.
        sample.ok().filter(|sample| sample.rss > 0).unwrap_or_else(|| panic!("{} is gone", self.name))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.ended().is_none() {
            self.signal(Signal::Kill);
            let _ = self.child.wait();
        }
        let limit = Instant::now() + DRAIN_MAX;
        while !self.listeners.iter().all(JoinHandle::is_finished) && Instant::now() < limit {
            std::thread::sleep(Duration::from_millis(1));
        }
        let panic = self.panic.get().filter(|_| !self.expects_panic);
        if std::thread::panicking() || panic.is_some() {
            print_tail(&self.name, &self.log);
        }
        if let Some(panic) = panic {
            failure::fatal(&format!("{}: {panic}", self.name));
        }
    }
}

/// The code a process ended with; a signal is an error.
pub fn code(status: ExitStatus) -> Result<i32, String> {
    status.code().ok_or_else(|| format!("killed by {status}"))
}

/// Prints the last output of every child that is still there.
pub(crate) fn print_tails() {
    for (name, log) in LOGS.lock().expect("nothing panics with the list held").iter() {
        if let Some(log) = log.upgrade() {
            print_tail(name, &log);
        }
    }
}

#[expect(clippy::print_stderr, reason = "it goes into the log of a failed test")]
fn print_tail(name: &str, log: &Mutex<String>) {
    let log = log.lock().unwrap_or_else(PoisonError::into_inner);
    let lines: Vec<&str> = log.lines().collect();
    eprintln!("--- last output of {name}:\n{}", lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n"));
}

fn listen(
    pipe: impl Read + Send + 'static,
    log: Arc<Mutex<String>>,
    panic: Arc<OnceLock<String>>,
    mut observer: impl FnMut(&str) + Send + 'static,
) -> JoinHandle<()> {
    std::thread::spawn(move || {
        let mut lines = BufReader::new(pipe);
        let mut line = Vec::new();
        while lines.read_until(b'\n', &mut line).is_ok_and(|bytes| bytes > 0) {
            let text = String::from_utf8_lossy(&line);
            observer(&text);
            if let Some(found) = failure::find_panic(&text) {
                panic.get_or_init(|| found.to_owned());
            }
            let mut log = log.lock().expect("no test panics with the log held");
            if log.len() < LOG_BYTES_MAX {
                log.push_str(&text);
            }
            line.clear();
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::panic_message;

    const PANIC: &str = "thread 'worker-0' (7) panicked at node/src/x.rs:1:1:";

    /// A child that has run `script`, then printed a panic, and exited with 0.
    fn panicked_after(script: &str) -> Process {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("{script}; echo \"{PANIC}\" >&2")]);
        let mut process = Process::start("node a", command);
        wait::until("the panic", 30, || process.panic.get().map(drop));
        assert!(process.wait(30).success());
        process
    }

    #[test]
    fn panic_in_a_log_fails_the_test() {
        for script in ["true", &format!("yes $(seq 100) | head -c {} >&2; echo >&2", LOG_BYTES_MAX + 1000)] {
            let process = panicked_after(script);
            assert_eq!(panic_message(|| drop(process)), format!("node a: {PANIC}"));
        }
    }

    #[test]
    fn expected_panic_is_tolerated() {
        let mut process = panicked_after("true");
        process.expect_panic(30);
        assert!(process.panic.get().is_some_and(|found| found == PANIC));
    }
}
