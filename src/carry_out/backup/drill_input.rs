//! Brings a backup into the pod of a temporary server. SQL is read on this machine. Files are
//! decompressed here, too, unless the image has the program for it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::api::sql::connection::Connection;
use crate::api::transfer::chunks::{self, ChunkWriter};
use crate::api::transfer::value;
use crate::carry_out::relay::{drain_script, feed_script};
use crate::decide::backup::rehearsal::{DumpRehearsal, DumpedView};
use crate::model::backup::Dump;
use crate::model::backup::catalog::QualifiedName;
use crate::model::dump::{DumpError, DumpReader, Sql};
use crate::model::fact::Why;

use super::drill::Drill;
use super::loader;
use super::reader::{ByteStream, Content, decompress, read_dump, read_dump_stream};

const READ_SIZE: usize = 256 << 10;

/// Where the bytes of a backup are.
pub(super) enum Input<'a> {
    /// A file, or a folder of mariadb-backup.
    Local(&'a Path),
    /// A path in the pod.
    Mounted(String),
}

/// What loading a dump has shown.
#[derive(Debug, Default)]
pub struct LoadedDump {
    /// They read tables that the dump does not contain, so the server has rejected them.
    pub unloaded_views: Vec<DumpedView>,
    /// The file names no database for some of its objects.
    pub uses_default_database: bool,
    pub drops_databases: bool,
}

impl Drill {
    /// Loads a dump into the empty server.
    pub(super) async fn load_dump(&self, input: &Input<'_>) -> Result<LoadedDump, Why> {
        let has_extended_time = self
            .select("1 FROM DUAL WHERE FROM_UNIXTIME(4000000000) IS NOT NULL")
            .await?;
        let rehearsal = DumpRehearsal::new(&self.default_database, !has_extended_time.is_empty());
        let rehearsal = Arc::new(Mutex::new(rehearsal));

        let load = async |open: Box<dyn FnOnce() -> Result<DumpReader, DumpError> + Send>| {
            let statements = translated_statements(open, Arc::clone(&rehearsal));
            let loaded = loader::load(self.api(), &self.pod, statements).await;
            loaded.map_err(|error| Why::Failed(format!("the dump cannot be loaded: {error}")))
        };
        match input {
            Input::Local(path) => {
                let path = path.to_path_buf();
                load(Box::new(move || read_dump(&path))).await?;
            }
            Input::Mounted(path) => {
                self.with_mounted_file(path, |file| load(Box::new(|| read_dump_stream(file))))
                    .await?;
            }
        }

        let rehearsal =
            std::mem::take(&mut *rehearsal.lock().unwrap_or_else(PoisonError::into_inner));
        let existing: BTreeSet<QualifiedName> = self
            .select("LOWER(TABLE_SCHEMA), LOWER(TABLE_NAME) FROM information_schema.TABLES")
            .await?
            .iter()
            .filter_map(|row| Some(QualifiedName::new(row.first()?, row.get(1)?)))
            .collect();
        let is_missing = |DumpedView { name, .. }: &DumpedView| {
            let (database, name) = (name.database.to_lowercase(), name.name.to_lowercase());
            !existing.contains(&QualifiedName { database, name })
        };
        Ok(LoadedDump {
            unloaded_views: rehearsal.views().filter(is_missing).collect(),
            uses_default_database: rehearsal.uses_default_database,
            drops_databases: rehearsal.drops_databases(),
        })
    }

    async fn select(&self, query: &str) -> Result<Vec<Vec<String>>, Why> {
        let mut connection = Connection::open(self.api(), &self.pod).await?;
        let rows = connection
            .tell(&format!("SELECT /* backup */ {query}"))
            .await?;
        connection.end();
        Ok(rows
            .into_iter()
            .map(|row| row.into_iter().flatten().collect())
            .collect())
    }

    /// Runs the function `call`, which unpacks a stream of mbstream or tar.
    pub(super) async fn unpack_files(
        &self,
        input: &Input<'_>,
        dump: &Dump,
        settings: &[(&str, &str)],
        call: &str,
    ) -> Result<(), Why> {
        let mounted = match input {
            Input::Mounted(path) => path.as_str(),
            Input::Local(_) => "",
        };
        let probe = [("from", mounted), ("packer", dump.packer())];
        let found = self.run(&self.script(&probe, "find_unpacker")).await?;
        let unpacker = value(&found, "unpacker");
        let script = |from: &str| {
            let own = [("from", from), ("unpacker", unpacker.unwrap_or("none"))];
            self.script(&[settings, &own].concat(), call)
        };

        match (input, unpacker) {
            (Input::Mounted(path), Some(_)) => self.run(&script(path)).await.map(drop),
            (Input::Mounted(path), None) => {
                self.api().notify(&format!(
                    "decompressing the backup on this machine, because the image of {} cannot",
                    self.pod.name
                ));
                let script = script("");
                let send = |file| self.send(&script, |out| copy_decompressed(file, out));
                self.with_mounted_file(path, send).await
            }
            (Input::Local(path), unpacker) => {
                let (path, is_sent_as_it_is) = (path.to_path_buf(), unpacker.is_some());
                self.send(&script(""), move |out| {
                    copy_local(path, is_sent_as_it_is, out)
                })
                .await
            }
        }
    }

