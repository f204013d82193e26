//! Follows `docs/start/install.md` and then `docs/cluster/cluster.md` on three machines.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use weft_tests::deadline::Deadline;
use weft_tests::network::{Machine, Network};
use weft_tests::process::Process;
use weft_tests::sys::Signal;
use weft_tests::{http, namespace, tools, wait};

use super::pages::Page;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Starts a node as the service's unit does, and waits until it is ready.
fn start_service(machine: &Machine, folder: &Path) -> Process {
    let mut command = Command::new(tools::weft());
    command.args(["--data", "data", "service", "run"]).current_dir(folder).env_clear();
    command.env("WEFT_DRAINDELAY", "0s");
    let service = machine.inside(|| Process::start(machine.address().to_string(), command));
    wait::until("the service to be ready", 40, || get(machine, "/ready"));
    service
}

fn get(machine: &Machine, route: &str) -> Option<Value> {
    let response = machine.inside(|| http::get(([127, 0, 0, 1], 9997).into(), route)).ok()?;
    (response.status == 200).then(|| response.json())
}

/// The page's configuration, for the machine with this number.
fn configuration(network: &Network, number: usize) -> String {
    let name = NAMES[number];
    let page = Page::read("docs/cluster/cluster.md");
    let mut text = page.examples("yaml")[0].code.replace(": a", &format!(": {name}"));
    for (number, name) in NAMES.iter().enumerate() {
        text = text.replace(&format!("{name}.example"), &network.machine(number).address().to_string());
    }
    text
}

#[test]
fn installed_services_form_one_cluster() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(150);
        let network = Network::of(3);
        let folders = NAMES.map(|_| tempfile::tempdir().unwrap());
        let start = |number: usize| start_service(&network.machine(number), folders[number].path());

        // The package starts the service before there is a file.
        let mut services = [0, 1, 2].map(start);
        for (number, service) in services.iter_mut().enumerate() {
            let folder = folders[number].path();
            fs::write(folder.join("cluster.key"), "0123456789abcdef".repeat(3)).unwrap();
            fs::write(folder.join("weft.yml"), configuration(&network, number)).unwrap();
            service.signal(Signal::Terminate);
            assert!(service.wait(30).success());
            *service = start(number);
        }

        for number in 0..3 {
            let machine = network.machine(number);
            wait::until("one cluster of three without a problem", 60, || {
                let status = get(&machine, "/cluster/status")?;
                let is_whole = status["quorum"] == true && status["nodes"].as_array()?.len() == 3;
                (is_whole && get(&machine, "/cluster/problems")?["items"].as_array()?.is_empty()).then_some(())
            });
        }
    });
}
