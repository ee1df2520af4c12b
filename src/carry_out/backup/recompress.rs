//! Turns gzip into zstd, for a server whose image has no zstd.

use std::io::{self, Write as _};

use flate2::write::MultiGzDecoder;

/// The level that is used in pods, too.
const ZSTD_LEVEL: i32 = 1;

pub(super) struct GzipToZstd(MultiGzDecoder<zstd::Encoder<'static, Vec<u8>>>);

impl GzipToZstd {
    /// A converter if `start`, the first bytes of a stream in gzip or zstd, are those of gzip.
    pub(super) fn if_gzip(start: &[u8]) -> io::Result<Option<Self>> {
        if start.first() != Some(&0x1f) {
            return Ok(None);
        }
        let mut encoder = zstd::Encoder::new(Vec::new(), ZSTD_LEVEL)?;
        encoder.include_checksum(true)?;
        Ok(Some(Self(MultiGzDecoder::new(encoder))))
    }

    /// Returns the output that is ready.
    pub(super) fn convert(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        self.0.write_all(bytes)?;
        Ok(std::mem::take(self.0.get_mut().get_mut()))
    }

    /// Returns the rest of the output.
    pub(super) fn finish(self) -> io::Result<Vec<u8>> {
        self.0.finish()?.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(gzip: &[u8]) -> io::Result<Vec<u8>> {
        let mut converter = GzipToZstd::if_gzip(&gzip[..1])?.expect("it is gzip");
        let mut zstd = Vec::new();
        for piece in gzip.chunks(1000) {
            zstd.extend(converter.convert(piece)?);
        }
        zstd.extend(converter.finish()?);
        Ok(zstd)
    }

    #[test]
    fn the_contents_stay_and_a_cut_stream_fails() {
        let rows: String = (0..50_000).map(|row| format!("({row}),")).collect();
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(rows.as_bytes()).unwrap();
        let gzip = gzip.finish().unwrap();

        let zstd = convert(&gzip).unwrap();
        assert_eq!(zstd::decode_all(&zstd[..]).unwrap(), rows.as_bytes());
        assert!(GzipToZstd::if_gzip(&zstd).unwrap().is_none());
        assert!(convert(&gzip[..gzip.len() - 9]).is_err());
    }
}
