//! `pvc …`.

use std::cell::{Cell, RefCell};
use std::time::Instant;

use crate::api::Api;
use crate::api::connect::connect;
use crate::api::objects::Scope;
use crate::api::secret::with_password;
use crate::carry_out::helper::Helpers;
use crate::carry_out::volumes::expand::Expanding;
use crate::carry_out::volumes::prune::Pruning;
use crate::carry_out::volumes::{VolumeReport, VolumesEnd, list};
use crate::carry_out::{Consent, Mode};
use crate::cli::Request;
use crate::cli::pvc::{Expand, Prune, PvcListArgs};
use crate::cli::write::{DryRun, Write};
use crate::decide::helper::Helper;
use crate::decide::operation::journal::Holder;
use crate::decide::operation::plan::Loss;
use crate::failure::{Exit, Failure, Kind};
use crate::model::names::Target;
use crate::model::target_name::TargetName;
use crate::observe::{self, Depth};
use crate::output::Printer;
use crate::output::command_line::OwnFlags;
use crate::output::operation::Refused;
use crate::output::progress::WaitIndicator;
use crate::output::prompt::{Asker, Confirmation};
use crate::output::volumes::{VolumeChange, VolumeList, helper_question};
use crate::process::{Process, Terminal, limited, run_async, until_interrupted};

use super::cluster::changed_target;

/// Prints messages, and asks questions.
struct PvcConsole<'a> {
    printer: RefCell<&'a mut Printer>,
    asker: RefCell<Asker>,
    waiting: WaitIndicator,
    yes: bool,
    /// `--accept-data-loss` was given.
    accepts_loss: bool,
}

impl<'a> PvcConsole<'a> {
    fn new(write: Write, process: &mut Process, printer: &'a mut Printer, waits: &'static str) -> Self {
        let asker = Asker::new(process);
        let waiting = WaitIndicator::new(process.terminal, waits);
        Self { printer: RefCell::new(printer), asker: RefCell::new(asker), waiting, yes: write.yes, accepts_loss: false }
    }

    /// Shows a plan, and asks for confirmation. Nothing else uses printer and asker meanwhile: there is one question at a time.
    /// `loses`: the cluster whose data may be lost.
    #[expect(clippy::await_holding_refcell_ref, reason = "one task, which waits for this answer and does nothing else")]
    async fn ask(&self, show: impl FnOnce(&mut Printer), question: &str, loses: Option<&str>) -> Consent {
        self.waiting.aside();
        let mut printer = self.printer.borrow_mut();
        show(&mut printer);
        let answer = if self.yes {
            Confirmation::Yes
        } else {
            let mut asker = self.asker.borrow_mut();
            match loses {
                Some(name) => asker.confirm_loss(question, name, &mut printer).await,
                None => asker.confirm(question, &mut printer).await,
            }
        };
        self.waiting.back();
        match answer {
            Confirmation::Yes => Consent::Given,
            Confirmation::No => Consent::Declined,
            Confirmation::NoTerminal => Consent::NoTerminal,
        }
    }

    async fn ask_for_helpers(&self, target: &Target, helpers: &[Helper]) -> Consent {
        let show = |printer: &mut Printer| printer.brief(|out| helper_question(target, helpers, out));
        self.ask(show, "Create these helper pods?", None).await
    }

    fn tell(&self, text: &str) {
        self.waiting.aside();
        self.printer.borrow_mut().progress(text);
        self.waiting.back();
    }
}

async fn connected(request: &Request, write: Write, process: &Process, everywhere: bool) -> Result<Api, Failure> {
    let api = Box::pin(connect(&(&request.connection).into(), &process.env, process.home.as_deref())).await?;
    Ok(with_password(api, request.password_from.as_ref(), everywhere).await?.showing_changes(write.show_requests))
}

