//! HTTPS, automatic certificates, and TLS in the command-line tools.

mod acme;
mod https_commands;
mod https_ports;
mod pebble;
mod renewals;

use std::process::Command;

use weft_tests::server::Server;
use weft_tests::{http, tools, wait};

/// Starts a node with HTTPS on every HTTP port. A reload enables it on the API, because the harness waits for plain
/// HTTP.
fn encrypted_server(more: &str) -> Server {
    let server = Server::with("hlsEncryption: yes\nwebrtcEncryption: yes");
    let keys = format!("apiEncryption: yes\nhlsEncryption: yes\nwebrtcEncryption: yes\n{more}");
    server.rewrite(&server.ports().configuration(&keys));
    wait::until("HTTPS", 30, || http::get(server.api_address(), "/health").ok().filter(|answer| answer.status == 307));
    server
}

/// Builds a `weft` command from space-separated arguments.
fn weft(line: &str) -> Command {
    let mut command = Command::new(tools::weft());
    command.args(line.split(' '));
    command
}

/// Runs a command and asserts that it exits with `code` and prints `part`.
#[track_caller]
fn expect(command: &mut Command, code: i32, part: &str) {
    let output = command.output().expect("run a command");
    let printed = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(code) && printed.contains(part), "{command:?}: {}\n{printed}", output.status);
}

/// Encodes text as Windows saves "Unicode" files: UTF-16LE with a BOM and CRLF.
fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}
