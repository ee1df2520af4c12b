//! The requests to an OpenID Connect issuer: discovery, and the exchange of a refresh token.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use http::header::{ACCEPT, CONTENT_TYPE};
use http_body_util::{BodyExt as _, Limited};
use reqwest::{Certificate, Client, Proxy, RequestBuilder, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tower::BoxError;

use crate::connection::proxy::choose_proxy;
use crate::error::root_cause;

use super::{OidcSettings, RefreshError};

const ISSUER_URL_KEY: &str = "idp-issuer-url";
const CA_FILE_KEY: &str = "idp-certificate-authority";
const CA_DATA_KEY: &str = "idp-certificate-authority-data";

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_RESPONSE_BYTES: usize = 1 << 20;

#[derive(Deserialize)]
pub(super) struct IssuedTokens {
    pub id_token: Option<String>,
    /// Missing if the previous one stays valid.
    pub refresh_token: Option<String>,
}

#[derive(Deserialize)]
struct DiscoveryDocument {
    token_endpoint: String,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum IssuerError {
    #[error("{setting} is not usable: {reason}")]
    InvalidSetting {
        setting: &'static str,
        reason: BoxError,
    },
    #[error("the request to {url} failed: {}", root_cause(source.as_ref()))]
    Unreachable { url: String, source: BoxError },
    #[error("{url} responded with {status}{}", quote_code(code.as_deref()))]
    Rejected {
        url: String,
        status: StatusCode,
        /// The OAuth error code, such as `invalid_grant`. The description may quote a token.
        code: Option<String>,
    },
    #[error("the response of {0} is not that of an OpenID Connect issuer")]
    InvalidResponse(String),
}

fn quote_code(code: Option<&str>) -> String {
    code.map(|code| format!(" ({code:?})")).unwrap_or_default()
}

/// Exchanges the refresh token for new tokens.
pub(super) async fn refresh_tokens(
    settings: &OidcSettings,
    refresh_token: &str,
    env: &BTreeMap<String, String>,
) -> Result<IssuedTokens, RefreshError> {
    let issuer = settings.require(ISSUER_URL_KEY)?.trim_end_matches('/');
    let client_id = settings.require("client-id")?;

    let url = format!("{issuer}/.well-known/openid-configuration");
    let url = parse_https_url(ISSUER_URL_KEY, &url)?;
    let request = build_client(&url, settings, env)?.get(url.clone());
    let discovery: DiscoveryDocument = fetch_json(&url, request).await?;

    let url = parse_https_url("the issuer's token endpoint", &discovery.token_endpoint)?;
    let client = build_client(&url, settings, env)?;
    let post_form = |fields: &[(&str, &str)]| {
        client
            .post(url.clone())
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(encode_form(fields))
    };
    let mut fields = vec![
        ("grant_type", "refresh_token"),
        ("refresh_token", refresh_token),
    ];

    // Some issuers take the client's secret only in the header, and others only in the form.
    if let Some(secret) = settings.get("client-secret") {
        let request = post_form(&fields).basic_auth(
            encode_form_value(client_id),
            Some(encode_form_value(secret)),
        );
        match fetch_json(&url, request).await {
            Err(IssuerError::Rejected { status, .. }) if status.is_client_error() => {}
            result => return Ok(result?),
        }
        fields.push(("client_secret", secret));
    }
    fields.push(("client_id", client_id));
    Ok(fetch_json(&url, post_form(&fields)).await?)
}

fn parse_https_url(setting: &'static str, text: &str) -> Result<Url, IssuerError> {
    let url = Url::parse(text).ok().filter(|url| url.scheme() == "https");
    url.ok_or_else(|| invalid_setting(setting, "it is no https URL"))
}

fn build_client(
    url: &Url,
    settings: &OidcSettings,
    env: &BTreeMap<String, String>,
) -> Result<Client, IssuerError> {
    // This fails only if a provider is installed already.
    #[allow(deprecated, reason = "kube uses ring, too")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let mut builder = Client::builder()
        .user_agent(concat!("kubectl-mariadb/", env!("CARGO_PKG_VERSION")))
        .https_only(true)
        .http1_only()
        .no_proxy()
        .timeout(REQUEST_TIMEOUT);

    if let Some(proxy) = find_proxy(url, env).map_err(|why| invalid_setting("the proxy", why))? {
        builder = builder.proxy(proxy);
    }
    let authorities = read_authorities(settings);
    if let Some(authorities) = authorities.map_err(|why| invalid_setting(CA_FILE_KEY, why))? {
        builder = builder.tls_certs_only(authorities);
    }

    builder.build().map_err(|source| IssuerError::Unreachable {
        url: url.to_string(),
        source: source.into(),
    })
}

fn find_proxy(url: &Url, env: &BTreeMap<String, String>) -> Result<Option<Proxy>, BoxError> {
    let chosen = choose_proxy(&url.as_str().parse()?, None, env);
    let Some(proxy) = chosen.map_err(|failure| failure.message)? else {
        return Ok(None);
    };

    // As with kubectl, a SOCKS proxy resolves the names.
    let proxy = proxy.to_string().replacen("socks5://", "socks5h://", 1);
    Ok(Some(Proxy::all(proxy)?))
}

/// The CAs that replace those of the system, if the settings name any.
fn read_authorities(settings: &OidcSettings) -> Result<Option<Vec<Certificate>>, BoxError> {
    let pem = match (settings.get(CA_DATA_KEY), settings.get(CA_FILE_KEY)) {
        (Some(data), _) => STANDARD.decode(data)?,
        (None, Some(file)) => std::fs::read(file)?,
        (None, None) => return Ok(None),
    };
    Ok(Some(Certificate::from_pem_bundle(&pem)?))
}

async fn fetch_json<T: DeserializeOwned>(
    url: &Url,
    request: RequestBuilder,
) -> Result<T, IssuerError> {
    let exchange = async {
        let response = request.header(ACCEPT, "application/json").send().await?;
        let status = response.status();
        let body = Limited::new(reqwest::Body::from(response), MAX_RESPONSE_BYTES);
        Ok::<_, BoxError>((status, body.collect().await?.to_bytes()))
    };
    let (status, body) = exchange.await.map_err(|source| IssuerError::Unreachable {
        url: url.to_string(),
        source,
    })?;

    if !status.is_success() {
        let error: Value = serde_json::from_slice(&body).unwrap_or_default();
        return Err(IssuerError::Rejected {
            url: url.to_string(),
            status,
            code: error["error"].as_str().map(str::to_owned),
        });
    }
    serde_json::from_slice(&body).map_err(|_| IssuerError::InvalidResponse(url.to_string()))
}

fn invalid_setting(setting: &'static str, reason: impl Into<BoxError>) -> IssuerError {
    IssuerError::InvalidSetting {
        setting,
        reason: reason.into(),
    }
}

/// Encodes the body of a form, which has the syntax of a URL's query.
fn encode_form(fields: &[(&str, &str)]) -> String {
    let url = Url::parse_with_params("form:", fields).expect("the base is a URL");
    url.query().unwrap_or_default().to_owned()
}

/// Encodes one value of a form. OAuth also requires that for the parts of basic authentication.
fn encode_form_value(value: &str) -> String {
    encode_form(&[("", value)]).split_off("=".len())
}
