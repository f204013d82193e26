//! Opens TCP connections to host names, racing their addresses (Happy Eyeballs, RFC 8305).

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::sleep;
use weft_base::sys::NO_ROUTE_HINT;

/// The head start of each attempt over the next (RFC 8305 section 5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to the first address of `host` that answers, and disables Nagle's algorithm. An IPv6 literal may be in brackets.
/// The caller sets the deadline.
pub async fn dial(host: &str, port: u16) -> io::Result<TcpStream> {
    let stream = race_addresses(host, port, TcpStream::connect).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Like [`dial`], for any kind of connection.
pub async fn race_addresses<T, F>(host: &str, port: u16, connect: impl Fn(SocketAddr) -> F) -> io::Result<T>
where
    F: Future<Output = io::Result<T>>,
{
    let addresses = lookup_host((host.trim_matches(['[', ']']), port)).await?;
    race(alternate_families(addresses.collect()), connect).await.map_err(with_hint)
}

fn with_hint(error: io::Error) -> io::Error {
    match NO_ROUTE_HINT {
        Some(hint) if error.kind() == io::ErrorKind::HostUnreachable => {
            io::Error::new(error.kind(), format!("No route to host; if it is up, {hint}"))
        }
        _ => error,
    }
}

/// Alternates between IPv6 and IPv4, beginning with the resolver's first choice (RFC 8305 section 4).
fn alternate_families(mut addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    for index in 1..addresses.len() {
        let previous = addresses[index - 1].is_ipv6();
        if let Some(offset) = addresses[index..].iter().position(|address| address.is_ipv6() != previous) {
            addresses[index..=index + offset].rotate_right(1);
        }
    }
    addresses
}

/// Starts the next attempt when one fails or the latest has had its head start. The first success cancels the others.
async fn race<T, F>(addresses: Vec<SocketAddr>, connect: impl Fn(SocketAddr) -> F) -> io::Result<T>
where
    F: Future<Output = io::Result<T>>,
{
    let (mut waiting, mut attempts) = (addresses.into_iter(), FuturesUnordered::new());
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    loop {
        attempts.extend(waiting.next().map(&connect));
        tokio::select! {
            biased;
            finished = attempts.next() => match finished {
                Some(Ok(connection)) => return Ok(connection),
                Some(Err(error)) => last_error = error,
                None => return Err(last_error),
            },
            () = sleep(ATTEMPT_DELAY), if waiting.len() > 0 => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr, TcpListener};

    use tokio::time::Instant;

    use super::*;

    const NEVER: u64 = 1_000_000;

    /// Races simulated servers, each with its delay in ms and whether it accepts. Returns the winner and the time taken.
    async fn winner(servers: &[(u64, bool)]) -> (Option<u16>, u128) {
        let addresses = (0..).zip(servers).map(|(port, _)| (Ipv4Addr::LOCALHOST, port).into()).collect();
        let started = Instant::now();
        let won = race(addresses, |address| async move {
            let (delay, accepts) = servers[usize::from(address.port())];
            sleep(Duration::from_millis(delay)).await;
            if accepts { Ok(address.port()) } else { Err(io::ErrorKind::ConnectionRefused.into()) }
        });
        (won.await.ok(), started.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn dead_address_costs_only_its_head_start() {
        assert_eq!(winner(&[(NEVER, false), (10, true)]).await, (Some(1), 260));
        assert_eq!(winner(&[(NEVER, false), (NEVER, false), (10, true)]).await, (Some(2), 510));
    }

    #[tokio::test(start_paused = true)]
    async fn refusal_starts_the_next_attempt_at_once() {
        assert_eq!(winner(&[(5, false), (10, true)]).await, (Some(1), 15));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_address_can_still_win() {
        assert_eq!(winner(&[(900, true), (5, false), (NEVER, false)]).await, (Some(0), 900));
    }

    #[tokio::test(start_paused = true)]
    async fn fails_when_every_address_has_failed() {
        assert_eq!(winner(&[(400, false), (5, false)]).await, (None, 400));
        assert_eq!(winner(&[]).await, (None, 0));
    }

    #[test]
    fn families_alternate() {
        let v4 = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let v6 = |port| SocketAddr::from((Ipv6Addr::LOCALHOST, port));
        assert_eq!(alternate_families(vec![v6(1), v6(2), v6(3), v4(4), v4(5)]), [v6(1), v4(4), v6(2), v4(5), v6(3)]);
    }

    #[tokio::test]
    async fn connects_by_name() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        assert_eq!(dial("localhost", address.port()).await.unwrap().peer_addr().unwrap(), address);
    }
}
