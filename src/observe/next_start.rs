//! Reads the variables of a server, and the options of its next start.

use std::time::Duration;

use api::sql::connection::SqlConnection;
use api::writes::{ChangeFailure, ResourceKind, read_object};
use api::{Api, PodRef};
use model::cluster::settings::{ServerSettings, Variable, is_server_group};
use model::cluster::snapshot::Snapshot;
use model::containers::shell::CLIENT_SHELL_FUNCTIONS;
use model::fact::{Fact, Why};
use model::kubernetes::PodLayout;
use model::names::Ordinal;
use model::option_file::{Entry, OptionFile, parse_lines};
use sql::quote::quote_string;

use crate::reading_script::read_with_script;

/// Leaves out passwords, as `settings.sh` does.
const VARIABLES_QUERY: &str = "SELECT LOWER(VARIABLE_NAME), GLOBAL_VALUE, DEFAULT_VALUE, \
    VARIABLE_TYPE, NUMERIC_BLOCK_SIZE, GLOBAL_VALUE_ORIGIN, NUMERIC_MIN_VALUE, NUMERIC_MAX_VALUE, \
    ENUM_VALUE_LIST, READ_ONLY, VARIABLE_SCOPE, COMMAND_LINE_ARGUMENT \
    FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_SCOPE <> 'SESSION ONLY' \
    AND VARIABLE_NAME NOT RLIKE '(AUTH|PASSWORD|KEY|TOKEN|SECRET)$'";

pub async fn read_server_settings(
    api: &Api,
    snapshot: &Snapshot,
    member: Ordinal,
    limit: Duration,
) -> Fact<ServerSettings> {
    let pod = &PodRef::for_member(snapshot, member);
    let reading = async {
        let mut unread_config_maps = Vec::new();
        let layout = snapshot.layout_of(member);
        let (settings, declared) = tokio::join!(
            query_variables(api, pod, VARIABLES_QUERY),
            read_declared_options(api, &pod.namespace, layout, &mut unread_config_maps)
        );
        let mut settings = ServerSettings {
            unread_config_maps,
            ..settings?
        };
        add_start_options(api, pod, &mut settings, &declared, limit).await?;
        Ok(settings)
    };
    let result = tokio::time::timeout(limit, Box::pin(reading)).await;
    result.unwrap_or(Err(Why::TimedOut(limit))).into()
}

/// Asks the server's program about `arguments`. Returns its exit code, and what it has logged.
pub async fn try_options(
    api: &Api,
    pod: &PodRef,
    arguments: &[String],
    limit: Duration,
) -> Result<(u8, String), Why> {
    let functions = [CLIENT_SHELL_FUNCTIONS, include_str!("settings.sh")];
    let variables = [("tried", &*arguments.join("\n"))];
    let output = read_with_script(api, pod, &variables, (&functions, "try_options"), limit).await?;
    let (log, code) = output.rsplit_once("\nexit ").unwrap_or_default();
    // The shell reports with these codes that the program could not run, or was killed.
    let code = code.lines().next().and_then(|code| code.parse().ok());
    let code = code.filter(|code| *code < 126);
    let failure = || {
        Why::Failed(format!(
            "the server's program cannot be asked: {}",
            output.trim()
        ))
    };
    Ok((code.ok_or_else(failure)?, log.to_owned()))
}

/// Reads only the variables with these names. All of them are hundreds of kilobytes.
pub async fn query_named_variables(
    api: &Api,
    pod: &PodRef,
    names: impl Iterator<Item = &str>,
) -> Result<ServerSettings, ChangeFailure> {
    // An empty list is a syntax error.
    let names = Vec::from_iter(names.chain([""]).map(quote_string)).join(", ");
    let query = format!("{VARIABLES_QUERY} AND VARIABLE_NAME IN ({names})");
    query_variables(api, pod, &query).await
}

async fn query_variables(
    api: &Api,
    pod: &PodRef,
    query: &str,
) -> Result<ServerSettings, ChangeFailure> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;
    let rows = connection.execute(query).await;
    connection.close();
    let variables = rows?.into_iter().filter_map(|row| {
        let row: [Option<String>; 12] = row.try_into().ok()?;
        let [
            name,
            value,
            default,
            data_type,
            block_size,
            origin,
            minimum,
            maximum,
            choices,
            read_only,
            scope,
            argument,
        ] = row.map(Option::unwrap_or_default);
        let variable = Variable {
            value,
            default,
            data_type,
            block_size: block_size.parse().unwrap_or(0),
            is_set_by_sql: origin == "SQL",
            is_set_by_option: ["CONFIG", "COMMAND-LINE"].contains(&origin.as_str()),
            minimum,
            maximum,
            choices: choices.split_terminator(',').map(str::to_owned).collect(),
            is_read_only: read_only == "YES",
            has_session_value: scope == "SESSION",
            is_option: !argument.is_empty(),
        };
        Some((name, variable))
    });
    Ok(ServerSettings {
        variables: variables.collect(),
        ..ServerSettings::default()
    })
}

