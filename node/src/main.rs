//! The `weft` binary.

use std::process::ExitCode;

use weft_base::exit::Exit;
use weft_base::sys::large_blocks::MapLargeBlocks;
use weft_base::sys::run_main;
use weft_node::ReleasingAllocator;
use weft_serve::io::telemetry::heap::{self, CountingAllocator};
use weft_serve::io::telemetry::{logs, panics};

#[global_allocator]
static ALLOCATOR: CountingAllocator<MapLargeBlocks<ReleasingAllocator>> =
    CountingAllocator(MapLargeBlocks(ReleasingAllocator));

fn main() -> ExitCode {
    run_main(weft)
}

fn weft() -> ExitCode {
    // For tests of rolling upgrades. The name does not begin with `WEFT_`, because those are keys of the configuration.
    #[cfg(debug_assertions)]
    if std::env::var_os("TEST_WEFT_NEXT_LEVEL").is_some() {
        weft_proto::wire::next_level::enable();
    }
    let exit = weft_node::run(std::env::args_os(), |loaded, source| {
        let guard = match logs::init(&loaded.config.log) {
            Ok(guard) => guard,
            Err(error) => {
                weft_node::complain(&error.to_string());
                return Exit::Configuration;
            }
        };
        panics::watch();
        if !loaded.config.chaos {
            heap::stop_counting();
        }
        weft_node::greet(&loaded);
        let exit = weft_node::serve(loaded, source, guard.levels());
        drop(guard);
        exit
    });
    exit.into()
}
