//! Searches the networks of this machine for cameras with WS-Discovery. The probes carry no login.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use socket2::SockRef;
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;
use weft_proto::onvif::device::ENTRY_POINT;
use weft_proto::onvif::discovery::{DEVICE_TYPES, GROUP, ProbeMatch, probe};
use weft_serve::camera::DiscoveredCamera;

/// Datagrams get lost, so the probes are sent this often. Cameras delay their answers by up to half a second.
const ROUNDS: u32 = 3;
const ROUND_LENGTH: Duration = Duration::from_millis(800);

/// The most cameras in a result.
const CAMERAS_MAX: usize = 1024;

const DATAGRAM_BYTES_MAX: usize = 16 << 10;

type FoundCameras = BTreeMap<SocketAddr, DiscoveredCamera>;

/// Returns the cameras in the order of their addresses. Fails only if no network can be searched.
pub async fn discover() -> io::Result<Vec<DiscoveredCamera>> {
    let addresses = if_addrs::get_if_addrs()?.into_iter().filter_map(|interface| match interface.ip() {
        IpAddr::V4(address) if !address.is_loopback() => Some(address),
        _ => None,
    });
    let results = join_all(addresses.map(search)).await.into_iter();
    let merged = results.reduce(|all, next| match (all, next) {
        (Ok(all), Ok(next)) => Ok(all.into_iter().chain(next).collect()),
        (all, next) => all.or(next),
    });
    let found = merged.unwrap_or_else(|| Err(io::Error::other("it has no IPv4 network")))?;
    Ok(found.into_values().take(CAMERAS_MAX).collect())
}

async fn search(interface: Ipv4Addr) -> io::Result<FoundCameras> {
    let socket = UdpSocket::bind((interface, 0)).await?;
    SockRef::from(&socket).set_multicast_if_v4(&interface)?;
    let (mut found, mut buffer) = (FoundCameras::new(), vec![0; DATAGRAM_BYTES_MAX]);
    for _ in 0..ROUNDS {
        for device_type in DEVICE_TYPES {
            socket.send_to(probe(&Uuid::new_v4().to_string(), device_type).as_bytes(), GROUP).await?;
        }
        let end = Instant::now() + ROUND_LENGTH;
        while Instant::now() < end && found.len() < CAMERAS_MAX {
            let Ok(Ok((length, sender))) = timeout_at(end, socket.recv_from(&mut buffer)).await else { continue };
            found.extend(ProbeMatch::read(&buffer[..length], sender.ip()).map(|answer| describe(answer, sender.ip())));
        }
    }
    Ok(found)
}

/// The host is the answer's sender, so that no device can have a password sent elsewhere.
fn describe(ProbeMatch { address, name, model }: ProbeMatch, sender: IpAddr) -> (SocketAddr, DiscoveredCamera) {
    let host = SocketAddr::new(sender, address.port);
    let scheme = address.scheme.replace("http", "onvif");
    let is_plain = address.target.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/_-.".contains(&byte));
    let target =
        if is_plain && address.target != ENTRY_POINT && address.target.len() < 100 { &address.target } else { "" };
    (host, DiscoveredCamera { source: format!("{scheme}://{host}{target}"), name, model })
}