async fn add_start_options(
    api: &Api,
    pod: &PodRef,
    settings: &mut ServerSettings,
    declared: &[String],
    limit: Duration,
) -> Result<(), Why> {
    let changed = settings.variables.iter().filter(|(_, it)| it.is_set_by_sql);
    let names = Vec::from_iter(changed.map(|(name, _)| name.as_str())).join("\n");
    let value_of = |name| settings.variables.get(name).map_or("", |it| &it.value);
    let functions = [CLIENT_SHELL_FUNCTIONS, include_str!("settings.sh")];
    let script = (&functions[..], "print_start_options");
    let variables = [
        ("names", names.as_str()),
        ("init_file", value_of("init_file")),
        ("socket_file", value_of("socket")),
    ];
    let output = read_with_script(api, pod, &variables, script, limit).await?;
    add_files_and_arguments(settings, &output);
    for line in output.lines() {
        match line.strip_prefix("init ") {
            Some(name) => settings.names_in_init_file.push(name.to_lowercase()),
            // A mounted file follows its ConfigMap late, and with subPath never.
            None if line == "arguments" => {
                for option in declared
                    .iter()
                    .filter(|it| output.lines().all(|line| line != *it))
                {
                    settings.add_option(option);
                }
            }
            None => settings.add_option(line),
        }
    }
    Ok(())
}

fn add_files_and_arguments(settings: &mut ServerSettings, output: &str) {
    let mut files: Vec<(String, OptionFile)> = Vec::new();
    for line in output.lines().skip_while(|line| *line != "arguments") {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        match (word, files.last_mut()) {
            ("root", _) => settings.root_files.push(rest.to_owned()),
            ("MemTotal:", _) => {
                let kibibytes = rest.trim().trim_end_matches(" kB").parse::<u64>();
                settings.node_memory_bytes = kibibytes.ok().map(|kibibytes| kibibytes << 10);
            }
            ("file", _) => files.push((rest.to_owned(), OptionFile::default())),
            ("real", Some((_, file))) => rest.clone_into(&mut file.real_path),
            ("newer", Some((_, file))) => file.is_newer_than_server = true,
            ("writable", Some((_, file))) => file.is_world_writable = true,
            ("unreadable", Some((_, file))) => file.is_unreadable = true,
            ("|", Some((_, file))) => file.text.extend([rest, "\n"]),
            _ if line.starts_with("--") => settings.arguments.push(line.to_owned()),
            _ => {}
        }
    }
    settings.files = files.into_iter().collect();
}

/// The options in the ConfigMaps that can be read, as `my_print_defaults` writes them.
async fn read_declared_options(
    api: &Api,
    namespace: &str,
    layout: &PodLayout,
    unread: &mut Vec<String>,
) -> Vec<String> {
    let mut options = Vec::new();
    for files in &layout.option_files {
        let object = read_object(api, ResourceKind::ConfigMaps, namespace, &files.config_map).await;
        let object = match object {
            Ok(object) => object,
            Err(ChangeFailure::NotFound) => continue,
            Err(why) => {
                unread.push(format!(
                    "configmap/{} was not read, and may have newer options than the pod: {why}",
                    files.config_map
                ));
                continue;
            }
        };
        let is_read = |key: &String| {
            files
                .key
                .as_ref()
                .map_or(key.rsplit('.').next() == Some("cnf"), |it| it == key)
        };
        let texts = object["data"]
            .as_object()
            .into_iter()
            .flatten()
            .filter(|it| is_read(it.0))
            .filter_map(|it| it.1.as_str());
        for text in texts {
            let mut is_read = false;
            for line in parse_lines(text) {
                match line.entry {
                    Entry::Group(group) => is_read = is_server_group(group),
                    Entry::Option { name, value } if is_read => {
                        options.push(value.map_or_else(
                            || format!("--{name}"),
                            |value| format!("--{name}={value}"),
                        ));
                    }
                    _ => {}
                }
            }
        }
    }
    options
}
