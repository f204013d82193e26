//! The `weft` binary.

use std::process::ExitCode;

use weft_node::exit::Exit;
use weft_node::telemetry::heap::{self, CountingAllocator};
use weft_node::telemetry::{logs, panics};
use weft_node::{app, cli};

#[global_allocator]
static ALLOCATOR: CountingAllocator<mimalloc::MiMalloc> = CountingAllocator(mimalloc::MiMalloc);

fn main() -> ExitCode {
    if weft_node::sys::reaper::run_if_requested() {
        return ExitCode::SUCCESS;
    }
    // For tests of rolling upgrades. The name does not begin with `WEFT_`, because those are keys of the configuration.
    #[cfg(debug_assertions)]
    if std::env::var_os("TEST_WEFT_NEXT_LEVEL").is_some() {
        weft_proto::wire::next_level::enable();
    }
    let exit = cli::run(std::env::args_os(), |loaded, source| {
        let guard = match logs::init(&loaded.config.log) {
            Ok(guard) => guard,
            Err(error) => {
                cli::complain(&error.to_string());
                return Exit::Configuration;
            }
        };
        panics::watch();
        if !loaded.config.chaos {
            heap::stop_counting();
        }
        app::greet(&loaded);
        let exit = app::serve(loaded, source, guard.levels());
        drop(guard);
        exit
    });
    exit.into()
}
