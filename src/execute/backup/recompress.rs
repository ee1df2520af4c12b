//! Turns gzip into zstd, for a server whose image has no zstd.

use std::io::{self, Write as _};

use flate2::write::MultiGzDecoder;

/// The zstd compression level, which matches the one used in pods.
const ZSTD_LEVEL: i32 = 1;

pub(super) struct GzipToZstd(MultiGzDecoder<zstd::Encoder<'static, Vec<u8>>>);

impl GzipToZstd {
    /// Creates a gzip-to-zstd converter if `first_bytes` are the start of a gzip stream. Returns
    /// `None` otherwise, because the stream is then zstd already.
    pub(super) fn new_if_gzip(first_bytes: &[u8]) -> io::Result<Option<Self>> {
        if first_bytes.first() != Some(&0x1f) {
            return Ok(None);
        }

        let mut encoder = zstd::Encoder::new(Vec::new(), ZSTD_LEVEL)?;
        encoder.include_checksum(true)?;
        Ok(Some(Self(MultiGzDecoder::new(encoder))))
    }

    /// Converts `bytes`, and returns the zstd output that is ready so far.
    pub(crate) fn convert(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        self.0.write_all(bytes)?;
        Ok(std::mem::take(self.0.get_mut().get_mut()))
    }

    /// Ends the stream, and returns the remaining zstd output.
    pub(crate) fn finish(self) -> io::Result<Vec<u8>> {
        self.0.finish()?.finish()
    }
}

#[cfg(test)]
mod tests;
