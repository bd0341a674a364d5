//! The `orion` binary: the server and its command-line clients.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: orion_heap::Allocator = orion_heap::Allocator;

fn main() -> ExitCode {
    orion::cli::main()
}
