//! Events have labels, and a search finds those that its caller may play back.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use aws_lc_rs::digest::{SHA256, digest};
use serde_json::{Value, json};
use weft_base::clock::{from_unix_micros, rfc3339, unix_micros};
use weft_proto::recording::RecordingFormat::Fmp4;
use weft_tests::browser::{finish_script, script};
use weft_tests::cluster::{Cluster, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::{http, tools, wait};

use super::footage::{Footage, RECORD_PATH};
use super::support::{assert_says, call, change, recordings};
use super::{playback_address, publish};
use crate::hooks::webhooks::endpoint;

/// A node whose paths `door` and `yard` have nine seconds of footage from ten minutes ago.
struct Site {
    server: Server,
    playback: SocketAddr,
    /// The start of the footage, in Unix seconds.
    begun: i64,
}

impl Site {
    fn start(more_keys: &str) -> Self {
        let (playback, keys) = playback_address();
        let keys = format!("{keys}{more_keys}\npathDefaults: {{record: yes, recordPath: '{RECORD_PATH}'}}");
        let server = Server::with_paths(&keys, "  door:\n  yard:\n");
        let begun = unix_micros(SystemTime::now()) / 1_000_000 - 600;
        let footage = Footage::new(9).dated(begun);
        ["door", "yard"].iter().for_each(|path| drop(footage.record_as(server.folder(), path, Fmp4)));
        Self { server, playback, begun }
    }

    fn date(&self, second: i64) -> String {
        rfc3339(from_unix_micros((self.begun + second) * 1_000_000))
    }

    fn post(&self, target: &str, body: &Value) -> http::Answer {
        call(self.server.api_address(), "POST", &format!("/v3/recordings/events/{target}"), body)
    }

    /// Returns the event's id.
    fn label(&self, path: &str, label: &str, second: i64) -> Value {
        let answer = self.post(&format!("start/{path}?after=1&label={label}&date={}", self.date(second)), &Value::Null);
        assert_eq!(answer.status, 200, "{}", answer.body);
        answer.json()["id"].take()
    }

    /// One field of the events on all pages.
    fn search(&self, query: &str, field: &str) -> Vec<Value> {
        let mut found = Vec::new();
        let mut cursor = Some(String::new());
        while let Some(from) = cursor {
            let answer = http::get(self.playback, &format!("/events/search?{query}&cursor={from}")).unwrap();
            assert_eq!(answer.status, 200, "{query}: {}", answer.body);
            let page = answer.json();
            found.extend(page["items"].as_array().unwrap().iter().map(|event| event[field].clone()));
            cursor = page["next"].as_str().map(str::to_owned);
        }
        found
    }
}

#[test]
fn labelled_events_are_found() {
    let (receiver, received) = endpoint(|_| 200);
    let site = Site::start(&format!(
        "webhooks: [{{url: 'http://{}/', secret: hunter2, events: [labelledEvent]}}]",
        receiver.address()
    ));
    let body = json!({"label": "person", "score": 0.9, "date": site.date(2), "data": {"box": [1, 2]}});
    let first = site.post("start/door?before=1&after=2", &body).json()["id"].take();
    let ids = [first, site.label("door", "car", 3), site.label("yard", "person", 4), site.label("door", "person", 7)];
    let newest_first = |indexes: &[usize]| Vec::from_iter(indexes.iter().rev().map(|index| ids[*index].clone()));
    assert_eq!(site.search("limit=1", "id"), newest_first(&[0, 1, 2, 3]));
    assert_eq!(site.search("label=person,cat&path=door", "id"), newest_first(&[0, 3]));
    assert_eq!(site.search(&format!("start={}&end={}", site.date(3), site.date(7)), "id"), newest_first(&[1, 2]));

    let hook = wait::until("the webhook", 20, || received.lock().unwrap().first().cloned())["data"].take();
    assert!(["label", "score", "date", "data"].iter().all(|key| hook[key] == body[key]), "{hook}");
    assert!(hook["id"] == ids[0] && hook["start"] == site.date(1) && hook["end"] == site.date(4), "{hook}");
    for link in ["clip", "still"] {
        let target = hook[link].as_str().unwrap();
        assert_eq!(site.search("", link)[3], format!("http://{}{target}", site.playback));
        assert_eq!(http::fetch(site.playback, "GET", target, "", 20).unwrap().status, 200, "{target}");
    }
    let api = site.server.api_address();
    assert_says(recordings(api, "events door --label person"), 0, &[&site.date(2), "0.9", &site.date(7)]);
    assert_says(recordings(api, "events --limit 1"), 0, &[&site.date(7), "raise --limit"]);

    // The events follow their camera, even if another takes its name, and go with their footage.
    for (from, to) in [("door", "front"), ("yard", "door")] {
        change(api, "POST", &format!("paths/rename/{from}"), &json!({"name": to}));
    }
    let late = site.label("door", "late", 5);
    assert_eq!(site.search("", "path"), ["front", "door", "door", "front", "front"]);
    assert_eq!(site.search("path=door", "id"), [late, ids[2].clone()]);
    let target = format!("/v3/recordings/deletesegment?path=front&start={}", site.date(6));
    assert_eq!(call(api, "DELETE", &target, &Value::Null).status, 200);
    assert_eq!(site.search("path=front", "id"), newest_first(&[0, 1]));
}

#[test]
fn mistakes_are_refused() {
    let site = Site::start("");
    for (body, word) in [
        (json!({"label": ""}), "`label`"),
        (json!({"label": "a,b"}), "`label`"),
        (json!({"label": "a", "score": "high"}), "body"),
        (json!({"label": "a", "data": "x".repeat(1024)}), "1 KB"),
        (json!({"label": "a", "date": site.date(-86_400)}), "a day back"),
        (json!({"label": "a", "date": site.date(700)}), "ahead"),
    ] {
        let answer = site.post("start/door?after=1", &body);
        assert!(answer.status == 400 && answer.body.contains(word), "{body}: {}", answer.body);
    }
    for query in ["limit=0", "limit=1001", "cursor=1", "start=now"] {
        assert_eq!(http::get(site.playback, &format!("/events/search?{query}")).unwrap().status, 400, "{query}");
    }
    assert_eq!(site.search("", "id"), [] as [Value; 0]);
}

#[test]
fn only_events_without_a_label_merge() {
    let site = Site::start("");
    let start = |query: &str| site.post(&format!("start/door?{query}"), &json!({"device": "bell"})).json()["id"].take();
    let ids = ["after=100", "after=200&label=a", "after=300", "after=200&label=a"].map(start);
    assert_eq!(site.search("", "id"), [3, 1, 0].map(|index| ids[index].clone()));
    assert_eq!(ids[0], ids[2]);
    assert_eq!(site.post("stop/door", &Value::Null).status, 200);
    let soon = rfc3339(SystemTime::now() + Duration::from_secs(2));
    assert!(site.search("", "end").iter().all(|end| end.as_str() < Some(&soon)));
}

#[test]
fn stop_ends_an_event_behind_many_others() {
    let site = Site::start("");
    let long = format!("start/door?after=3600&label=long&date={}", site.date(1));
    assert_eq!(site.post(&long, &Value::Null).status, 200);
    for _ in 0..105 {
        site.label("door", "short", 2);
    }
    assert_eq!(site.post("stop/door", &Value::Null).status, 200);
    let soon = rfc3339(SystemTime::now() + Duration::from_secs(2));
    assert!(matches!(&site.search("label=long", "end")[..], [end] if end.as_str() < Some(&soon)));
}

#[test]
fn search_has_only_what_may_be_played_back() {
    let site = Site::start(
        "authInternalUsers:
  - {user: any, permissions: [{action: api}]}
  - {user: porter, pass: secret, permissions: [{action: playback, path: door}, {action: read}]}
  - {user: viewer, pass: secret, permissions: [{action: read}]}",
    );
    ["door", "yard"].iter().for_each(|path| drop(site.label(path, "person", 1)));
    let routes = [(site.playback, "/events/search"), (site.server.api_address(), "/console/playback/search")];
    for (address, route) in routes {
        let paths = |login: &str, query: &str| {
            let header = if login.is_empty() { String::new() } else { format!("Authorization: Bearer {login}\r\n") };
            let answer = http::fetch(address, "GET", &format!("{route}?{query}"), &header, 20).unwrap();
            let page: Value = serde_json::from_slice(&answer.body).unwrap();
            let items = page["items"].as_array().into_iter().flatten();
            Vec::from_iter(items.map(|event| event["path"].as_str().unwrap().to_owned()))
        };
        assert_eq!([paths("porter:secret", ""), paths("porter:secret", "path=door")], [["door"]; 2], "{route}");
        for login in ["", "porter:wrong", "viewer:secret"] {
            assert!(paths(login, "").is_empty() && paths(login, "path=door").is_empty(), "{route} as {login}");
        }
        assert!(paths("porter:secret", "path=yard").is_empty(), "{route}");
    }
}

#[test]
fn long_browser_shows_an_event_at_once() {
    let _limit = Deadline::seconds(200);
    let server = Server::with_paths(&playback_address().1, "  cam: {recordPreRoll: 6s}\n");
    let _publisher = publish(&server, "cam");
    server.wait_ready("cam");
    let mut command = script("events.mjs");
    command.arg(format!("http://{}/console/", server.api_address())).arg(tools::target().join("screenshots"));
    finish_script(command, 180);
}

/// The UUID that a node derives from a text.
fn id_of(text: &str) -> u128 {
    let hash = u128::from_be_bytes(*digest(&SHA256, text.as_bytes()).as_ref().first_chunk().unwrap());
    hash & !(0xf << 76 | 3 << 62) | 4 << 76 | 2 << 62
}

/// Writes the events of one camera as a node stores them. One in 10,000 has the label `rare`.
fn write_events(data_folder: &Path, camera: u32, dates: impl Iterator<Item = i64>) {
    let name = format!("cam{camera}");
    let mut folder = format!("{:032x}", id_of(&name));
    [20, 16, 12, 8].into_iter().for_each(|at| folder.insert(at, '-'));
    let folder = data_folder.join("events/store").join(folder);
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("name"), name).unwrap();
    let mut days = BTreeMap::<i64, (Vec<u8>, Vec<u8>)>::new();
    for (number, date) in dates.enumerate() {
        let (lines, index) = days.entry(date / 86_400_000_000).or_default();
        let id = id_of(&format!("{camera} {number}"));
        let label = if number == 0 { "rare" } else { "person" };
        let clip = json!({"start": date, "end": date + 1});
        let offset = lines.len();
        let event =
            json!({"id": format!("{id:032x}"), "date": date, "clip": clip, "version": 0, "label": {"name": label}});
        writeln!(lines, "{event}").unwrap();
        index.extend(&id_of(label).to_be_bytes()[..2]);
        index.extend(((lines.len() - offset) as u16).to_be_bytes());
        index.extend((offset as u32).to_be_bytes());
        index.extend(date.to_be_bytes());
        index.extend(id.to_be_bytes());
    }
    for (day, (lines, index)) in days {
        fs::write(folder.join(format!("{day}.json")), lines).unwrap();
        fs::write(folder.join(format!("{day}.index")), index).unwrap();
    }
}

