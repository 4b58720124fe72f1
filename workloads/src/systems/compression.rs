//! Unpacks the compressed responses of HTTP and gRPC. Both have the same names for the same formats.

use std::io::Read;

use bytes::Bytes;
use flate2::read::{MultiGzDecoder, ZlibDecoder};

/// A response is refused beyond this size, because a stream may never end, and a few bytes can unpack to any size.
pub(super) const RESPONSE_BYTES_MAX: usize = 64 << 20;
pub(super) const TOO_LARGE: &str = "the response has more than 64 MiB";

/// The content of `packed`, if it has at most `bytes_max` bytes.
pub(super) fn unpack(encoding: &str, packed: &[u8], bytes_max: usize) -> Result<Bytes, String> {
    let reader: Box<dyn Read> = match &*encoding.to_ascii_lowercase() {
        "gzip" => Box::new(MultiGzDecoder::new(packed)),
        "deflate" => Box::new(ZlibDecoder::new(packed)),
        _ => {
            return Err(format!(
                "the response is compressed with `{encoding}` (hint: let the server use gzip, deflate or no compression)"
            ));
        }
    };
    let mut content = Vec::new();
    match reader.take(bytes_max as u64 + 1).read_to_end(&mut content) {
        Ok(bytes) if bytes > bytes_max => Err(TOO_LARGE.into()),
        Ok(_) => Ok(content.into()),
        Err(error) => Err(format!("the response is no valid {encoding}: {error}")),
    }
}
