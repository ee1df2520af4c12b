//! Transfers a backup into the pod of a temporary server. SQL is parsed on this machine. Physical
//! backups are decompressed here too, unless the image has the required program.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::runtime::Handle;
use tokio::sync::oneshot;

use api::exec::transfer::chunks::{self, ChunkWriter};
use api::exec::transfer::find_reported_value;
use api::process::progress::{ExpectedSize, Progress};
use api::sql::connection::SqlConnection;
use diagnose::backup::trial_load::{DumpedView, TemporaryServerDumpTranslator};
use model::backup::BackupFileInfo;
use model::backup::catalog::QualifiedName;
use sql::dump::{DumpError, DumpReader, OutgoingStatement};

use crate::client_site::ClientSite;
use crate::relay::{run_receiving_script, run_sending_script};

use super::loader;
use super::reader::{BackupContentType, ByteStream, decompress, read_dump, read_dump_stream};
use super::temporary_server::{TemporaryServer, TemporaryServerError};

const READ_BUFFER_SIZE: usize = 256 << 10;

/// The location of the backup that a temporary server reads.
pub(super) enum BackupInput<'a> {
    /// A file or a mariadb-backup folder on this machine.
    Local(&'a Path),
    /// A path on a volume that is mounted in the pod.
    MountedPath(String),
}

/// What was found while a dump was loaded into a temporary server.
#[derive(Debug, Default)]
pub struct LoadedDump {
    /// Views that the server rejected, because they read tables that the dump does not contain.
    pub rejected_views: Vec<DumpedView>,
    /// Whether the dump has objects for which it names no database.
    pub uses_default_database: bool,
    pub drops_databases: bool,
}

impl TemporaryServer {
    /// Loads a dump into the empty server.
    pub(super) async fn load_dump(
        &self,
        input: &BackupInput<'_>,
        file: &BackupFileInfo,
    ) -> Result<LoadedDump, TemporaryServerError> {
        let has_extended_time = self
            .run_select_query("1 FROM DUAL WHERE FROM_UNIXTIME(4000000000) IS NOT NULL")
            .await?;
        let rehearsal = TemporaryServerDumpTranslator::new(
            &self.default_database,
            !has_extended_time.is_empty(),
        );
        let rehearsal = Arc::new(Mutex::new(rehearsal));

        let encoding = loader::InputEncoding::of_container(self.api(), &self.pod).await?;
        let load = async |statements| {
            let site = ClientSite::beside(&self.pod, None);
            let loaded = loader::load_statements(self.api(), &site, encoding, statements).await;
            loaded.map_err(TemporaryServerError::DumpLoadFailed)
        };
        let storing = loader::await_stored_rows();
        let load_stream = |stream: ByteStream| {
            let progress = Progress::start("loading", ExpectedSize::Approximate(file.size_bytes));
            let open = || read_dump_stream(Box::new(CountedStream(stream, progress)));
            load(translated_statements(open, Arc::clone(&rehearsal)))
        };
        match input {
            // The backups of this plugin are one file, and name no others.
            BackupInput::Local(path) if file.sha256.is_some() => {
                let opened = File::open(path).map_err(TemporaryServerError::UnreadableBackup)?;
                load_stream(Box::new(opened)).await?;
            }
            BackupInput::Local(path) => {
                let path = path.to_path_buf();
                let progress = Progress::start("loading", ExpectedSize::Unknown);
                let statements =
                    translated_statements(move || read_dump(&path), Arc::clone(&rehearsal));
                load(Box::new(loader::count_bytes(statements, progress))).await?;
            }
            BackupInput::MountedPath(path) => self.with_mounted_file(path, load_stream).await?,
        }
        drop(storing);

        let rehearsal =
            std::mem::take(&mut *rehearsal.lock().unwrap_or_else(PoisonError::into_inner));
        let existing: BTreeSet<QualifiedName> = self
            .run_select_query(
                "LOWER(TABLE_SCHEMA), LOWER(TABLE_NAME) FROM information_schema.TABLES",
            )
            .await?
            .iter()
            .filter_map(|row| Some(QualifiedName::new(row.first()?, row.get(1)?)))
            .collect();
        let is_missing = |DumpedView { name, .. }: &DumpedView| {
            let database = name.database.to_lowercase();
            let name = name.name.to_lowercase();
            !existing.contains(&QualifiedName { database, name })
        };

        Ok(LoadedDump {
            rejected_views: rehearsal.views().filter(is_missing).collect(),
            uses_default_database: rehearsal.uses_default_database,
            drops_databases: rehearsal.drops_databases(),
        })
    }

