//! Unpacks the compressed responses of HTTP and gRPC. Both have the same names for the same formats.

use std::io::Read;

use bytes::Bytes;
use flate2::read::{MultiGzDecoder, ZlibDecoder};

use crate::response_limits::ResponseLimits;

/// The content of `packed`, if it has at most `bytes_max` bytes.
pub(super) fn unpack(
    encoding: &str,
    packed: &[u8],
    bytes_max: usize,
    limits: &ResponseLimits,
) -> Result<Bytes, String> {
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
        Ok(bytes) if bytes > bytes_max => Err(limits.refuse()),
        Ok(_) => Ok(content.into()),
        Err(error) => Err(format!("the response is no valid {encoding}: {error}")),
    }
}
