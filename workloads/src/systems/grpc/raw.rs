//! Calls in which tonic sees only bytes. Its generic code is large, and would otherwise be compiled for each type of request.

use std::error::Error;

use bytes::{Buf, BufMut, Bytes};
use futures_util::stream::BoxStream;
use http::uri::PathAndQuery;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};

/// Opens a stream. On the wire, a unary call is a stream with one message.
pub(in crate::systems) async fn open(
    channel: &Channel,
    path: PathAndQuery,
    request: Request<BoxStream<'static, Vec<u8>>>,
) -> tonic::Result<Response<Streaming<Bytes>>> {
    // The limit of etcd's own client. A watch that lags gets up to 1,000 revisions in one response.
    let mut grpc = Grpc::new(channel.clone()).max_decoding_message_size(i32::MAX as usize);
    grpc.ready().await.map_err(|error| Status::from_error(error.into()))?;
    grpc.streaming(request, path, RawBytes).await
}

struct RawBytes;

impl Codec for RawBytes {
    type Encode = Vec<u8>;
    type Decode = Bytes;
    type Encoder = RawBytes;
    type Decoder = RawBytes;

    fn encoder(&mut self) -> RawBytes {
        RawBytes
    }

    fn decoder(&mut self) -> RawBytes {
        RawBytes
    }
}

impl Encoder for RawBytes {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, item: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> tonic::Result<()> {
        buffer.put_slice(&item);
        Ok(())
    }
}

impl Decoder for RawBytes {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> tonic::Result<Option<Bytes>> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

pub(in crate::systems) fn causes<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

/// The first cause of an error. The errors around it only say `transport error`.
pub(in crate::systems) fn innermost(error: &(dyn Error + 'static)) -> String {
    let innermost = causes(error).last().expect("the error itself");
    match innermost.downcast_ref::<Status>() {
        Some(status) => status.message().to_owned(),
        None => innermost.to_string(),
    }
}
