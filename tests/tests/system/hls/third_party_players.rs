//! With default settings, hls.js (both modes), Shaka Player and video.js stay within 3 s of live across interruptions.
//!
//! Each interruption uses new viewers. Chromium doubles its audio buffer with each stall, up to 3 s, so earlier stalls
//! would add to the measured latency.

use std::thread::sleep;
use std::time::Duration;

use weft_tests::dated::{Dated, SMALL};
use weft_tests::deadline::Deadline;
use weft_tests::players::{ALL, Players};
use weft_tests::server::Server;

#[test]
fn survive_pauses_resizes_and_reconnects() {
    let _limit = Deadline::seconds(300);
    let server = Server::start();
    let publish = || {
        let publisher = Dated::publish(&server, &ALL);
        ALL.iter().for_each(|path| server.wait_ready(path));
        publisher
    };
    let mut players = Players::of(&server);
    let mut publisher = publish();
    players.begin("first viewer", SMALL);
    players.agree_with_playlists();

    let mut size = (480, 270);
    publisher.resume(size);
    players.play_on("change of size", size);

    players.begin("late viewer", size);
    publisher.pause();
    sleep(Duration::from_secs(1));
    publisher.advance_clock(Duration::from_millis(600));
    publisher.resume(size);
    players.play_on("pause of 1 s", size);

    players.begin("late viewer", size);
    publisher.hang(Duration::from_secs(1));
    players.play_on("pause of 1 s within a group", size);

    // Within `readerHold`, which is 10 s, and after it.
    for seconds in [5, 30] {
        players.begin("late viewer", size);
        drop(publisher);
        sleep(Duration::from_secs(seconds));
        (publisher, size) = (publish(), SMALL);
        players.play_on(&format!("away for {seconds} s"), size);
    }
    players.assert_content();
}
