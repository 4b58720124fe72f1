//! The container of a PNG file with a palette (ISO/IEC 15948, sections 5 and 11.2).
//!
//! The crate `png` would add a decoder and two more compressors to each build. Only the test uses it.

use std::io::{self, Write};

use flate2::write::ZlibEncoder;
use flate2::{Compression, Crc};

const SIGNATURE: &[u8] = b"\x89PNG\r\n\x1a\n";
/// 8 bits for a pixel, colours from a palette, the standard compression and filters, no interlacing.
const FORMAT: &[u8] = &[8, 3, 0, 0, 0];
/// Filters subtract neighbouring pixels, which does not help with indexes.
const NO_FILTER: u8 = 0;

/// `palette` has red, green and blue of each colour. `indexes` has a colour for each pixel, row by row.
pub(super) fn encode((width, height): (u32, u32), palette: &[u8], indexes: &[u8]) -> io::Result<Vec<u8>> {
    let mut rows = ZlibEncoder::new(Vec::new(), Compression::best());
    for row in indexes.chunks(width as usize) {
        rows.write_all(&[NO_FILTER])?;
        rows.write_all(row)?;
    }
    let header = [&width.to_be_bytes(), &height.to_be_bytes(), FORMAT].concat();
    let mut file = SIGNATURE.to_vec();
    for (kind, data) in [("IHDR", &*header), ("PLTE", palette), ("IDAT", &rows.finish()?), ("IEND", &[])] {
        let (chunk, mut checksum) = ([kind.as_bytes(), data].concat(), Crc::new());
        checksum.update(&chunk);
        file.extend((data.len() as u32).to_be_bytes());
        file.extend(chunk);
        file.extend(checksum.sum().to_be_bytes());
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decoder_reads_the_same_pixels() {
        let (palette, indexes) = ([255, 255, 255, 0, 114, 178], [0, 1, 1, 1, 0, 0]);
        let file = encode((3, 2), &palette, &indexes).expect("a file");
        let mut reader = png::Decoder::new(io::Cursor::new(file)).read_info().expect("a header");
        let mut pixels = [9; 6];
        reader.next_frame(&mut pixels).expect("pixels");
        reader.finish().expect("an end");
        assert_eq!((reader.info().size(), pixels), ((3, 2), indexes));
        assert_eq!(reader.info().palette.as_deref(), Some(&palette[..]));
    }
}
