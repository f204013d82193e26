//! `weft service install` in a folder where a node has run. The system's folders are replaced in a mount namespace, and
//! `systemctl` by a script; the checks of the platforms use a real systemd.

use std::fs;
use std::process::Output;
use std::time::{Duration, SystemTime};

use serde_json::json;
use weft_tests::deadline::Deadline;
use weft_tests::{sys, wait};

use super::site::{Site, stop, users};

/// Mounts the folders of `machine` over the system's. `/usr/sbin` is the first place where Weft looks for a tool.
const MACHINE: &str = r#"
    if [ ! -d machine ]; then
        mkdir -p machine/etc/systemd/system machine/run/systemd/system machine/var/lib machine/usr/local machine/usr/sbin
        echo weft:x:0:0::/:/bin/false >machine/etc/passwd
        echo weft:x:0: >machine/etc/group
        printf '#!/bin/sh\necho systemd 257; echo LoadState=not-found\n' >machine/usr/sbin/systemctl
        chmod +x machine/usr/sbin/systemctl
    fi
    for folder in var/lib run usr/local usr/sbin etc; do mount -n --bind machine/$folder /$folder; done
"#;

const SEGMENT: &str = "recordings/door/2026-01-02_03-04-05-000000.mp4";

fn install(site: &Site, before: &str) -> (bool, String) {
    let script = format!("{MACHINE}\n{before}\nexec \"$WEFT\" service install");
    let Output { status, stdout, stderr } = site.shell(&script).output().unwrap();
    (status.success(), String::from_utf8([stdout, stderr].concat()).unwrap())
}

/// Leaves a user, a camera and a segment, as the console would.
fn used_site() -> Site {
    let site = Site::new("");
    fs::create_dir_all(site.path(SEGMENT).parent().unwrap()).unwrap();
    fs::File::create(site.path(SEGMENT)).unwrap().set_modified(date()).unwrap();
    let node = site.start();
    assert_eq!(site.patch(&json!({"authInternalUsers": users()})), 200);
    assert_eq!(site.send("POST", "/v3/config/paths/add/door", &json!({"maxReaders": 3})).status, 200);
    let (is_installed, output) = install(&site, "");
    assert!(!is_installed && output.contains("a node is running on weft-data: stop it"), "{output}");
    stop(node);
    site
}

fn date() -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(1_767_323_045)
}

#[test]
fn new_service_adopts_the_folder() {
    let _limit = Deadline::seconds(120);
    let site = used_site();
    let (is_installed, output) = install(&site, "");
    assert!(is_installed, "{output}");
    let copy = site.path("machine/var/lib/weft").join(SEGMENT);
    assert_eq!(fs::metadata(copy).unwrap().modified().unwrap(), date());

    // The download can go. The certificate is the only file that the configuration names.
    let script =
        format!("{MACHINE}\ncp server.* /var/lib/weft; mv weft.yml weft-data recordings machine; cd /var/lib/weft");
    let node = site.start_after(&script, "--data /var/lib/weft/data service run").unwrap();
    assert!(!site.admits_strangers());
    assert_eq!(site.get("/v3/config/paths/get/door").unwrap()["maxReaders"], 3);
    assert_eq!(site.get("/v3/recordings/get/door").unwrap()["segments"].as_array().unwrap().len(), 1);
    stop(node);

    // An upgrade from a folder with other data leaves the service's alone.
    let identity = || fs::read(site.path("machine/var/lib/weft/data/node")).unwrap();
    let before = identity();
    let (is_installed, output) = install(&site, "mv machine/weft-data .");
    assert!(is_installed && output.contains("keeps its own data"), "{output}");
    assert_eq!(identity(), before);
}

#[test]
fn install_stops_if_it_cannot_adopt() {
    let _limit = Deadline::seconds(120);
    let site = used_site();
    let assert_stops = |before: &str, advice: &str| {
        let (is_installed, output) = install(&site, before);
        assert!(!is_installed && output.contains(advice), "{output}");
        assert!(!site.path("machine/etc/systemd/system/weft.service").exists());
    };
    assert_stops("mount -n -t tmpfs -o size=1m tmpfs /var/lib", "move recordings to /var/lib/weft/recordings yourself");
    fs::rename(site.path("recordings"), site.path("disk")).unwrap();
    sys::link_folder("disk", site.path("recordings")).unwrap();
    assert_stops("", "begin `recordPath` with that absolute name");
}

#[test]
fn install_asks_for_the_file_with_the_users() {
    let _limit = Deadline::seconds(120);
    let site = Site::new(&format!("authInternalUsers: {}", users()));
    let node = site.start();
    wait::until("the node to note its users", 20, || site.path("weft-data/file-access.json").exists().then_some(()));
    stop(node);
    let (is_installed, output) = install(&site, "mv weft.yml site.yml");
    assert!(!is_installed && output.contains("name that file with --config"), "{output}");
    let (is_installed, output) = install(&site, "mv site.yml weft.yml");
    assert!(is_installed, "{output}");
}

/// As in the download folder after an adoption. The running node has a copy of the file, and a network of its own.
#[test]
fn rollback_does_not_guess_between_two_nodes() {
    let _limit = Deadline::seconds(120);
    let site = used_site();
    let script = r#"exec unshare --net sh -ec '
        ip link set lo up
        mkdir other && cp weft.yml *.crt *.key other && cd other
        "$WEFT" >log &
        trap "kill $!" EXIT
        until "$WEFT" health --ready >/dev/null 2>&1; do sleep 0.1; done
        cd ..
        ! "$WEFT" config rollback 0 --yes 2>&1
        "$WEFT" config rollback 0 --yes --data weft-data'"#;
    let output = String::from_utf8(site.shell(script).output().unwrap().stdout).unwrap();
    let (refusal, result) = output.split_once('\n').unwrap();
    assert!(refusal.contains("name the first with --api") && result.contains("paths.door"), "{output}");
}