/// `pvc list`.
pub fn list(request: &Request, args: &PvcListArgs, process: &mut Process, printer: &mut Printer) -> Exit {
    let desk = PvcConsole::new(args.write, process, printer, "reading volumes");
    let depth = depth(request, process);
    let work = async {
        let api = connected(request, args.write, process, args.all_namespaces).await?;
        let namespace = api.namespace().to_owned();
        let helpers = Helpers::new(&api, &namespace, process.clock, process.pace.check);
        let scope = if args.all_namespaces { Scope::AllNamespaces } else { Scope::Namespace(&namespace) };
        let mut agree = async |target: &Target, planned: &[Helper]| desk.ask_for_helpers(target, planned).await;
        let listing = list::Listing {
            api: &api,
            scope,
            only: args.target.as_ref(),
            inspect: args.inspect,
            depth,
            mode: mode(args.write.dry_run),
            helpers: &helpers,
        };
        let run = limited(args.write.timeout, "nothing was changed", Box::pin(listing.run(&mut agree)));
        let found = until_interrupted(process.signals, run).await;
        let left = until_interrupted(process.signals, async { Ok(Box::pin(helpers.remove_all()).await) }).await;
        tidied(found, left)
    };
    let found = run_async(false, desk.waiting.during(Box::pin(work)));
    match found {
        Ok((found, left)) => printer.show(&VolumeList::new(&found, left)),
        Err(failure) => printer.fail(&failure),
    }
}

/// `pvc prune`.
pub fn prune(request: &Request, args: &Prune, process: &mut Process, printer: &mut Printer) -> Exit {
    let flags = OwnFlags::new(&request.connection, request.password_from.as_ref(), false);
    let desk = PvcConsole {
        accepts_loss: !args.accept_data_loss.is_empty(),
        ..PvcConsole::new(args.write, process, printer, "reading volumes")
    };
    let (depth, holder, asked) = (depth(request, process), holder(process), Cell::new(0));
    let accepted: Vec<Loss> =
        args.accept_data_loss.iter().flat_map(|losses| losses.split('+')).map(|loss| Loss(loss.to_owned())).collect();
    let work = async {
        let api = connected(request, args.write, process, false).await?;
        let target = target(&api, args.target.as_ref(), args.write.yes, depth, process.terminal).await?;
        let helpers = Helpers::new(&api, &target.namespace, process.clock, process.pace.check);
        let mut agree = async |planned: &[Helper]| desk.ask_for_helpers(&target, planned).await;
        let question = format!("Delete these PVCs in namespace {}?", target.namespace);
        let mut confirm = async |report: &VolumeReport| confirmed(&desk, &target, "pvc prune", report, &flags, &question).await;
        let pruning = Pruning {
            api: &api,
            target: &target,
            depth,
            pace: process.pace,
            holder,
            mode: mode(args.write.dry_run),
            accepted: &accepted,
            helpers: &helpers,
            asked: &asked,
        };
        let mut tell = |text: &str| desk.tell(text);
        let run = pruning.run(&mut agree, &mut confirm, &mut tell);
        let run = limited(args.write.timeout, "see what is left with `pvc list`", Box::pin(run));
        let end = until_interrupted(process.signals, run).await.map_err(|failure| match asked.get() {
            0 => failure.and("no PVC was deleted"),
            1 => failure.and("the deletion of 1 PVC was requested"),
            count => failure.and(&format!("the deletion of {count} PVCs was requested")),
        });
        let left = until_interrupted(process.signals, async { Ok(Box::pin(helpers.remove_all()).await) }).await;
        Ok((target.clone(), tidied(end, left)?))
    };
    let ended = run_async(false, desk.waiting.during(Box::pin(work)));
    match ended {
        Ok((target, (end, left))) => shown(end, left, &target, "pvc prune", &flags, printer),
        Err(failure) => printer.fail(&failure),
    }
}

