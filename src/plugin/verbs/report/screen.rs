//! The archive of `report`. Everything passes through redaction on its way in.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io;
use std::io::{BufWriter, Read, Seek as _, Write as _};
use std::path::Path;
use std::sync::Arc;

use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;

use diagnose::MissingFacts;
use model::cluster::snapshot::Snapshot;
use model::containers::logs::{LogKind, LogLine, LogSource};
use model::containers::redaction::{KnownSecrets, TextRedactor, redact_document, redact_object};
use model::names::Target;

use crate::flags::global::OutputFormat;
use crate::output::CommandOutput;
use crate::output::structured::serialize_document;
use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};
use crate::output::unknown::UnreadFact;
use crate::verbs::logs::screen::{describe_unread_fact, unread_facts};

const REDACTION_NOTICE: &str = "Variables, commands, options, annotations and ConfigMaps keep only \
    values that are known to be harmless. Logs and messages are free text: echoes of the other \
    values, and the values in statements, were removed as far as they were recognised. Names of \
    hosts, users and tables stay. Read the files before you pass them on.";

pub struct ReportArchive<'a> {
    tar: tar::Builder<GzEncoder<&'a File>>,
    cluster: Target,
    taken_at: Timestamp,
    secrets: &'a KnownSecrets,
    paths: Vec<String>,
    /// An archive needs the size of a file first, so the redacted logs wait in unnamed files.
    logs: BTreeMap<Arc<LogSource>, (TextRedactor<'a>, BufWriter<File>)>,
}

impl<'a> ReportArchive<'a> {
    #[must_use]
    pub fn new(file: &'a File, snapshot: &Snapshot, secrets: &'a KnownSecrets) -> Self {
        Self {
            tar: tar::Builder::new(GzEncoder::new(file, Compression::default())),
            cluster: snapshot.target.clone(),
            taken_at: snapshot.taken_at,
            secrets,
            paths: Vec::new(),
            logs: BTreeMap::new(),
        }
    }

    /// Adds the Kubernetes objects, and what each member has reported about its server and files.
    pub fn add_objects(
        &mut self,
        snapshot: &Snapshot,
        objects: &[(&str, Value)],
    ) -> io::Result<()> {
        for (resource, object) in objects {
            let name = object["metadata"]["name"].as_str().unwrap_or_default();
            let mut redacted = object.clone();
            redact_object(&mut redacted, self.secrets);
            self.add_json(&format!("objects/{resource}/{name}.json"), &redacted)?;
        }
        self.add_document("objects/events.json", &snapshot.objects.events)?;
        self.add_document("objects/nodes.json", &snapshot.objects.nodes)?;

        for (ordinal, member) in &snapshot.members {
            let pod = snapshot.pod_name(*ordinal);
            self.add_document(&format!("state/{pod}/server.json"), &member.server)?;
            self.add_document(&format!("state/{pod}/files.json"), &member.data_dir)?;
        }
        Ok(())
    }

    pub fn add_document(&mut self, path: &str, document: &impl Serialize) -> io::Result<()> {
        let mut value = serde_json::to_value(document)?;
        redact_document(&mut value, self.secrets);
        self.add_json(path, &value)
    }

    fn add_json(&mut self, path: &str, value: &Value) -> io::Result<()> {
        let text = format!("{value:#}\n");
        self.add_file(path, text.len() as u64, text.as_bytes())
    }

    /// Adds the output of a command as `NAME.json` and `NAME.txt`.
    pub fn add_output<O: CommandOutput>(&mut self, name: &str, output: &O) -> io::Result<()> {
        let json = serialize_document(OutputFormat::Json, O::KIND, output).unwrap_or_default();
        let document: Value = serde_json::from_str(&json)?;
        self.add_document(&format!("{name}.json"), &document)?;

        // A statement that is wrapped would not be recognized in its second line.
        let mut screen = StyledText::unwrapped();
        output.render(true, &mut screen);
        let redact = |line| TextRedactor::new(self.secrets).redact_line(line) + "\n";
        let screen = screen.to_terminal_string(false);
        let text: String = screen.lines().map(redact).collect();
        self.add_file(&format!("{name}.txt"), text.len() as u64, text.as_bytes())
    }

