//! The check of one pod: the script that runs in the container, and a parser for its output.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{certificate, server};
use crate::api::{script, sql};
use crate::model::disk::{Copying, Disk, ServerProcess, Space, StateFile, TransferSide};
use crate::model::fact::{Fact, Obstacle, Why};
use crate::model::grastate::Grastate;
use crate::model::gtid::GtidState;
use crate::model::gvwstate::Gvwstate;
use crate::model::kubernetes::Layout;
use crate::model::server::Server;

/// Begins the first line of every section, and marks every result set in it.
pub const MARK: &str = "@@kubectl-mariadb@@";

/// The last line of a sample.
pub const END: &str = "@@kubectl-mariadb@@ end";

/// Replaces the server process, which the script did not look for.
const DIED: &str = "died";

const FUNCTIONS: [&str; 2] = [script::CLIENT, include_str!("probe.sh")];

/// Prints one sample for each newline on stdin. It ends with stdin, or after 30 s without a newline if the shell supports that.
const SESSION: &str = "if [ -n \"$BASH_VERSION\" ]; then wait_for() { IFS= read -r -t 30 _; }; \
                       else wait_for() { IFS= read -r _; }; fi\nwhile wait_for; do sample; done\n";

/// How often the script checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Observations {
    Once,
    /// Once for each newline.
    Session,
    /// Once, on a volume in a helper pod.
    AtRest,
}

/// The text for the stdin of the loader.
#[must_use]
pub fn script(layout: &Layout, checks: Observations) -> String {
    script_with(layout, checks, None)
}

/// The same with a password for the server instead of the one in the container. The text contains it, so it must only go to the stdin of
/// the loader (safety G5).
#[must_use]
pub fn script_with(layout: &Layout, checks: Observations, password: Option<&str>) -> String {
    let mounts: Vec<&str> = layout
        .mounts
        .iter()
        .map(|mount| mount.path.as_str())
        .collect();
    text(&mounts, checks, password)
}

/// The same for the directories of a helper pod that may be or contain the data directory, the most likely first.
#[must_use]
pub fn script_at_rest(mounts: &[&str]) -> String {
    text(mounts, Observations::AtRest, None)
}

fn text(mounts: &[&str], checks: Observations, password: Option<&str>) -> String {
    let mounts = mounts.join(
        "
",
    );
    let settings = [
        ("mark", MARK),
        ("mounts", &mounts),
        ("sql", &server::questions(MARK)),
        ("view_sql", &server::view_question(MARK)),
        ("end_sql", &server::last_question(MARK)),
        // Not every second: a directory may contain very many files.
        (
            "measures",
            if checks == Observations::Session {
                ""
            } else {
                "yes"
            },
        ),
        ("given_user", ""),
        ("given", password.unwrap_or_default()),
    ];
    let mut text = script::assignments(&settings);
    FUNCTIONS
        .iter()
        .for_each(|functions| script::append(&mut text, functions));
    text.push_str(match checks {
        Observations::Once => "sample\n",
        Observations::Session => SESSION,
        Observations::AtRest => "sample_at_rest\n",
    });
    text.push_str("--go\n");
    text
}

/// The results of one check of one pod.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    pub server: Fact<Server>,
    pub files: Fact<Disk>,
}

impl Sample {
    /// Everything is unknown, for one reason.
    #[must_use]
    pub fn unknown(why: &Why) -> Self {
        Self {
            server: Fact::Unknown(why.clone()),
            files: Fact::Unknown(why.clone()),
        }
    }
}

/// Parses one sample. Without its last line, the output is incomplete, and no part of it is used.
#[must_use]
pub fn read(output: &[u8], asked: Timestamp) -> Sample {
    let sections = Sections::of(output);
    if !sections.has("end") {
        return Sample::unknown(&Why::Failed(
            "the output of the check in the pod is incomplete".into(),
        ));
    }
    let files = disk(&sections, asked);
    // The image starts such a server to create the database, and then the real one.
    let starting = || Why::NoSql {
        obstacle: Obstacle::Starting,
        message: "its database is being prepared".to_owned(),
    };
    let server = if files.as_ref().is_ok_and(|disk| disk.preparing) {
        Err(starting())
    } else if matches!(
        files,
        Ok(Disk {
            process: ServerProcess::None,
            ..
        })
    ) && !sections.answered()
    {
        Err(Why::NotRunning(
            "no mariadbd process runs in the container".into(),
        ))
    } else {
        answers(&sections).and_then(|sets| server::read(&sets, asked).map_err(Why::Failed))
    };
    Sample {
        server: server.into(),
        files: files.into(),
    }
}

/// Sections by name: the words after the name on its line, and the bytes up to the next section.
struct Sections<'a>(BTreeMap<&'a str, (&'a str, &'a [u8])>);

