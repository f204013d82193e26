//! Simulated machines: one network namespace each, connected by a bridge.
//!
//! Everything lives inside [`crate::namespace::alone`], and the kernel cleans it up when its processes exit. A
//! partition moves machines to a second bridge, so packets are silently dropped.

use std::net::Ipv4Addr;
use std::process::Command;
use std::sync::Arc;

use crate::process::Process;
use crate::sys::NetworkNamespace;
use crate::tools;

/// A network of machines. Removed on drop.
#[derive(Debug)]
pub struct Network {
    machines: Vec<Arc<Machine>>,
}

/// A machine on the network.
#[derive(Debug)]
pub struct Machine {
    number: usize,
    namespace: NetworkNamespace,
    holder: Process,
}

fn ip(arguments: &str) {
    tools::run(Command::new("ip").args(arguments.split(' ')));
}

impl Network {
    /// Creates `count` connected machines. Must run in the test's own namespace.
    pub fn of(count: usize) -> Self {
        for switch in ["left", "right"] {
            ip(&format!("link add {switch} type bridge"));
            ip(&format!("link set {switch} up"));
        }
        let network = Self { machines: (0..count).map(|number| Arc::new(Machine::new(number))).collect() };
        network.heal();
        network
    }

    /// A machine.
    pub fn machine(&self, number: usize) -> Arc<Machine> {
        self.machines[number].clone()
    }

    /// Partitions the machines in `right` from the rest.
    pub fn split(&self, right: &[usize]) {
        for machine in &self.machines {
            let switch = if right.contains(&machine.number) { "right" } else { "left" };
            ip(&format!("link set port{} master {switch}", machine.number));
        }
    }

    /// Takes a machine's link down.
    pub fn unplug(&self, number: usize) {
        ip(&format!("link set port{number} down"));
    }

    /// Reconnects all machines.
    pub fn heal(&self) {
        self.split(&[]);
        self.machines.iter().for_each(|machine| ip(&format!("link set port{} up", machine.number)));
    }
}

impl Machine {
    fn new(number: usize) -> Self {
        let mut command = Command::new("unshare");
        command.args(["--net", "--", "sleep", "infinity"]);
        let holder = Process::start(format!("machine {number}"), command);
        // Wait for `unshare` to create the namespace.
        let namespace = crate::wait::until("a namespace", 10, || NetworkNamespace::unshared_by(holder.pid()));
        let machine = Self { number, namespace, holder };
        ip(&format!("link add port{number} type veth peer name mesh netns {}", machine.holder.pid()));
        machine.inside(|| {
            ip("link set lo up");
            ip(&format!("addr add {}/24 dev mesh", machine.address()));
            ip("link set mesh up");
        });
        machine
    }

    /// The machine's IP address.
    pub fn address(&self) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, 0, u8::try_from(self.number + 1).expect("few machines"))
    }

    /// Runs `work` on this machine. Sockets and processes that it creates stay there.
    pub fn inside<R>(&self, work: impl FnOnce() -> R) -> R {
        let home = NetworkNamespace::current();
        self.namespace.enter();
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        home.enter();
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}