    /// Runs a script that receives what `produce` writes on another thread.
    async fn send(
        &self,
        script: &str,
        produce: impl FnOnce(&mut BlockingWriter) -> io::Result<()> + Send + 'static,
    ) -> Result<(), Why> {
        let (writer, chunks) = chunks::channel();
        let (report, mut outcome) = oneshot::channel();
        let mut out = BlockingWriter {
            writer,
            runtime: Handle::current(),
        };
        std::thread::spawn(move || match produce(&mut out) {
            Ok(()) => drop(report.send(out.runtime.block_on(out.writer.finish()))),
            // The error is reported before the receiver sees that the stream is incomplete.
            Err(error) => drop(report.send(Err(error))),
        });

        let fed = feed_script(self.api(), &self.pod, script, chunks).await;
        match outcome.try_recv() {
            Ok(Err(error)) if error.kind() != io::ErrorKind::BrokenPipe => {
                Err(Why::Failed(format!("the backup cannot be read: {error}")))
            }
            _ => fed.map(drop),
        }
    }

    /// Does `work` with the bytes of a file in the pod. It must read them on another thread.
    async fn with_mounted_file<F: Future<Output = Result<(), Why>>>(
        &self,
        path: &str,
        work: impl FnOnce(ByteStream) -> F,
    ) -> Result<(), Why> {
        let (writer, chunks) = chunks::channel();
        let script = self.script(&[("from", path)], "send_file");
        let mut working = Box::pin(work(Box::new(chunks.into_blocking_reader())));
        let reading = Box::pin(drain_script(self.api(), &self.pod, &script, writer));

        // If reading ends first, `work` has either stopped reading, or will find the file cut.
        tokio::select! {
            worked = &mut working => worked,
            read = reading => match (read, working.await) {
                (Err(why), Err(_)) if !chunks::is_reader_gone(&why) => Err(why),
                (_, worked) => worked,
            },
        }
    }
}

/// `open` is called by the first `next`: it may block.
fn translated_statements(
    open: impl FnOnce() -> Result<DumpReader, DumpError> + Send + 'static,
    rehearsal: Arc<Mutex<DumpRehearsal>>,
) -> impl Iterator<Item = Result<Sql, DumpError>> + Send + 'static {
    let statements = std::iter::once_with(open).flat_map(|opened| {
        let error = opened.as_ref().err().cloned().map(Err);
        opened.into_iter().flatten().chain(error)
    });
    let translated = statements.flat_map(move |statement| match statement {
        Ok(statement) => {
            let mut rehearsal = rehearsal.lock().unwrap_or_else(PoisonError::into_inner);
            rehearsal.translate(statement).into_iter().map(Ok).collect()
        }
        Err(error) => vec![Err(error)],
    });
    DumpRehearsal::prologue()
        .map(Ok)
        .chain(translated)
        .chain(DumpRehearsal::epilogue().map(Ok))
}

fn copy_local(path: PathBuf, is_sent_as_it_is: bool, out: &mut BlockingWriter) -> io::Result<()> {
    if path.is_dir() {
        let mut archive = tar::Builder::new(out);
        archive.sparse(false);
        archive.append_dir_all(".", path)?;
        archive.finish()
    } else if is_sent_as_it_is {
        copy(File::open(path)?, out)
    } else {
        copy_decompressed(Box::new(File::open(path)?), out)
    }
}

fn copy_decompressed(file: ByteStream, out: &mut BlockingWriter) -> io::Result<()> {
    let file = decompress(file)?;
    match file.content {
        Content::Mbstream | Content::Tar => copy(file.bytes, out),
        Content::Sql | Content::Unknown | Content::Empty => Err(io::Error::other(
            "it is neither a stream of mariadb-backup nor a tar archive",
        )),
    }
}

fn copy(source: impl Read, out: &mut BlockingWriter) -> io::Result<()> {
    io::copy(&mut io::BufReader::with_capacity(READ_SIZE, source), out).map(drop)
}

/// A [`ChunkWriter`] for a thread outside of the runtime.
struct BlockingWriter {
    writer: ChunkWriter,
    runtime: Handle,
}

impl io::Write for BlockingWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.runtime.block_on(self.writer.write(bytes))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