impl<'a> Sections<'a> {
    fn of(output: &'a [u8]) -> Self {
        let mut sections = BTreeMap::new();
        let starts: Vec<(usize, usize)> = lines(output)
            .filter(|(start, end)| {
                output[*start..*end].starts_with(MARK.as_bytes())
                    && output.get(start + MARK.len()) == Some(&b' ')
            })
            .collect();
        for (number, (start, end)) in starts.iter().enumerate() {
            let Ok(header) = std::str::from_utf8(&output[start + MARK.len() + 1..*end]) else {
                continue;
            };
            let (name, words) = header.split_once(' ').unwrap_or((header, ""));
            let body = (end + 1).min(output.len());
            // The script prints a newline before each section, which does not belong to the section before.
            let next = starts
                .get(number + 1)
                .map_or(output.len(), |(next, _)| next.saturating_sub(1));
            sections.insert(
                name,
                (words, &output[body.min(next)..next.max(body.min(next))]),
            );
        }
        Self(sections)
    }

    fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    fn words(&self, name: &str) -> &'a str {
        self.0.get(name).map_or("", |(words, _)| words)
    }

    fn bytes(&self, name: &str) -> &'a [u8] {
        self.0.get(name).map_or(&[], |(_, bytes)| bytes)
    }

    fn text(&self, name: &str) -> std::borrow::Cow<'a, str> {
        String::from_utf8_lossy(self.bytes(name))
    }

    fn list(&self, name: &str) -> Vec<String> {
        self.text(name)
            .lines()
            .filter(|line| !line.is_empty())
            .map(str::to_owned)
            .collect()
    }

    /// Whether the client returned all result sets.
    fn answered(&self) -> bool {
        sql::result_sets(MARK, &self.text("sql")).contains_key("end")
    }
}

/// Start and end of each line, without the newline.
fn lines(output: &[u8]) -> impl Iterator<Item = (usize, usize)> + '_ {
    let mut start = 0;
    output.split(|byte| *byte == b'\n').map(move |line| {
        let range = (start, start + line.len());
        start = range.1 + 1;
        range
    })
}

fn disk(sections: &Sections<'_>, asked: Timestamp) -> Result<Disk, Why> {
    let place = sections.list("datadir");
    let [datadir, condition] = place.as_slice() else {
        return Err(Why::Failed(
            "the check of the pod reported no data directory".into(),
        ));
    };
    match condition.as_str() {
        "missing" => {
            return Err(Why::Failed(format!(
                "the data directory {datadir} does not exist in the container"
            )));
        }
        "foreign" => {
            return Err(Why::Failed(format!(
                "the volume at {datadir} holds files, and no data directory was found on it"
            )));
        }
        "unreadable" => {
            return Err(Why::Failed(format!(
                "the container's user may not read the data directory {datadir}"
            )));
        }
        _ => {}
    }
    let about_process = sections.list("process");
    let is_told = |what: &str| about_process.iter().any(|line| line == what);
    let info = ["mariadb_upgrade_info", "mysql_upgrade_info"]
        .into_iter()
        .find(|name| sections.words(name) == "present");
    Ok(Disk {
        asked,
        datadir: datadir.clone(),
        initialised: condition == "initialised",
        empty: condition == "empty",
        grastate: state_file(sections, "grastate.dat", datadir, Grastate::parse)?,
        gvwstate: state_file(sections, "gvwstate.dat", datadir, Gvwstate::parse)?,
        transfer_markers: sections.list("markers"),
        copying: copying(&sections.text("transfer")),
        upgrade_info: info.map(|name| {
            sections
                .text(name)
                .trim_matches(['\0', '\n', ' '])
                .to_owned()
        }),
        logged: logged(&sections.list("logged")),
        logs_in_innodb: sections.text("innodb-log").trim() == "yes",
        follows: sections.text("follows").trim() == "yes",
        space: space(&sections.text("space")).map_err(Why::Failed)?,
        data_bytes: sections
            .text("size")
            .split_whitespace()
            .next()
            .and_then(|kib| kib.parse::<u64>().ok())
            .map(|kib| kib * 1024),
        mount: sections.list("mount").pop(),
        process: process(&sections.text("process")).map_err(Why::Failed)?,
        died: is_told(DIED),
        preparing: is_told("preparing"),
        killed_at_stop: is_told("deaf"),
        unopened: is_told("unopened"),
        starts_read_only: read_only(sections.text("read-only").trim()),
        bootstrap_switches: sections.list("switches"),
        certificate: certificate::read(&sections.text("certificate")),
    })
}

/// By the name of the log. Files that cannot be parsed are left out.
fn logged(lines: &[String]) -> BTreeMap<String, GtidState> {
    let named = |line: &String| line.starts_with("file ");
    let files = lines
        .chunk_by(|_, next| !named(next))
        .filter(|lines| named(&lines[0]));
    files
        .filter_map(|lines| {
            let gtids: Vec<&str> = lines[1..]
                .iter()
                .map(|line| line.trim())
                .filter(|line| !line.is_empty())
                .collect();
            Some((
                lines[0].trim_start_matches("file ").to_owned(),
                gtids.join(",").parse().ok()?,
            ))
        })
        .collect()
}

