//! Everything that needs an API server, against one inside the test process. One binary, for one
//! link.

mod support;

mod backup;
mod backup_prune;
mod backup_schedule;
mod backup_storage;
mod binlog_purge;
mod complete;
mod connect;
mod contract;
mod exec;
mod grastate;
mod hints;
mod look;
mod manager;
mod manual;
mod objects;
mod operations;
mod operator;
mod permissions;
mod point_in_time;
mod prompts;
mod pvc;
mod reasons;
mod requests;
mod screens;
mod session;
mod sessions;
mod sql;
mod status;
mod stop;
mod version;
mod wait;
mod watch;
mod words;
