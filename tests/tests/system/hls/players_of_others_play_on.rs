//! hls.js, Shaka Player and video.js, as people embed them, play on near live by themselves, whatever becomes of the stream.

use std::thread::sleep;
use std::time::{Duration, Instant};

use weft_tests::dated::{Dated, SMALL};
use weft_tests::deadline::Deadline;
use weft_tests::players::{ALL, Players};
use weft_tests::server::Server;

#[test]
fn over_pauses_other_sizes_and_publishers_that_come_back() {
    let _limit = Deadline::seconds(300);
    let server = Server::start();
    let paths = ALL.map(|kind| kind.name);
    let publish = || {
        let publisher = Dated::publish(&server, &paths);
        paths.iter().for_each(|path| server.wait_ready(path));
        publisher
    };
    let mut players = Players::of(&server);
    let mut publisher = publish();
    players.begin("the first viewer", SMALL);
    players.agree_with_playlists();

    let larger = (480, 270);
    publisher.go_on(larger);
    players.play_on("another size of the picture", Instant::now(), larger);
    players.begin("a viewer who comes late", larger);

    publisher.pause();
    sleep(Duration::from_secs(1));
    publisher.go_on(SMALL);
    players.play_on("a pause of the publisher", Instant::now(), SMALL);

    // Within `readerHold`, which is 10 s, and after it.
    for (over, seconds) in [("a publisher that comes back soon", 7), ("a publisher that comes back late", 12)] {
        drop(publisher);
        sleep(Duration::from_secs(seconds));
        publisher = publish();
        players.come_back(over, Instant::now(), SMALL);
    }
    players.assert_content();
}
