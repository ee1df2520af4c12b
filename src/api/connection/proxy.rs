//! Which proxy is used for the API server, if any, by the rules of kubectl (Go's
//! `http.ProxyFromEnvironment`).
//!
//! kube 5.0.0 compares `NO_PROXY` with the proxy instead of the server, so its own rules are not
//! used.

use std::collections::BTreeMap;
use std::net::IpAddr;

use http::Uri;

use model::failure::Failure;

/// Chooses the proxy for connections to `server`. The kubeconfig's `proxy-url` takes precedence
/// over the environment variables.
///
/// # Errors
/// The address of the proxy is not a URL, or has an unsupported scheme.
pub fn choose_proxy(
    server: &Uri,
    configured: Option<&str>,
    env: &BTreeMap<String, String>,
) -> Result<Option<Uri>, Failure> {
    if let Some(text) = configured.filter(|text| !text.is_empty()) {
        // `proxy-url` applies to exactly this cluster, so `NO_PROXY` does not matter.
        return parse_proxy_url("proxy-url of the cluster in the kubeconfig", text).map(Some);
    }

    let names = if server.scheme_str() == Some("http") {
        ["HTTP_PROXY", "http_proxy"]
    } else {
        ["HTTPS_PROXY", "https_proxy"]
    };
    let Some((name, text)) = first_nonempty_var(env, &names) else {
        return Ok(None);
    };

    let excluded = first_nonempty_var(env, &["NO_PROXY", "no_proxy"]).map_or("", |(_, list)| list);
    if is_excluded_from_proxy(server, excluded) {
        Ok(None)
    } else {
        parse_proxy_url(name, text).map(Some)
    }
}

fn first_nonempty_var<'a>(
    env: &'a BTreeMap<String, String>,
    names: &[&'static str],
) -> Option<(&'static str, &'a str)> {
    names.iter().find_map(|name| {
        env.get(*name)
            .filter(|value| !value.is_empty())
            .map(|value| (*name, value.as_str()))
    })
}

fn parse_proxy_url(source: &str, text: &str) -> Result<Uri, Failure> {
    let with_scheme = if text.contains("://") {
        text.to_owned()
    } else {
        format!("http://{text}")
    };
    // For both, the proxy resolves names.
    let with_scheme = with_scheme.replacen("socks5h://", "socks5://", 1);

    let redacted_url = redact_userinfo(text);
    let uri: Uri = with_scheme.parse().map_err(|problem| {
        Failure::usage(format!(
            "the proxy {redacted_url:?} ({source}) is no URL: {problem}"
        ))
    })?;

    if matches!(uri.scheme_str(), Some("http" | "https" | "socks5")) && uri.host().is_some() {
        return Ok(uri);
    }
    Err(Failure::usage(format!(
        "the proxy {redacted_url:?} ({source}) is of a kind that is not supported"
    ))
    .with_hint("use a proxy whose URL begins with http://, https:// or socks5://"))
}

fn redact_userinfo(text: &str) -> String {
    match (text.find("://"), text.rfind('@')) {
        (Some(scheme), Some(at)) if scheme + 3 <= at => {
            format!("{}…{}", &text[..scheme + 3], &text[at..])
        }
        (None, Some(at)) => format!("…{}", &text[at..]),
        _ => text.to_owned(),
    }
}

/// Whether the `NO_PROXY` list excludes `server` from the proxy. Loopback addresses are always
/// excluded.
fn is_excluded_from_proxy(server: &Uri, list: &str) -> bool {
    let host = server
        .host()
        .unwrap_or_default()
        .trim_start_matches('[')
        .trim_end_matches(']')
        .trim_end_matches('.')
        .to_lowercase();
    let port = server
        .port_u16()
        .unwrap_or(if server.scheme_str() == Some("http") {
            80
        } else {
            443
        });

    let address: Option<IpAddr> = host.parse().ok();
    if host == "localhost" || address.is_some_and(|address| address.is_loopback()) {
        return true;
    }

    list.split(',')
        .map(|item| item.trim().to_lowercase())
        .filter(|item| !item.is_empty())
        .any(|item| match address {
            _ if item == "*" => true,
            Some(address) => ip_matches_no_proxy_item(address, port, &item),
            None => host_matches_no_proxy_item(&host, port, &item),
        })
}

fn ip_matches_no_proxy_item(address: IpAddr, port: u16, item: &str) -> bool {
    if let Some((network, bits)) = item.split_once('/') {
        return match (network.parse(), bits.parse()) {
            (Ok(network), Ok(bits)) => is_in_network(address, network, bits),
            _ => false,
        };
    }

    let (item, item_port) = split_port(item);
    item_port.is_none_or(|item_port| item_port == port)
        && item
            .trim_start_matches('[')
            .trim_end_matches(']')
            .parse::<IpAddr>()
            .is_ok_and(|item| item == address)
}

fn is_in_network(address: IpAddr, network: IpAddr, bits: u32) -> bool {
    let (a, n, width) = match (address, network) {
        (IpAddr::V4(a), IpAddr::V4(n)) => (u128::from(a.to_bits()), u128::from(n.to_bits()), 32),
        (IpAddr::V6(a), IpAddr::V6(n)) => (a.to_bits(), n.to_bits(), 128),
        _ => return false,
    };
    bits <= width && (bits == 0 || (a ^ n) >> (width - bits) == 0)
}

/// Whether a `NO_PROXY` item matches a host name. `example.com` matches the name and all
/// subdomains, `.example.com` and `*.example.com` only subdomains.
fn host_matches_no_proxy_item(host: &str, port: u16, item: &str) -> bool {
    let (item, item_port) = split_port(item);
    if item_port.is_some_and(|item_port| item_port != port) {
        return false;
    }

    let item = item
        .strip_prefix('*')
        .filter(|rest| rest.starts_with('.'))
        .unwrap_or(item);
    match item.strip_prefix('.') {
        Some(domain) => host
            .strip_suffix(domain)
            .is_some_and(|rest| rest.len() > 1 && rest.ends_with('.')),
        None => {
            host == item
                || host
                    .strip_suffix(item)
                    .is_some_and(|rest| rest.ends_with('.'))
        }
    }
}

fn split_port(item: &str) -> (&str, Option<u16>) {
    match item.rsplit_once(':') {
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => match port.parse() {
            Ok(port) => (host, Some(port)),
            Err(_) => (item, None),
        },
        _ => (item, None),
    }
}

#[cfg(test)]
mod tests;
