//! Runs a source that listens. The socket is also read while the path is claimed, because senders do not wait.

use std::convert::Infallible;
use std::pin::pin;

use futures_util::FutureExt;
use futures_util::future::Fuse;
use tokio::time::{Instant, sleep_until};
use weft_serve::pull::{PullContext, SourceEnd, publication_end};

use super::address::ListenAddress;
use super::payload::SocketInput;
use super::socket::SourceSocket;

/// Publishes what arrives, and returns the reason it ended.
pub(super) async fn run(
    pull: &PullContext,
    address: &ListenAddress,
    mut socket: SourceSocket,
    mut input: impl SocketInput,
) -> SourceEnd {
    let Err(end) = receive(pull, address.limits_senders(), &mut socket, &mut input).await;
    pull.record.set_has_sender(false);
    input.finish(pull.fabric.clock().now());
    end
}

async fn receive(
    pull: &PullContext,
    limits_senders: bool,
    socket: &mut SourceSocket,
    input: &mut impl SocketInput,
) -> Result<Infallible, SourceEnd> {
    let clock = pull.fabric.clock();
    let (mut claim, mut timer) = (pin!(Fuse::terminated()), pin!(sleep_until(Instant::now())));
    let mut has_data = false;
    loop {
        let now = clock.now();
        if let Some(tracks) = input.advance(now)? {
            claim.set(pull.claim(tracks).fuse());
        }
        let silent_at = input.last_media().after(pull.read_timeout);
        if silent_at <= now {
            return Err(SourceEnd::Silent(match () {
                () if input.is_scrambled() => "the program is scrambled",
                () if has_data && input.publication().is_none() => "the data is not in the expected format",
                () => "no media",
            }));
        }
        let due = Instant::from_std(clock.instant(input.next_timeout().map_or(silent_at, |at| at.min(silent_at))));
        // A timer that fires early costs less than moving it for every datagram.
        if timer.is_elapsed() || due < timer.deadline() {
            timer.as_mut().reset(due);
        }
        tokio::select! {
            biased;
            () = pull.stop.cancelled() => return Err(SourceEnd::Stopped),
            end = publication_end(input.publication()) => return Err(end),
            claimed = &mut claim => input.begin(claimed?, clock.now()),
            () = &mut timer => {}
            received = socket.read() => {
                let now = clock.now();
                socket.drain(received?, |bytes, sender| {
                    if limits_senders || sender.is_none_or(|sender| pull.authenticator.admits_sender(&pull.path, sender)) {
                        has_data = true;
                        input.push(bytes, sender, now);
                    }
                });
                pull.record.set_has_sender(has_data);
            }
        }
    }
}
