//! The documentation agrees with the product: the reference pages are current, no link is dead, and the
//! README's commands and the manual's examples work.

mod cli;
mod examples;
mod http_api;
mod kinds;
mod layers;
mod links;
mod pages;
mod readme;
mod server;

/// The program under test.
const ORION: &str = env!("CARGO_BIN_EXE_orion");