    /// Adds the next line of a log, and returns it as it is stored.
    pub fn add_log_line(&mut self, mut line: LogLine) -> io::Result<LogLine> {
        let (redactor, file) = match self.logs.entry(Arc::clone(&line.source)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert((
                TextRedactor::for_log(self.secrets, line.source.kind),
                BufWriter::new(tempfile::tempfile()?),
            )),
        };

        line.text = redactor.redact_line(&line.text);
        if !line.source.kind.is_file() {
            write!(file, "{:.6} ", line.at)?;
        }
        writeln!(file, "{}", line.text)?;
        Ok(line)
    }

    /// Completes the archive, which is to be called `path`.
    pub fn finish(mut self, path: &Path, unread: &MissingFacts) -> io::Result<ReportSummary> {
        for (source, (_, writer)) in std::mem::take(&mut self.logs) {
            let mut file = writer.into_inner()?;
            let size = file.stream_position()?;
            file.rewind()?;
            self.add_file(&log_path(&source), size, file)?;
        }

        let mut summary = ReportSummary {
            namespace: self.cluster.namespace.clone(),
            name: self.cluster.name.clone(),
            taken: self.taken_at,
            client_version: concat!("v", env!("CARGO_PKG_VERSION")),
            file: None,
            contents: self.paths.clone(),
            unseen: unread_facts(unread),
            redaction: REDACTION_NOTICE,
        };
        summary.contents.sort();
        self.add_document("report.json", &summary)?;
        self.tar.into_inner()?.finish()?.sync_all()?;

        summary.file = Some(path.display().to_string());
        Ok(summary)
    }

    fn add_file(&mut self, path: &str, size: u64, contents: impl Read) -> io::Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_size(size);
        header.set_mode(0o600);
        header.set_mtime(self.taken_at.as_second().unsigned_abs());

        let time = self.taken_at.strftime("%Y%m%dT%H%M%SZ");
        let full_path = format!("{}-{time}/{path}", self.cluster.name);
        self.paths.push(path.to_owned());
        self.tar.append_data(&mut header, full_path, contents)
    }
}

fn log_path(source: &LogSource) -> String {
    let LogSource { pod, container, .. } = source;
    match source.kind {
        LogKind::Container => format!("logs/{pod}/{container}.log"),
        LogKind::Previous => format!("logs/{pod}/{container}.previous.log"),
        LogKind::ErrorFile => format!("logs/{pod}/files/error.log"),
        LogKind::Sst => format!("logs/{pod}/files/sst.log"),
        LogKind::Slow => format!("logs/{pod}/files/slow.log"),
        LogKind::Operator => format!("logs/{pod}.log"),
    }
}

/// An archive that `report` has written.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Report"))]
pub struct ReportSummary {
    pub namespace: String,
    pub name: String,
    /// When the plugin began to observe the cluster.
    pub taken: Timestamp,
    pub client_version: &'static str,
    /// The local path of the archive. `null` in `report.json`, the copy of this in the archive.
    pub file: Option<String>,
    /// The paths of the other files, below the one directory of the archive.
    pub contents: Vec<String>,
    /// What could not be read, and is missing in the archive.
    pub unseen: Vec<UnreadFact>,
    /// What was removed, and what cannot be guaranteed.
    pub redaction: &'static str,
}

impl CommandOutput for ReportSummary {
    const KIND: &'static str = "Report";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        for unread in &self.unseen {
            let mut text = describe_unread_fact(unread);
            if unread.information_kind == "secrets" {
                text.push_str("; in logs and messages, their values were removed only where passwords usually stand");
            }
            let prefix = Span::new(TextStyle::Warning, "warning: ");
            out.push_wrapped(vec![prefix], TextStyle::Plain, &text);
        }

        let text = format!(
            "wrote {} with {} files about {}/{}\n\
             {REDACTION_NOTICE}",
            self.file.as_deref().unwrap_or_default(),
            self.contents.len() + 1,
            self.namespace,
            self.name
        );
        out.push_wrapped(Vec::new(), TextStyle::Plain, &text);
    }

    fn name_lines(&self) -> Vec<String> {
        self.file.iter().cloned().collect()
    }
}
