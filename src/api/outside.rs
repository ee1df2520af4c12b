//! A client for another server than the API server, by the same rules for proxies.

use std::collections::BTreeMap;

use http::Uri;
use kube::Client;
use kube::config::Config;

use crate::failure::{Failure, Kind};

use super::proxy;

/// # Errors
/// The proxy in the environment cannot be used.
pub fn client(server: &Uri, env: &BTreeMap<String, String>) -> Result<Client, Failure> {
    let mut config = Config::new(server.clone());
    config.proxy_url = proxy::choose(server, None, env)?;
    Client::try_from(config)
        .map_err(|problem| Failure::new(Kind::Other, format!("no client for {server}: {problem}")))
}
