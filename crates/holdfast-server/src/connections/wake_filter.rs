//! Saves one poll of the whole connection for each HTTP/1 request with a body.
//!
//! Hyper wakes the connection whenever a frame of the body is taken, so that it reads the next one. After the last frame
//! there is nothing to read.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};

use futures_util::task::AtomicWaker;
use http_body::{Body, Frame};

thread_local! {
    /// `Some` while this thread polls a body, with whether that has woken a connection. Other threads' wake-ups pass.
    static HELD_BACK: Cell<Option<bool>> = const { Cell::new(None) };
}

/// Stands in for the waker of a connection's task.
#[derive(Default)]
struct WakeFilter(AtomicWaker);

impl Wake for WakeFilter {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        match HELD_BACK.get() {
            Some(_) => HELD_BACK.set(Some(true)),
            None => self.0.wake(),
        }
    }
}

/// Lets wake-ups pass again when it is dropped, also in a panic.
struct ResetOnDrop;

impl Drop for ResetOnDrop {
    fn drop(&mut self) {
        HELD_BACK.set(None);
    }
}

/// Polls a connection with a waker that [`next_frame`] can hold back.
pub(super) fn filtered<F: Future + Unpin>(connection: &mut F) -> impl Future<Output = F::Output> {
    let filter = Arc::new(WakeFilter::default());
    let waker = Waker::from(filter.clone());
    poll_fn(move |cx| {
        filter.0.register(cx.waker());
        Pin::new(&mut *connection).poll(&mut Context::from_waker(&waker))
    })
}

/// Takes the next frame of a body, in the connection's own task. It wakes that task only if more frames follow.
pub(crate) async fn next_frame<B: Body + Unpin>(body: &mut B) -> Option<Result<Frame<B::Data>, B::Error>> {
    poll_fn(|cx| {
        let reset = ResetOnDrop;
        HELD_BACK.set(Some(false));
        let frame = Pin::new(&mut *body).poll_frame(cx);
        let was_woken = HELD_BACK.get() == Some(true);
        drop(reset);
        if was_woken && !body.is_end_stream() {
            cx.waker().wake_by_ref();
        }
        frame
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::pin::pin;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Poll;

    use bytes::Bytes;

    use super::*;

    #[derive(Default)]
    struct WakeCount(AtomicUsize);

    impl Wake for WakeCount {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// A body with so many frames. Like hyper's, it wakes the connection for each.
    struct Frames(usize);

    impl Body for Frames {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            cx.waker().wake_by_ref();
            self.0 -= 1;
            Poll::Ready(Some(Ok(Frame::data(Bytes::new()))))
        }

        fn is_end_stream(&self) -> bool {
            self.0 == 0
        }
    }

    fn wake_ups(connection: impl Future) -> usize {
        let (count, mut connection) = (Arc::new(WakeCount::default()), pin!(connection));
        let waker = Waker::from(count.clone());
        assert!(pin!(filtered(&mut connection)).poll(&mut Context::from_waker(&waker)).is_ready());
        count.0.load(Ordering::Relaxed)
    }

    #[test]
    fn only_the_wake_up_for_the_last_frame_is_dropped() {
        assert_eq!(wake_ups(next_frame(&mut Frames(1))), 0);
        assert_eq!(wake_ups(next_frame(&mut Frames(2))), 1);
        assert_eq!(wake_ups(poll_fn(|cx| Pin::new(&mut Frames(1)).poll_frame(cx))), 1);
    }
}
