//! Log lines include the path, session and node, and reach both a rotated file and a syslog server.

use std::net::UdpSocket;
use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::deadline::Deadline;
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;

#[test]
fn json_to_rotated_files_and_syslog() {
    let _limit = Deadline::seconds(60);
    let syslog = UdpSocket::bind("127.0.0.1:0").unwrap();
    syslog.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    let mut server = Server::with(&format!(
        "logDestinations: [stdout, file, syslog]\nlogStructured: yes\nlogFile: log\nlogFileMaxSize: 1K\nlogFileKeep: 2\n\
         sysLogPrefix: weft\nsysLogAddress: {}",
        syslog.local_addr().unwrap()
    ));
    let _publisher = Publisher::start(server.rtsp_address(), "cam").unwrap();
    let session = &server.api("/v3/rtspsessions/list").json()["items"][0];
    let mut buffer = [0; 8192];
    let mut messages = std::iter::repeat_with(|| {
        let length = syslog.recv(&mut buffer).expect("a message");
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    });
    let message = messages.find(|message| message.contains("publisher joined")).unwrap();
    let (head, line) = message.split_once(" - - ").unwrap();
    assert!(head.starts_with("<30>1 20") && head.ends_with(&format!(" weft {}", server.process.pid())), "{head}");
    let line: Value = serde_json::from_str(line).unwrap();
    assert_eq!([&line["path"], &line["session"], &line["node"]], [&json!("cam"), &session["id"], &session["node"]]);

    server.terminate();
    let files = ["log.2", "log.1", "log"].map(|name| std::fs::read_to_string(server.folder().join(name)).unwrap());
    assert!(files.iter().all(|file| file.len() <= 1024) && !server.folder().join("log.3").exists());
    assert!(server.process.log().ends_with(&files.concat()), "lines were lost during rotation");
}
