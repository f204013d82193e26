//! M-JPEG over HTTP as a source, from cameras that frame it in every way.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::{http, tools, wait};

const MULTIPART: &str = "Content-Type: multipart/x-mixed-replace;boundary=b\r\n";

/// Encoder options for images that RTP can carry, and for others.
const USUAL: &str = "-pix_fmt yuvj420p -huffman default";
const UNUSUAL: &str = "-pix_fmt yuvj444p";

/// Encodes one image of 160 by 120 pixels.
fn image(options: &str) -> Vec<u8> {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args("-v error -f lavfi -i testsrc2=size=160x120 -frames:v 1".split(' ')).args(options.split(' '));
    ffmpeg.args(["-f", "mjpeg", "-"]).output().unwrap().stdout
}

/// Serves ten images a second. The request's path names the camera's habit.
fn start_camera() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let images = [USUAL, UNUSUAL].map(image);
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let images = images.clone();
            std::thread::spawn(move || serve(socket, &images));
        }
    });
    address
}

fn serve(mut socket: TcpStream, [usual, unusual]: &[Vec<u8>; 2]) -> io::Result<()> {
    let lines = BufReader::new(&socket).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let head = lines.collect::<Vec<_>>().join("\n");
    let habit = head.split([' ', '/']).nth(2).unwrap_or_default();
    let part = |head: &str, image: &[u8]| [head.as_bytes(), image].concat();
    let exact = |image: &[u8]| part(&format!("\r\n--b\r\nContent-Length: {}\r\n\r\n", image.len()), image);
    let (fields, bytes) = match habit {
        "digest" if !(head.contains("Digest username=\"me\"") && head.contains("uri=\"/digest\"")) => {
            let challenge = "WWW-Authenticate: Digest realm=\"cam\", nonce=\"1\", qop=\"auth\", algorithm=md5";
            return write!(socket, "HTTP/1.1 401 No\r\n{challenge}\r\nContent-Length: 0\r\n\r\n");
        }
        "chunked" => {
            let chunk = |bytes: &[u8]| [format!("{:x}\r\n", bytes.len()).as_bytes(), bytes, b"\r\n"].concat();
            (format!("{MULTIPART}Transfer-Encoding: chunked\r\n"), exact(usual).chunks(1000).flat_map(chunk).collect())
        }
        "lengthless" => (String::new(), part("--b\n\n", usual)),
        "broken" => (
            format!("{MULTIPART}not a header\r\n"),
            part("\0--other\r\nContent-Length: 7\r\n\r\n", &usual[..usual.len() - 2]),
        ),
        "unusual" => (MULTIPART.into(), exact(unusual)),
        "still" => (format!("Content-Type: image/jpeg\r\nContent-Length: {}\r\n", usual.len()), usual.clone()),
        "endless" => (MULTIPART.into(), vec![0x55; 1 << 20]),
        _ => (MULTIPART.into(), exact(usual)),
    };
    write!(socket, "HTTP/1.1 200 OK\r\n{fields}\r\n")?;
    loop {
        socket.write_all(&bytes)?;
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn start_node(habits: &[&str]) -> Server {
    let camera = start_camera();
    let path = |habit| format!("  {habit}: {{source: 'http://me:secret@{camera}/{habit}'}}\n");
    Server::with_paths("", &habits.iter().map(path).collect::<Vec<_>>().concat())
}

/// The checksums of three decoded frames.
fn checksums(input: &str) -> Vec<String> {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args("-v error -xerror -analyzeduration 200000".split(' ')).args(input.split(' '));
    let output =
        tools::run(ffmpeg.args("-frames:v 3 -fps_mode passthrough -enc_time_base -1 -f framemd5 -".split(' ')));
    output
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| Some(line.rsplit(' ').next()?.to_owned()))
        .collect()
}

#[test]
fn every_framing_plays() {
    let _limit = Deadline::seconds(120);
    let habits = ["plain", "chunked", "lengthless", "broken", "digest", "unusual"];
    let server = start_node(&habits);
    let file = server.folder().join("image.jpg");
    for habit in habits {
        server.wait_ready(habit);
        std::fs::write(&file, image(if habit == "unusual" { UNUSUAL } else { USUAL })).unwrap();
        let expected = checksums(&format!("-loop 1 -i {}", file.display()));
        assert_eq!(expected.len(), 3);
        assert_eq!(
            checksums(&format!("-f mpjpeg -i http://{}/{habit}/stream.mjpeg", server.hls_address())),
            expected,
            "{habit}"
        );
        assert_eq!(
            http::fetch(server.hls_address(), "GET", &format!("/{habit}/snapshot.jpg?width=80"), "", 20)
                .unwrap()
                .status,
            200
        );
        if habit == "plain" {
            assert_eq!(checksums(&format!("-rtsp_transport tcp -i {}", server.rtsp(habit))), expected);
        }
    }
    assert_eq!(server.process.log().matches("RTSP readers cannot decode").count(), 1);
}

#[test]
fn other_responses_name_their_fault() {
    let server = start_node(&["still", "endless"]);
    for (path, cause) in [("still", "a single image"), ("endless", "no JPEG images")] {
        wait::until(cause, 30, || server.path(path)?["sourceError"].as_str()?.contains(cause).then_some(()));
    }
}
