//! Everything that needs an API server, against one inside the test process. One binary, for one
//! link.

mod support;

mod backups;
mod client;
mod hints;
mod inspection;
mod interface;
mod operations;
mod pvc;
