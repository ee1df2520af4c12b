//! The `config` commands.

pub mod args;
pub mod screen;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;

use api::Api;
use api::process::{run_async, run_until_interrupted};
use diagnose::evidence::exit::ensure_exec_is_permitted;
use diagnose::manifests::config::ClusterConfig;
use diagnose::manifests::config::values::{Assignment, normalize_name};
use diagnose::servers::server_choice::ensure_has_members;
use execute::operation::prepare::missing_information_failure;
use model::cluster::settings::ServerSettings;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::failure::{Exit, Failure};
use model::kubernetes::target_name::TargetName;
use model::names::Ordinal;
use observe::config::read_config_sources;
use observe::next_start::read_server_settings;
use observe::{ObserveOptions, observe_cluster, observe_named_cluster};
use plan::lifecycle::intent::Intent;
use plan::operations::config::begin::ConfigRequest;

use self::args::{ConfigArgs, ConfigChangeFlags, ConfigShowArgs, ConfigVerb};
use self::screen::ConfigReport;
use crate::common::cluster::connect_and_select;
use crate::common::context::CommandContext;
use crate::common::operation::context::run_with_context;
use crate::common::operation::new_operation::begin_operation;
use crate::output::progress::with_spinner;

/// The settings take two execs, and `--pod-timeout` is meant for one small query.
const TIMEOUT_FACTOR: u32 = 5;

pub fn run_config(args: &ConfigArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    match &args.verb {
        ConfigVerb::Show(args) => show(args, context),
        ConfigVerb::Set(args) => {
            let (target, words) = split_target(&args.words, !args.words[0].contains('='))?;
            let parse = |word: &String| {
                let (name, value) = word.split_once('=').ok_or_else(|| {
                    Failure::usage(format!("{word} has no value"))
                        .with_hint(format!("write {word}=VALUE, without spaces"))
                })?;
                Ok(Assignment {
                    name: name.to_owned(),
                    value: Some(value.to_owned()),
                })
            };
            let wishes: Result<Vec<_>, Failure> = words.iter().map(parse).collect();
            change(target, &wishes?, &args.change, context)
        }
        ConfigVerb::Unset(args) => {
            let (target, words) = split_target(
                &args.words,
                args.words.len() > 1 && !args.words[0].contains('_'),
            )?;
            let wishes = words.iter().map(|name| Assignment {
                name: name.clone(),
                value: None,
            });
            change(target, &Vec::from_iter(wishes), &args.change, context)
        }
    }
}

fn parse_target(word: &str) -> Result<TargetName, Failure> {
    word.parse()
        .map_err(|error| Failure::usage(format!("{word} is no name of a cluster: {error}")))
}

fn split_target(
    words: &[String],
    has_target: bool,
) -> Result<(Option<TargetName>, &[String]), Failure> {
    match words {
        [_] if has_target => Err(Failure::usage("no setting was given")
            .with_hint("add KEY=VALUE, such as max_connections=500")),
        [first, rest @ ..] if has_target => Ok((Some(parse_target(first)?), rest)),
        _ => Ok((None, words)),
    }
}

async fn read_settings(
    api: &Api,
    snapshot: &Snapshot,
    limit: Duration,
) -> BTreeMap<Ordinal, Fact<ServerSettings>> {
    let reads = snapshot.desired_ordinals().map(async |member| {
        let settings = match snapshot
            .members
            .get(&member)
            .map(|state| state.server.as_result())
        {
            Some(Ok(_)) => {
                read_server_settings(api, snapshot, member, limit * TIMEOUT_FACTOR).await
            }
            Some(Err(why)) => Fact::Unknown(why.clone()),
            None => Fact::Unknown(Why::NotRunning("it has no pod".to_owned())),
        };
        (member, settings)
    });
    join_all(reads).await.into_iter().collect()
}

fn show(args: &ConfigShowArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    // No name of a cluster has these characters.
    let (target, pattern) = match (&args.target, &args.pattern) {
        (Some(word), None) if word.contains(['_', '*', '%']) => (None, Some(word)),
        (target, pattern) => (
            target.as_deref().map(parse_target).transpose()?,
            pattern.as_ref(),
        ),
    };
    let pattern = pattern.map(|pattern| normalize_name(pattern));
    let work = async {
        let (api, name) = connect_and_select(global, target.as_ref(), process).await?;
        let reading = async {
            let options = ObserveOptions::new(global.pod_timeout, process.clock);
            let snapshot = Box::pin(observe_named_cluster(&api, &name, options)).await?;
            ensure_has_members(&snapshot)?;
            ensure_exec_is_permitted(&snapshot)?;
            let (settings, sources) = tokio::join!(
                read_settings(&api, &snapshot, global.pod_timeout),
                read_config_sources(&api, &snapshot)
            );
            let sources = sources.map_err(Why::from).into();
            Ok(ConfigReport::new(
                &snapshot,
                &settings,
                &sources,
                pattern.as_deref(),
            ))
        };
        with_spinner(process.terminal, "reading the settings", Box::pin(reading)).await
    };
    let report = run_async(process.signals, work)?;
    Ok(printer.print_result(&report))
}

fn change(
    target: Option<TargetName>,
    wishes: &[Assignment],
    flags: &ConfigChangeFlags,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let mut write = flags.write;
    write.skips_rehearsal = flags.skip_rehearsal;
    run_with_context(
        (target.as_ref(), write),
        context,
        async |context, api, target| {
            let planning = async {
                let snapshot = observe_cluster(api, target, context.observe_options).await?;
                ensure_has_members(&snapshot)?;
                ensure_exec_is_permitted(&snapshot)?;
                let limit = context.observe_options.pod_timeout;
                let (settings, sources) = tokio::join!(
                    read_settings(api, &snapshot, limit),
                    read_config_sources(api, &snapshot)
                );
                for (member, settings) in &settings {
                    if let Fact::Unknown(why) = settings {
                        let message = format!(
                            "the settings of {} cannot be read: {why}; nothing was changed",
                            snapshot.pod_name(*member)
                        );
                        return Err(Failure::unobserved(message).with_hint(format!(
                            "`kubectl mariadb status {}` says what to do first",
                            target.name
                        )));
                    }
                }
                let sources =
                    sources.map_err(|failure| missing_information_failure(failure.into()))?;
                let change =
                    ClusterConfig::new(&snapshot, &settings, Some(&sources)).plan_change(wishes)?;
                Ok(Intent::Configure(Box::new(ConfigRequest {
                    change,
                    sources,
                })))
            };
            let planning = with_spinner(
                context.process.terminal,
                "reading the settings",
                Box::pin(planning),
            );
            let intent = run_until_interrupted(context.process.signals, planning).await?;
            begin_operation(context, api, target, &intent, flags.gitops_paused).await
        },
    )
}
