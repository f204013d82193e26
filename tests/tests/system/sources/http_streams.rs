//! FLV and MPEG-TS in one endless HTTP response as sources.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use weft_tests::clients::Client::Ffmpeg;
use weft_tests::clients::Transport;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, QUIET, Video};
use weft_tests::mock::MockServer;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{ports, tools, ways_out};

use super::wait_source_error;

const MEDIA: Media = Media::new(Video::H264Reordered, Audio::Aac);
const FLV_HEADER: &[u8] = b"FLV\x01\x05\0\0\0\x09\0\0\0\0";

fn ffmpeg(input_options: &[&str], output: &str) -> Command {
    let mut command = Command::new(tools::ffmpeg());
    command.args(QUIET).args(input_options).arg("-i").arg(MEDIA.nut()).args(output.split(' '));
    command
}

#[test]
fn ffmpeg_serves_both_formats() {
    let _limit = Deadline::seconds(120);
    let formats = ["flv", "mpegts"].map(|format| (format, format!("http://127.0.0.1:{}/live", ports::tcp())));
    let servers = formats.each_ref().map(|(format, url)| {
        Process::start("ffmpeg serving", ffmpeg(&["-re"], &format!("-c copy -f {format} -listen 1 {url}")))
    });
    let paths = formats.map(|(format, url)| format!("  {format}: {{source: '{url}'}}\n"));
    let node = Server::with_paths("", &paths.concat());
    ways_out::assert_readable(&node, MEDIA, &[("flv", 0), ("mpegts", 0)]);

    drop(servers);
    for path in ["flv", "mpegts"] {
        wait_source_error(&node, path, "connect");
    }
}

#[test]
fn another_weft_on_demand() {
    let _limit = Deadline::seconds(120);
    let users =
        "[{user: ann, pass: s3cret, permissions: [{action: read}]}, {user: any, permissions: [{action: publish}]}]";
    let origin = Server::with(&format!("authInternalUsers: {users}"));
    let _publisher = Ffmpeg.publish_looping(&origin, Transport::Rtmp, "live/cam", MEDIA);
    origin.wait_ready("live/cam");
    let source = format!("http://ann:s3cret@{}/live/cam/stream.$G1", origin.hls_address());
    let keys = format!("source: '{source}', sourceOnDemand: yes, sourceOnDemandCloseAfter: 1s");
    let node = Server::with_paths("", &format!("  '~^(flv|ts)$': {{{keys}}}\n"));
    for path in ["flv", "ts"] {
        weft_tests::decoded::wait(&node.rtsp(path), 10, 10);
    }
    origin.wait_readers("live/cam", 0);
}

/// Responds as the request's path says: with these headers and first bytes, and then a piece that is repeated.
fn serve(mut socket: TcpStream, [flv, ts]: &[Vec<u8>; 2]) -> io::Result<()> {
    let lines = BufReader::new(&socket).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let head = lines.collect::<Vec<_>>().join("\n");
    let padding = [&[0x47, 0x1f, 0xff, 0x10][..], &[0xff; 184]].concat();
    let sorenson_tag = b"\x09\0\0\x02\0\0\0\0\0\0\0\x12\0\0\0\0\x0d";
    let length = |bytes: usize| format!("Content-Length: {bytes}\r\n");
    let (fields, first, repeated): (String, &[u8], &[u8]) = match head.split([' ', '/']).nth(2).unwrap_or_default() {
        "midpacket" => (String::new(), &ts[100..], &padding),
        "pretended" => (length(0x7fff_ffff), flv, b""),
        "flvfile" => (length(flv.len()), flv, b""),
        "film" => (length(3 << 30) + "Last-Modified: Fri, 01 Jan 2027 00:00:00 GMT\r\n", ts, b""),
        "damaged" => (String::new(), FLV_HEADER, b"<html></html>"),
        "sorenson" => (String::new(), FLV_HEADER, sorenson_tag),
        "padding" => (String::new(), b"", &padding),
        _ => (length(6), b"<html>", b""),
    };
    socket.set_nodelay(true)?;
    write!(socket, "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n{fields}\r\n")?;
    // One byte does not tell the format.
    let (start, rest) = first.split_at(first.len().min(1));
    for bytes in [start, rest].into_iter().chain(std::iter::repeat_n(repeated, 600)) {
        socket.write_all(bytes)?;
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

fn start_node(more: &str, habits: &[&str]) -> (MockServer, Server) {
    let clips =
        ["flv", "mpegts"].map(|format| ffmpeg(&[], &format!("-t 3 -c copy -f {format} -")).output().unwrap().stdout);
    let server = MockServer::start(move |socket, _| serve(socket, &clips));
    let paths = habits.iter().map(|habit| format!("  {habit}: {{source: 'http://{}/{habit}'}}\n", server.address()));
    let node = Server::with_paths(more, &paths.collect::<Vec<_>>().concat());
    (server, node)
}

#[test]
fn odd_servers_are_understood() {
    let habits = ["midpacket", "pretended"];
    let (_server, node) = start_node("", &habits);
    for habit in habits {
        node.wait_ready(habit);
        assert_eq!(node.path(habit).unwrap()["tracks"], serde_json::json!(["H264", "MPEG-4 Audio"]));
    }
}

#[test]
fn other_responses_name_their_fault() {
    let faults = [
        ("flvfile", "serves a file"),
        ("film", "serves a file"),
        ("damaged", "the FLV stream is damaged"),
        ("sorenson", "no track with a supported codec"),
        ("padding", "no media"),
        ("page", "playlist"),
    ];
    let (_server, node) = start_node("readTimeout: 2s", &faults.map(|(habit, _)| habit));
    for (habit, cause) in faults {
        wait_source_error(&node, habit, cause);
    }
}
