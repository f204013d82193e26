//! A reader that only has to stay connected.

use std::sync::mpsc::{self, Sender, TryRecvError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::Player;

/// Discards a stream until it is dropped. The server closes a [`Player`] that nobody reads from after `writeTimeout`.
#[derive(Debug)]
pub struct BackgroundPlayer(Option<(Sender<()>, JoinHandle<()>)>);

impl Player {
    /// Keeps reading on another thread.
    pub fn in_background(mut self) -> BackgroundPlayer {
        let (running, stop) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            let soon = || Instant::now() + Duration::from_millis(100);
            while stop.try_recv() == Err(TryRecvError::Empty) && self.next(soon()).is_ok() {}
        });
        BackgroundPlayer(Some((running, thread)))
    }
}

impl Drop for BackgroundPlayer {
    fn drop(&mut self) {
        if let Some((running, thread)) = self.0.take() {
            drop(running);
            let _ = thread.join();
        }
    }
}
