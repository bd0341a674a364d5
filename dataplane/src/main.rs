//! The `orion` binary: the server and its command-line clients.

use std::process::ExitCode;

// Many threads allocate and free pages and replies; glibc's allocator keeps too much of it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    orion::cli::main()
}