fn state_file<T>(
    sections: &Sections<'_>,
    name: &str,
    datadir: &str,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<StateFile<T>, Why> {
    match sections.words(name) {
        "absent" => Ok(StateFile::read(None, parse)),
        "present" => Ok(StateFile::read(Some(sections.bytes(name)), parse)),
        "unreadable" => Err(Why::Failed(format!(
            "the container's user may not read {datadir}/{name}"
        ))),
        _ => Err(Why::Failed(format!(
            "the check of the pod did not report {name}"
        ))),
    }
}

/// `SIDE METHOD SECONDS PEER`, then one line `KIB total` for each group of files that was measured, or `cut`.
fn copying(text: &str) -> Option<Copying> {
    let mut lines = text.lines().filter(|line| !line.is_empty());
    let mut words = lines.next()?.split(' ');
    let side = match words.next()? {
        "donor" => TransferSide::Donor,
        "joiner" => TransferSide::Joiner,
        _ => return None,
    };
    let method = words.next().filter(|method| !method.is_empty())?.to_owned();
    let seconds = words.next()?.parse().ok()?;
    let kib: Option<Vec<u64>> = lines
        .map(|line| line.split_whitespace().next()?.parse().ok())
        .collect();
    let bytes = kib
        .filter(|kib| !kib.is_empty())
        .map(|kib| kib.iter().sum::<u64>() * 1024);
    let peer = words
        .next()
        .map(host)
        .filter(|host| side == TransferSide::Donor && !host.is_empty())
        .map(str::to_owned);
    Some(Copying {
        side,
        method,
        seconds,
        peer,
        bytes,
    })
}

/// The host in `HOST:PORT/MODULE`. IPv6 addresses have brackets.
fn host(address: &str) -> &str {
    match address
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'))
    {
        Some((ip, _)) => ip,
        None => address.split(['/', ':']).next().unwrap_or_default(),
    }
}

/// `read_only` in any notation. Every value except OFF makes a server read-only.
fn read_only(value: &str) -> Option<bool> {
    match value.to_ascii_lowercase().as_str() {
        "" => None,
        "off" | "0" | "false" => Some(false),
        _ => Some(true),
    }
}

/// The last line of `df -kP`: file system, blocks, used, available, capacity, mount point.
fn space(text: &str) -> Result<Space, String> {
    let problem = || format!("the output of df cannot be parsed: {}", text.trim());
    // The name of the file system may contain blanks, so fields are counted from the capacity (`12%`).
    let words: Vec<&str> = text.split_whitespace().collect();
    let capacity = words
        .iter()
        .position(|word| word.ends_with('%'))
        .ok_or_else(problem)?;
    let [total, used, available] = words
        .get(capacity.wrapping_sub(3)..capacity)
        .ok_or_else(problem)?
    else {
        return Err(problem());
    };
    let bytes = |word: &str| {
        word.parse::<u64>()
            .map(|kib| kib * 1024)
            .map_err(|_| problem())
    };
    Ok(Space {
        total: bytes(total)?,
        used: bytes(used)?,
        available: bytes(available)?,
    })
}

/// `PID STATE`, then one line `listen HEXPORT` for each listening socket. Empty if no server runs.
fn process(text: &str) -> Result<ServerProcess, String> {
    let mut lines = text
        .lines()
        .filter(|line| !line.is_empty() && *line != DIED);
    let Some(first) = lines.next() else {
        return Ok(ServerProcess::None);
    };
    let problem = || format!("the state of the server process is unreadable: {first}");
    let (pid, state) = first.split_once(' ').ok_or_else(problem)?;
    let mut listening: Vec<u16> = lines
        .filter_map(|line| line.strip_prefix("listen "))
        .map(|port| u16::from_str_radix(port, 16).map_err(|_| problem()))
        .collect::<Result<_, _>>()?;
    listening.sort_unstable();
    listening.dedup();
    Ok(ServerProcess::Running {
        pid: pid.parse().map_err(|_| problem())?,
        state: state.chars().next().ok_or_else(problem)?,
        listening,
    })
}

/// The result sets of the client, or why there are none.
fn answers(sections: &Sections<'_>) -> Result<BTreeMap<String, Vec<sql::Row>>, Why> {
    if sections.words("sql-end") == "noclient" {
        return Err(sql::no_client());
    }
    let sets = sql::result_sets(MARK, &sections.text("sql"));
    if sets.contains_key("end") {
        return Ok(sets);
    }
    let end = sections.text("sql-end");
    let exit = end
        .lines()
        .rev()
        .find_map(|line| line.strip_prefix("exit ")?.parse().ok());
    let errors: String = end
        .lines()
        .filter(|line| !line.starts_with("exit "))
        .map(|line| format!("{line}\n"))
        .collect();
    Err(match sql::obstacle(exit, &errors) {
        Why::NoSql {
            obstacle: Obstacle::WrongPassword,
            ..
        } if sections.words("sql-end") == "given" => {
            let line = errors
                .lines()
                .find(|line| line.starts_with("ERROR "))
                .unwrap_or_default();
            let message = format!("the server refuses the password that you gave ({line})");
            Why::NoSql {
                obstacle: Obstacle::WrongPassword,
                message,
            }
        }
        why => why,
    })
}
