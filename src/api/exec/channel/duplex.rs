//! A channel that is written and read at the same time.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::{Context, Poll, Waker};

use futures::{SinkExt as _, StreamExt as _};
use tokio_tungstenite::tungstenite::Message;

use super::{
    CLOSE_STREAM_MARKER, ConnectionEnd, ExecChannel, ExecMessage, STDIN_STREAM, decode_message,
    stdin_messages,
};

/// An exec channel that is written and read at the same time. Input is queued until the connection
/// accepts it, so that neither side blocks the other.
pub(crate) struct DuplexChannel {
    channel: ExecChannel,
    unsent_messages: VecDeque<Message>,
    needs_flush: bool,
}

impl DuplexChannel {
    pub(crate) fn new(channel: ExecChannel) -> Self {
        Self {
            channel,
            unsent_messages: VecDeque::new(),
            needs_flush: false,
        }
    }

    /// Queues `bytes` for stdin. They are sent while the caller waits in [`Self::next_message`].
    pub(crate) fn queue_stdin(&mut self, bytes: &[u8]) {
        self.unsent_messages.extend(stdin_messages(bytes));
    }

    /// Closes stdin, if the protocol supports that.
    pub(crate) fn close_stdin(&mut self) {
        if self.channel.can_close_stdin {
            self.unsent_messages
                .push_back(Message::binary(vec![CLOSE_STREAM_MARKER, STDIN_STREAM]));
        }
    }

    /// Waits for the next message from the command. This is cancel-safe: no message is lost if the
    /// future is dropped.
    pub(crate) async fn next_message(&mut self) -> Result<ExecMessage, ConnectionEnd> {
        loop {
            let message = poll_fn(|context| self.poll_socket(context)).await;
            if let Some(exec_message) = decode_message(message)? {
                return Ok(exec_message);
            }
        }
    }

    /// Sends the queued input. Returns `None` when all of it is sent, or a message from the command
    /// if one arrives first.
    pub(crate) async fn flush_or_receive(&mut self) -> Result<Option<ExecMessage>, ConnectionEnd> {
        loop {
            let message = poll_fn(|context| match self.poll_socket(context) {
                Poll::Ready(message) => Poll::Ready(Some(message)),
                Poll::Pending if self.unsent_messages.is_empty() && !self.needs_flush => {
                    Poll::Ready(None)
                }
                Poll::Pending => Poll::Pending,
            });
            let Some(message) = message.await else {
                return Ok(None);
            };
            if let Some(exec_message) = decode_message(message)? {
                return Ok(Some(exec_message));
            }
        }
    }

    /// Sends the queued input as far as that takes no waiting, and returns whether all of it is sent.
    pub(crate) fn try_flush(&mut self) -> bool {
        self.poll_send(&mut Context::from_waker(Waker::noop()));
        self.unsent_messages.is_empty() && !self.needs_flush
    }

    fn poll_socket(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Message, tokio_tungstenite::tungstenite::Error>>> {
        self.poll_send(context);
        self.channel.socket.poll_next_unpin(context)
    }

    fn poll_send(&mut self, context: &mut Context<'_>) {
        let socket = &mut self.channel.socket;
        while !self.unsent_messages.is_empty() {
            match socket.poll_ready_unpin(context) {
                Poll::Pending => break,
                // If sending fails, the reading side may still receive the reason.
                Poll::Ready(Err(_)) => self.unsent_messages.clear(),
                Poll::Ready(Ok(())) => {
                    let sent = self
                        .unsent_messages
                        .pop_front()
                        .map(|message| socket.start_send_unpin(message));
                    self.needs_flush = sent.is_some_and(|sent| sent.is_ok());
                }
            }
        }

        if self.needs_flush && socket.poll_flush_unpin(context).is_ready() {
            self.needs_flush = false;
        }
    }
}