    async fn run_select_query(
        &self,
        query: &str,
    ) -> Result<Vec<Vec<String>>, TemporaryServerError> {
        let mut connection = SqlConnection::open(self.api(), &self.pod).await?;
        let rows = connection
            .execute(&format!("SELECT /* backup */ {query}"))
            .await?;
        connection.close();

        Ok(rows
            .into_iter()
            .map(|row| row.into_iter().flatten().collect())
            .collect())
    }

    /// Runs the shell function `function` in the pod to unpack an mbstream or tar stream.
    pub(super) async fn unpack_files(
        &self,
        input: &BackupInput<'_>,
        dump: &BackupFileInfo,
        settings: &[(&str, &str)],
        function: &str,
    ) -> Result<(), TemporaryServerError> {
        let mounted_path = match input {
            BackupInput::MountedPath(path) => path.as_str(),
            BackupInput::Local(_) => "",
        };
        let probe_settings = [
            ("from", mounted_path),
            ("packer", dump.decompression_program()),
        ];
        let probe_output = self
            .run_script(&self.build_script(&probe_settings, "find_unpacker"))
            .await?;
        let unpacker = find_reported_value(&probe_output, "unpacker");

        let script = |from: &str| {
            let input_settings = [("from", from), ("unpacker", unpacker.unwrap_or("none"))];
            self.build_script(&[settings, &input_settings].concat(), function)
        };

        match (input, unpacker) {
            (BackupInput::MountedPath(path), Some(_)) => {
                self.run_script(&script(path)).await?;
                Ok(())
            }
            (BackupInput::MountedPath(path), None) => {
                self.api().log_notice(&format!(
                    "decompressing the backup on this machine, because the image of {} cannot",
                    self.pod.name
                ));
                let script = script("");
                let send =
                    |file| self.pipe_into_script(&script, |out| copy_decompressed(file, out));
                self.with_mounted_file(path, send).await
            }
            (BackupInput::Local(path), unpacker) => {
                let path = path.to_path_buf();
                let is_sent_compressed = unpacker.is_some();
                self.pipe_into_script(&script(""), move |out| {
                    copy_local_backup(path, is_sent_compressed, out)
                })
                .await
            }
        }
    }

    /// Runs `script` in the pod, and sends it the bytes that `produce` writes on another thread.
    async fn pipe_into_script(
        &self,
        script: &str,
        produce: impl FnOnce(&mut BlockingWriter) -> io::Result<()> + Send + 'static,
    ) -> Result<(), TemporaryServerError> {
        let (writer, chunks) = chunks::chunk_channel();
        let (result_sender, mut result_receiver) = oneshot::channel();
        let mut out = BlockingWriter {
            writer,
            runtime: Handle::current(),
        };
        std::thread::spawn(move || match produce(&mut out) {
            Ok(()) => drop(result_sender.send(out.runtime.block_on(out.writer.finish()))),
            // The error is reported before the receiver sees that the stream is incomplete.
            Err(error) => drop(result_sender.send(Err(error))),
        });

        let script_result = run_receiving_script(self.api(), &self.pod, script, chunks).await;
        match result_receiver.try_recv() {
            Ok(Err(error)) if error.kind() != io::ErrorKind::BrokenPipe => {
                Err(TemporaryServerError::UnreadableBackup(error))
            }
            _ => script_result
                .map(drop)
                .map_err(TemporaryServerError::TransferFailed),
        }
    }

