//! A channel that is written and read at the same time.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{SinkExt as _, StreamExt as _};
use tokio_tungstenite::tungstenite::{Bytes, Message};

use super::{Arrival, CLOSE, ExecChannel, STDIN, stdin, understood};

/// Load balancers close idle connections, many after a minute.
const PING: Duration = Duration::from_secs(20);

/// Input waits here until the connection accepts it, so that neither side blocks the other.
pub(in crate::api) struct Duplex {
    channel: ExecChannel,
    outbox: VecDeque<Message>,
    unflushed: bool,
}

impl Duplex {
    pub(in crate::api) fn new(channel: ExecChannel) -> Self {
        Self {
            channel,
            outbox: VecDeque::new(),
            unflushed: false,
        }
    }

    /// Sends `bytes` as stdin while the caller waits in [`Self::next`].
    pub(in crate::api) fn send(&mut self, bytes: &[u8]) {
        self.outbox.extend(stdin(bytes));
    }

    /// Ends stdin, if the protocol supports that.
    pub(in crate::api) fn end_stdin(&mut self) {
        self.outbox.extend(
            self.channel
                .can_end_stdin
                .then(|| Message::binary(vec![CLOSE, STDIN])),
        );
    }

    /// The next part of the output. `Err`: how the connection ended. Cancelling the call loses nothing.
    pub(in crate::api) async fn next(&mut self) -> Result<Arrival, String> {
        loop {
            let message = tokio::time::timeout(PING, poll_fn(|context| self.poll(context))).await;
            match message.map(understood) {
                Err(_) => self.outbox.push_back(Message::Ping(Bytes::new())),
                Ok(Ok(None)) => {}
                Ok(Ok(Some(arrival))) => return Ok(arrival),
                Ok(Err(how)) => return Err(how),
            }
        }
    }

    /// Waits until everything is sent (`None`), or output arrives.
    pub(in crate::api) async fn sent(&mut self) -> Result<Option<Arrival>, String> {
        loop {
            let message = poll_fn(|context| match self.poll(context) {
                Poll::Ready(message) => Poll::Ready(Some(message)),
                Poll::Pending if self.outbox.is_empty() && !self.unflushed => Poll::Ready(None),
                Poll::Pending => Poll::Pending,
            });
            let Some(message) = message.await else {
                return Ok(None);
            };
            if let Some(arrival) = understood(message)? {
                return Ok(Some(arrival));
            }
        }
    }

    fn poll(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Message, tokio_tungstenite::tungstenite::Error>>> {
        let socket = &mut self.channel.socket;
        while !self.outbox.is_empty() {
            match socket.poll_ready_unpin(context) {
                Poll::Pending => break,
                // If sending fails, the reading side may still receive the reason.
                Poll::Ready(Err(_)) => self.outbox.clear(),
                Poll::Ready(Ok(())) => {
                    let sent = self
                        .outbox
                        .pop_front()
                        .map(|message| socket.start_send_unpin(message));
                    self.unflushed = sent.is_some_and(|sent| sent.is_ok());
                }
            }
        }
        if self.unflushed && socket.poll_flush_unpin(context).is_ready() {
            self.unflushed = false;
        }
        socket.poll_next_unpin(context)
    }
}
