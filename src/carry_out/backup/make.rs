//! Stores the backup that a server sends.

use std::io::{self, Write as _};
use std::path::Path;

use crate::api::transfer::{Received, receive};
use crate::model::backup::Backup;
use crate::model::fact::Why;

use super::bucket::ObjectStore;
use super::store::Store;
use super::{Order, Part, Sent, describe, second};

/// Where a backup is stored.
#[derive(Clone, Copy)]
pub enum To<'a> {
    Local(&'a Path),
    Claim(&'a Store<'a>, &'a str),
    Bucket(&'a ObjectStore, &'a str),
}

impl Order<'_> {
    /// Makes the backup, and describes it. `told`: the number of bytes so far.
    ///
    /// # Errors
    /// Why there is no such backup.
    pub async fn make(&self, to: To<'_>, told: impl FnMut(u64)) -> Result<Backup, Why> {
        let began = second(self.clock);
        let sent = match to {
            To::Local(file) => self.receive(file, told).await?,
            To::Claim(store, file) => store.take(self, file, told).await?,
            To::Bucket(objects, key) => self.upload(objects, key, told).await?,
        };
        let backup = self.described(began, sent);
        match to {
            To::Local(file) => describe(file, &backup).map_err(|problem| {
                Why::Failed(format!(
                    "{} is complete, but its description cannot be written: {problem}",
                    file.display()
                ))
            })?,
            To::Claim(store, file) => store.keep(file, &backup).await?,
            To::Bucket(objects, key) => objects.describe(key, &backup).await?,
        }
        Ok(backup)
    }

    /// The file appears when it is complete.
    async fn receive(&self, file: &Path, mut told: impl FnMut(u64)) -> Result<Sent, Why> {
        let local =
            |problem| Why::Failed(format!("{} cannot be written: {problem}", file.display()));
        let mut part = Part::create(file).map_err(local)?;
        let (script, mut size) = (self.script(), 0);
        let taken = receive(self.api, &self.pod, &script, async |bytes: &[u8]| {
            size += bytes.len() as u64;
            told(size);
            part.file.write_all(bytes)
        });
        let Received { size, sha256, said } = taken.await.map_err(|cut| cut.why(local))?;
        let sent = Sent::new(&said, size, sha256)?;
        part.keep().map_err(local)?;
        Ok(sent)
    }
}

impl Order<'_> {
    /// The object appears when it is complete.
    async fn upload(
        &self,
        objects: &ObjectStore,
        key: &str,
        mut told: impl FnMut(u64),
    ) -> Result<Sent, Why> {
        let mut upload = objects.upload(key).await?;
        let (script, mut size) = (self.script(), 0);
        let taken = receive(self.api, &self.pod, &script, async |bytes: &[u8]| {
            size += bytes.len() as u64;
            told(size);
            upload
                .write(bytes)
                .await
                .map_err(|why| io::Error::other(why.to_string()))
        });
        let Received { size, sha256, said } = taken
            .await
            .map_err(|cut| cut.why(|problem| Why::Failed(problem.to_string())))?;
        upload.complete().await?;
        Sent::new(&said, size, sha256)
    }
}