    /// Streams a file from a volume of the pod to `work`. Reading the stream blocks, so `work` must
    /// do that on another thread.
    async fn with_mounted_file<F: Future<Output = Result<(), TemporaryServerError>>>(
        &self,
        path: &str,
        work: impl FnOnce(ByteStream) -> F,
    ) -> Result<(), TemporaryServerError> {
        let (writer, chunks) = chunks::chunk_channel();
        let script = self.build_script(&[("from", path)], "send_file");
        let mut working = Box::pin(work(Box::new(chunks.into_blocking_reader())));
        let reading = Box::pin(run_sending_script(self.api(), &self.pod, &script, writer));

        // If reading ends first, `work` has either stopped reading, or will find the file
        // truncated.
        tokio::select! {
            work_result = &mut working => work_result,
            read = reading => match (read, working.await) {
                (Err(error), Err(_)) if !error.is_caused_by_closed_receiver() => Err(error.into()),
                (_, work_result) => work_result,
            },
        }
    }
}

/// Returns the statements of a dump, rewritten for a temporary server. The dump is opened lazily,
/// when the first statement is requested, because `open` may block.
fn translated_statements(
    open: impl FnOnce() -> Result<DumpReader, DumpError> + Send + 'static,
    rehearsal: Arc<Mutex<TemporaryServerDumpTranslator>>,
) -> Box<dyn Iterator<Item = Result<OutgoingStatement, DumpError>> + Send> {
    let statements = std::iter::once_with(open).flat_map(|opened| {
        let error = opened.as_ref().err().cloned().map(Err);
        opened.into_iter().flatten().chain(error)
    });
    let translator = Arc::clone(&rehearsal);
    let epilogue = std::iter::once_with(move || {
        let translator = translator.lock().unwrap_or_else(PoisonError::into_inner);
        translator.epilogue()
    });
    let translated = statements.flat_map(move |statement| match statement {
        Ok(statement) => {
            let mut rehearsal = rehearsal.lock().unwrap_or_else(PoisonError::into_inner);
            rehearsal.translate(statement).into_iter().map(Ok).collect()
        }
        Err(error) => vec![Err(error)],
    });
    let prologue = TemporaryServerDumpTranslator::prologue().map(Ok);
    Box::new(prologue.chain(translated).chain(epilogue.flatten().map(Ok)))
}

struct CountedStream(ByteStream, Arc<Progress>);

impl Read for CountedStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|size| self.1.add_bytes(*size))
    }
}

fn copy_local_backup(
    path: PathBuf,
    is_sent_compressed: bool,
    out: &mut BlockingWriter,
) -> io::Result<()> {
    if path.is_dir() {
        let mut archive = tar::Builder::new(out);
        archive.sparse(false);
        archive.append_dir_all(".", path)?;
        archive.finish()
    } else if is_sent_compressed {
        copy_buffered(File::open(path)?, out)
    } else {
        copy_decompressed(Box::new(File::open(path)?), out)
    }
}

fn copy_decompressed(file: ByteStream, out: &mut BlockingWriter) -> io::Result<()> {
    let file = decompress(file)?;
    match file.content_type {
        BackupContentType::Mbstream | BackupContentType::Tar => copy_buffered(file.bytes, out),
        BackupContentType::Sql | BackupContentType::Unknown | BackupContentType::Empty => Err(
            io::Error::other("it is neither a stream of mariadb-backup nor a tar archive"),
        ),
    }
}

fn copy_buffered(source: impl Read, out: &mut BlockingWriter) -> io::Result<()> {
    io::copy(
        &mut io::BufReader::with_capacity(READ_BUFFER_SIZE, source),
        out,
    )
    .map(drop)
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
