//! SQL as text: tokens, quoting, and the reader of dumps.
//!
//! * [`statement`] splits text into statements, and says which of them only read.
//! * [`dump`] reads an SQL file as a stream, as the `mariadb` client would.
//! * [`quote`] turns any text into a name, a string or a shell word.
//!
//! This crate is pure: it gets bytes, and uses no file, network, clock or terminal. It uses no other
//! crate of the plugin. Every byte of a restored dump passes through it.

pub mod dump;
pub mod quote;
pub mod statement;
