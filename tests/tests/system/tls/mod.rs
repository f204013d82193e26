//! HTTPS, automatic certificates, and the commands that speak TLS.

mod certificates_come_by_acme;
mod commands_speak_https_and_log_in;
mod https_ports_redirect_and_reload;
mod pebble;

use std::process::Command;

use weft_tests::server::Server;
use weft_tests::{http, tools, wait};

/// A node with HTTPS on every HTTP port. It gets that by a reload, for the harness waits for a plain API.
fn encrypted_server(more: &str) -> Server {
    let server = Server::with("hlsEncryption: yes\nwebrtcEncryption: yes");
    let keys = format!("apiEncryption: yes\nhlsEncryption: yes\nwebrtcEncryption: yes\n{more}");
    server.rewrite(&server.ports().configuration(&keys));
    wait::until("HTTPS", 30, || http::get(server.api_address(), "/health").ok().filter(|answer| answer.status == 307));
    server
}

/// `weft` with these words as its arguments.
fn weft(line: &str) -> Command {
    let mut command = Command::new(tools::weft());
    command.args(line.split(' '));
    command
}

/// Runs a command, which must end with this code and say this.
#[track_caller]
fn expect(command: &mut Command, code: i32, part: &str) {
    let output = command.output().expect("run a command");
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(code) && said.contains(part), "{command:?}: {}\n{said}", output.status);
}

/// As Windows saves "Unicode".
fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}
