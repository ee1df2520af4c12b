//! A fake API server: real HTTP and websockets on the loopback interface, answers made by the test.

pub mod bucket;
pub mod interruptions;
pub mod log;
pub mod permission;
pub mod program;
pub mod proxy;
pub mod server;
pub mod streams;
pub mod terminal;
pub mod time;
pub mod tls;
pub mod world;

pub use server::{FakeApiServer, FakeResponse, Request};
pub use streams::{ExecProtocol, FakeExec};