/// `pvc expand`.
pub fn expand(request: &Request, args: &Expand, process: &mut Process, printer: &mut Printer) -> Exit {
    let flags = OwnFlags::new(&request.connection, request.password_from.as_ref(), false);
    let desk = PvcConsole::new(args.write, process, printer, "waiting for volumes to grow");
    let (depth, holder) = (depth(request, process), holder(process));
    let work = async {
        let api = connected(request, args.write, process, false).await?;
        let target = target(&api, args.target.as_ref(), args.write.yes, depth, process.terminal).await?;
        let question = format!("Expand these volumes in namespace {}?", target.namespace);
        let mut confirm = async |report: &VolumeReport| confirmed(&desk, &target, "pvc expand", report, &flags, &question).await;
        let timeout = args.write.timeout;
        let expanding = Expanding {
            api: &api,
            target: &target,
            depth,
            pace: process.pace,
            holder,
            mode: mode(args.write.dry_run),
            size: &args.size,
            deadline: (!timeout.is_zero()).then(|| Instant::now() + timeout),
        };
        let mut tell = |text: &str| desk.tell(text);
        let run = until_interrupted(process.signals, Box::pin(expanding.run(&mut confirm, &mut tell))).await;
        let end = run.map_err(|failure| match failure.kind {
            // Requested expansions continue by themselves.
            Kind::Interrupted => failure.and("requested expansions continue; run the command again to wait for them"),
            _ => failure,
        })?;
        Ok((target.clone(), end))
    };
    let ended = run_async(false, desk.waiting.during(Box::pin(work)));
    match ended {
        Ok((target, end)) => shown(end, Vec::new(), &target, "pvc expand", &flags, printer),
        Err(failure) => printer.fail(&failure),
    }
}

async fn confirmed(
    desk: &PvcConsole<'_>,
    target: &Target,
    command: &'static str,
    report: &VolumeReport,
    flags: &OwnFlags,
    question: &str,
) -> Consent {
    let plan = VolumeChange::new(target, command, report, Vec::new(), flags);
    desk.ask(|printer| printer.brief(|out| plan.plan(out)), question, desk.accepts_loss.then_some(&target.name)).await
}

fn shown(
    end: VolumesEnd,
    left: Vec<String>,
    target: &Target,
    command: &'static str,
    flags: &OwnFlags,
    printer: &mut Printer,
) -> Exit {
    match end {
        VolumesEnd::Refused(refusal) => printer.show(&Refused::new(target, &refusal, false, flags)),
        VolumesEnd::Report(report) => printer.show(&VolumeChange::new(target, command, &report, left, flags)),
    }
}

/// The cluster, after a check that it is of the kind in its name.
async fn target(api: &Api, named: Option<&TargetName>, yes: bool, depth: Depth, terminal: Terminal) -> Result<Target, Failure> {
    let target = changed_target(api, named, yes, terminal).await?;
    if let Some(name @ TargetName::MariaDb(_)) = named {
        Box::pin(observe::named(api, name, Depth { exec: false, ..depth })).await?;
    }
    Ok(target)
}

fn depth(request: &Request, process: &Process) -> Depth {
    Depth { exec: true, pod_timeout: request.pod_timeout, clock: process.clock }
}

fn holder(process: &Process) -> Holder {
    Holder { who: process.who.clone(), session: process.session() }
}

const fn mode(dry_run: DryRun) -> Mode {
    match dry_run {
        DryRun::None => Mode::Do,
        DryRun::Client => Mode::Plan,
        DryRun::Server => Mode::Prove,
    }
}

/// The result and the helper pods that are left; a failure names them in its message.
fn tidied<T>(found: Result<T, Failure>, left: Result<Vec<String>, Failure>) -> Result<(T, Vec<String>), Failure> {
    match (found, left) {
        (Ok(found), Ok(left)) => Ok((found, left)),
        (Ok(_), Err(failure)) => Err(failure),
        (Err(failure), Ok(left)) if left.is_empty() => Err(failure),
        (Err(failure), Ok(left)) => Err(failure.and(&format!("not removed yet: {}, which end by themselves", left.join(", ")))),
        (Err(failure), Err(_)) => Err(failure.and("its helper pods may still exist; they end by themselves")),
    }
}
