//! Chromium gets video and data although datagrams of ICE, DTLS and SCTP are lost.

use weft_tests::browser::{finish_script, screenshot, script};
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::srt::{ffmpeg, url};
use weft_tests::urls::Urls as _;

use crate::srt::codecs::klv_file;

fn run(losses: &str) {
    let (_limit, folder) = (Deadline::seconds(300), tempfile::tempdir().unwrap());
    let server = Server::start();
    klv_file(&folder.path().join("klv.ts"), 3_000);
    let mut publisher = ffmpeg(&format!(
        "-re -f lavfi -i testsrc2=size=64x64:rate=10 -i klv.ts -map 0 -map 1 -c:d copy -c:v libx264 -preset ultrafast \
         -tune zerolatency -g 10 -f mpegts {}",
        url(server.ports().srt, "publish:cam")
    ));
    publisher.current_dir(folder.path());
    let _publisher = Process::start("ffmpeg publishing KLV", publisher);
    server.wait_ready("cam");
    let mut command = script("handshakes.mjs");
    command.args([losses, &server.whep("cam")]).arg(screenshot("handshakes"));
    finish_script(command, 280);
}

#[test]
fn each_single_datagram_may_be_lost() {
    run("single");
}

#[test]
fn a_tenth_of_all_datagrams_may_be_lost() {
    run("tenth");
}
