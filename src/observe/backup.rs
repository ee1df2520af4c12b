//! Reads what a backup has to know about its server.

pub mod catalog;
pub mod privileges;
pub mod provenance;
pub mod schemas;
