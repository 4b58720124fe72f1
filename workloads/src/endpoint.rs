//! Opens the connections of the clients for HTTP and RESP: TCP, with or without TLS.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;

use crate::response_limits::ResponseLimits;

/// Where a server listens, and how.
pub(crate) struct Endpoint {
    pub(crate) address: SocketAddr,
    pub(crate) tls: Option<Arc<ClientConfig>>,
    pub(crate) limits: Arc<ResponseLimits>,
}

/// An open connection. With TLS, what is written may stay in a buffer until it is flushed.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

impl From<SocketAddr> for Endpoint {
    fn from(address: SocketAddr) -> Endpoint {
        Endpoint { address, tls: None, limits: Arc::default() }
    }
}

impl Endpoint {
    pub(crate) async fn connect(&self) -> io::Result<Box<dyn Stream>> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        let Some(config) = &self.tls else { return Ok(Box::new(stream)) };
        // The state of a handshake is large, and would be a part of each future that may connect.
        let handshake =
            Box::pin(TlsConnector::from(Arc::clone(config)).connect(self.address.ip().into(), stream));
        let stream = handshake.await.map_err(|error| {
            // Other errors are those of a node that is killed.
            let is_wrong = error.kind() == io::ErrorKind::InvalidData;
            let hint =
                if is_wrong { " (hint: the node must serve TLS with `{tls-cert}` on this port)" } else { "" };
            io::Error::other(format!("the TLS handshake failed: {error}{hint}"))
        })?;
        let (reader, writer) = tokio::io::split(stream);
        Ok(Box::new(tokio::io::join(PlainEnd(reader), writer)))
    }
}

/// Takes the end of TCP for the end of TLS. Many servers send no `close_notify`, and a response without a length would then be an error.
struct PlainEnd<R>(R);

impl<R: AsyncRead + Unpin> AsyncRead for PlainEnd<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, bytes).map(|read| match read {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
            read => read,
        })
    }
}
