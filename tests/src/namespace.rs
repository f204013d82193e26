//! Runs a test in a private network namespace that has only a multicast-capable loopback interface.

use std::process::Command;

use crate::{sys, tools};

/// Set for the run inside the namespace.
const INSIDE: &str = "WEFT_TEST_NAMESPACE";

/// Runs `test`, the body of the calling test, in a new process with its own network and mounts.
///
/// Otherwise multicast would leave the machine by its default route. The inner run's output is forwarded, and its
/// failure fails the test.
#[expect(clippy::print_stdout, reason = "figures are for people")]
pub fn alone(test: impl FnOnce()) {
    if std::env::var_os(INSIDE).is_some() {
        for arguments in ["link set lo up multicast on", "route add 224.0.0.0/4 dev lo"] {
            tools::run(Command::new("ip").args(arguments.split(' ')));
        }
        return test();
    }
    let itself = std::env::current_exe().expect("path of the test binary");
    let thread = std::thread::current();
    let name = thread.name().expect("a test's thread has the test's name");
    let mut inner = sys::unshare();
    inner.args(["--net", "--mount", "--"]).arg(itself).args(["--exact", name, "--include-ignored", "--nocapture"]);
    let output = inner.env(INSIDE, "1").output().unwrap_or_else(|error| panic!("unshare (util-linux): {error}"));
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    if !output.status.success() {
        println!("in a private namespace, {}:\n{stdout}{stderr}", output.status);
        // Panic without a message, because the inner run's message decides whether this is a timing failure.
        std::panic::resume_unwind(Box::new(()));
    }
    assert!(stdout.contains("running 1 test"), "there is no test called {name}:\n{stdout}");
    print!("{stdout}");
}

/// Adds an interface that leads nowhere, within [`alone`]. Chromium gathers no candidates on the loopback interface, whose
/// packets are also made as small as typical ones.
pub fn add_uplink() {
    for arguments in [
        "link set lo mtu 1500",
        "link add uplink type veth",
        "address add 192.0.2.2/24 dev uplink",
        "link set veth0 up",
        "link set uplink up",
        "route add default dev uplink",
    ] {
        tools::run(Command::new("ip").args(arguments.split(' ')));
    }
}
