//! Connection strings: URLs, JDBC, Go's `user:password@tcp(host)/database`, and `key=value;…`.

use super::settings::SettingField::{self, Database, Host, Password, User};

/// The fields of a connection string; the host may include a port. `None` if it is for another
/// kind of server, or if a part of its password could be mistaken for another field.
pub(crate) fn parse_connection_string(text: &str) -> Option<Vec<(SettingField, String)>> {
    if let Some((login, rest)) = text.rsplit_once("@tcp(").or_else(|| text.rsplit_once("@(")) {
        let (host, rest) = rest.split_once(")/")?;
        let (database, query) = rest.split_once('?').unwrap_or((rest, ""));
        let login = login.strip_prefix("mysql://").unwrap_or(login);
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let fields = [
            (Host, host),
            (User, user),
            (Password, password),
            (Database, database),
        ];
        let fields = fields.into_iter().chain(parse_parameters(query, '&'));
        return Some(
            fields
                .map(|(field, value)| (field, value.to_owned()))
                .collect(),
        );
    }
    let Some((scheme, rest)) = text.split_once("://") else {
        let fields = parse_parameters(text.strip_prefix("mysql:").unwrap_or(text), ';');
        let is_plain =
            fields.iter().any(|(field, _)| *field == Host) && !text.contains(['"', '\'']);
        return is_plain.then(|| {
            fields
                .into_iter()
                .map(|(field, value)| (field, value.to_owned()))
                .collect()
        });
    };
    if !scheme.contains("mysql") && !scheme.contains("mariadb") {
        return None;
    }

    let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
    let mut fields = parse_parameters(query, '&');
    if query.contains('@') && fields.iter().all(|(field, _)| *field != Password) {
        return None;
    }
    let (login, place) = location.rsplit_once('@').unwrap_or(("", location));
    let (host, database) = place.split_once('/').unwrap_or((place, ""));
    if location.contains(";password=") || database.contains([';', '&', '=']) {
        return None;
    }
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    fields.extend([
        (Host, host),
        (User, user),
        (Password, password),
        (Database, database),
    ]);
    fields.retain(|(_, value)| !value.is_empty());

    // MariaDB's JDBC driver takes its parameters as they are.
    let is_encoded = !scheme.starts_with("jdbc:mariadb");
    let decode = |value: &str| {
        if is_encoded {
            decode_percent(value)
        } else {
            Some(value.to_owned())
        }
    };
    fields
        .into_iter()
        .map(|(field, value)| Some((field, decode(value)?)))
        .collect()
}

fn parse_parameters(text: &str, separator: char) -> Vec<(SettingField, &str)> {
    let parameters = text.split(separator).filter_map(|it| it.split_once('='));
    parameters
        .filter_map(|(key, value)| Some((SettingField::named(key)?, value)))
        .collect()
}

fn decode_percent(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        bytes.push(u8::from_str_radix(part.get(..2)?, 16).ok()?);
        bytes.extend(part.get(2..)?.bytes());
    }
    String::from_utf8(bytes).ok()
}
