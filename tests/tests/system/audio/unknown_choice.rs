//! A reader with an unknown value of `?audio=` still plays.

use weft_tests::decoded;
use weft_tests::server::Server;

use super::publish;

#[test]
fn unknown_audio_choice_is_logged() {
    let server = Server::start();
    let _publisher = publish("-c:a aac", 1, &server.rtsp("cam"));
    server.wait_ready("cam");
    decoded::wait(&server.rtsp("cam?audio=off"), 1, 1);
    server.wait_log(&["`?audio=` is ignored", "original, aac, opus and none"]);
}
