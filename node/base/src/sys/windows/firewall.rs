//! The commands that open ports in Windows Defender Firewall.

/// Returns a PowerShell command. `protocol` is `tcp` or `udp`.
pub fn allow(protocol: &str, ports: &[String]) -> String {
    let (protocol, ports) = (protocol.to_uppercase(), ports.join(","));
    format!("New-NetFirewallRule -DisplayName 'Weft {protocol}' -Action Allow -Protocol {protocol} -LocalPort {ports}")
}
