//! The commands that open ports in this machine's firewall.

use std::path::Path;

/// Returns the command for ufw or firewalld if one is installed, or else for nftables. `protocol` is `tcp` or `udp`.
pub fn allow(protocol: &str, ports: &[String]) -> String {
    let is_installed = |name| ["/usr/sbin", "/usr/bin"].iter().any(|folder| Path::new(folder).join(name).exists());
    if is_installed("ufw") {
        format!("ufw allow {}/{protocol}", ports.join(","))
    } else if is_installed("firewall-cmd") {
        let flags: Vec<_> = ports.iter().map(|port| format!("--add-port={port}/{protocol}")).collect();
        format!("firewall-cmd --permanent {} && firewall-cmd --reload", flags.join(" "))
    } else {
        format!("nft insert rule inet filter input {protocol} dport '{{ {} }}' accept", ports.join(", "))
    }
}
