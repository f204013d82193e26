//! The parts of [`unix`](super::unix) that are specific to Linux.

#[allow(unreachable_pub, reason = "`sys::datagrams` wraps it")]
pub(super) mod datagrams;
pub mod firewall;
pub mod log_socket;
pub(super) mod machine;
pub(crate) mod port_table;
pub(super) mod process;
pub(super) mod resources;
pub(crate) mod service;
pub(super) mod socket;
pub mod usage;

#[cfg(test)]
mod tests {
    use std::process::Command;

    use crate::sys::{datagrams, socket};

    const SWITCH: &str = "TEST_WEFT_PORTABLE";

    #[tokio::test]
    async fn switch_disables_linux_features() {
        let is_on = std::env::var(SWITCH).is_ok_and(|value| value == "1");
        let udp = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let tcp = tokio::net::TcpSocket::new_v4().unwrap();
        let send = (udp.local_addr().unwrap(), &b"x"[..], None);
        let features = [
            datagrams::send_batch(&udp, std::iter::once(send)).is_ok(),
            datagrams::may_segment(),
            socket::set_read_threshold(&tcp, 1).is_ok(),
            socket::spreads_peers(),
        ];
        assert_eq!(features, [!is_on; 4]);
        if !is_on {
            // A process reads the switch only once.
            let mut again = Command::new(std::env::current_exe().unwrap());
            let output = again.arg("switch_disables_linux_features").env(SWITCH, "1").output().unwrap();
            let report = String::from_utf8_lossy(&output.stdout);
            assert!(report.contains("ok. 1 passed"), "{report}");
        }
    }
}
