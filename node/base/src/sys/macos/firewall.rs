//! The command that lets this program through the application firewall.

const TOOL: &str = "/usr/libexec/ApplicationFirewall/socketfilterfw";

/// Returns the same command for all ports, because the firewall has rules only for programs.
pub fn allow(_: &str, _: &[String]) -> String {
    let program = std::env::current_exe().unwrap_or_else(|_| "weft".into());
    let program = program.to_string_lossy().replace('\'', r"'\''");
    format!("{TOOL} --add '{program}' && {TOOL} --unblockapp '{program}'")
}
