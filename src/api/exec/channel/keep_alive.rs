//! A websocket that is pinged for as long as it exists, also while its owner does something else.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures::{Sink, SinkExt as _, Stream, StreamExt as _};
use tokio_tungstenite::tungstenite::{Bytes, Message};

/// Load balancers close idle connections, many after a minute.
pub(super) const PING_INTERVAL: Duration = Duration::from_secs(20);

pub(super) struct PingedSocket<S>(Arc<Mutex<SharedSocket<S>>>);

struct SharedSocket<S> {
    socket: S,
    /// The task that wrote last. A socket remembers only one waiting writer, so pings use its waker.
    writer: Waker,
}

impl<S: Sink<Message> + Unpin + Send + 'static> PingedSocket<S> {
    pub(super) fn new(socket: S, interval: Duration) -> Self {
        let writer = Waker::noop().clone();
        let shared = Arc::new(Mutex::new(SharedSocket { socket, writer }));
        let weak = Arc::downgrade(&shared);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(interval).await;
                let Some(shared) = weak.upgrade() else { return };
                Self(shared).ping();
            }
        });
        Self(shared)
    }

    /// Sends a ping if the socket accepts it at once. The owner notices a broken connection.
    fn ping(&self) {
        let SharedSocket { socket, writer } = &mut *self.lock();
        let mut context = Context::from_waker(writer);
        if matches!(socket.poll_ready_unpin(&mut context), Poll::Ready(Ok(())))
            && socket.start_send_unpin(Message::Ping(Bytes::new())).is_ok()
        {
            let _ = socket.poll_flush_unpin(&mut context);
        }
    }
}

impl<S> PingedSocket<S> {
    fn lock(&self) -> MutexGuard<'_, SharedSocket<S>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_for_writer(&self, context: &Context<'_>) -> MutexGuard<'_, SharedSocket<S>> {
        let mut shared = self.lock();
        shared.writer.clone_from(context.waker());
        shared
    }
}

impl<S: Stream + Unpin> Stream for PingedSocket<S> {
    type Item = S::Item;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<S::Item>> {
        self.lock().socket.poll_next_unpin(context)
    }
}

impl<S: Sink<Message> + Unpin> Sink<Message> for PingedSocket<S> {
    type Error = S::Error;

    fn poll_ready(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.lock_for_writer(context)
            .socket
            .poll_ready_unpin(context)
    }

    fn start_send(self: Pin<&mut Self>, message: Message) -> Result<(), S::Error> {
        self.lock().socket.start_send_unpin(message)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.lock_for_writer(context)
            .socket
            .poll_flush_unpin(context)
    }

    fn poll_close(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.lock_for_writer(context)
            .socket
            .poll_close_unpin(context)
    }
}

#[cfg(test)]
mod tests;
