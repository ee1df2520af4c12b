use super::*;

fn convert_in_pieces(gzip: &[u8]) -> io::Result<Vec<u8>> {
    let mut converter = GzipToZstd::new_if_gzip(&gzip[..1])?.expect("it is gzip");
    let mut zstd = Vec::new();
    for piece in gzip.chunks(1000) {
        zstd.extend(converter.convert(piece)?);
    }
    zstd.extend(converter.finish()?);
    Ok(zstd)
}

#[test]
fn conversion_keeps_the_contents_and_fails_on_a_truncated_stream() {
    let rows: String = (0..50_000).map(|row| format!("({row}),")).collect();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(rows.as_bytes()).unwrap();
    let gzip = gzip.finish().unwrap();

    let zstd = convert_in_pieces(&gzip).unwrap();
    assert_eq!(zstd::decode_all(&zstd[..]).unwrap(), rows.as_bytes());
    assert!(GzipToZstd::new_if_gzip(&zstd).unwrap().is_none());
    assert!(convert_in_pieces(&gzip[..gzip.len() - 9]).is_err());
}