#[test]
#[ignore = "measures"]
#[expect(clippy::print_stdout, reason = "prints measurements")]
fn page_among_a_million_events() {
    const REQUESTS: u32 = 10;
    let newest = (unix_micros(SystemTime::now()) / 86_400_000_000) * 86_400 - 600;
    let footage = Footage::new(1).looped(3);
    for days in [1, 10] {
        let (playback, keys) = playback_address();
        let mut cluster = Cluster::configure(
            Timers::Real,
            &[Setup::new("a").with(&keys).with(&format!("pathDefaults: {{recordPath: '{RECORD_PATH}'}}"))],
        );
        cluster.nodes[0].start();
        cluster.wait_formed();
        cluster.nodes[0].terminate();
        let step = days * 8_000_000;
        for camera in 0..100 {
            let dates = (0..10_000).rev().map(|age| newest * 1_000_000 + i64::from(camera) - age * step);
            write_events(&cluster.nodes[0].data(), camera, dates);
            for start in [newest, newest - 9_999 * step / 1_000_000] {
                footage.clone().dated(start).record_as(
                    cluster.nodes[0].data().parent().unwrap(),
                    &format!("cam{camera}"),
                    Fmp4,
                );
            }
        }
        cluster.nodes[0].start();
        cluster.wait_formed();
        for (query, expected) in [("", 100), ("label=person", 100), ("label=rare", 100), ("path=cam7", 1)] {
            let before = cluster.nodes[0].running().processor_time();
            for _ in 0..REQUESTS {
                let page = http::get(playback, &format!("/events/search?{query}")).unwrap().json();
                assert_eq!(page["items"].as_array().map(Vec::len), Some(expected), "{query}");
            }
            let used = (cluster.nodes[0].running().processor_time() - before) / REQUESTS;
            println!("a million events in {days} days, `{query}`: {used:?} of CPU time for a page");
        }
    }
}
