//! tokio's watch channel, with receivers that wait on one `Notify`. The channel itself wakes them in random order.

use std::sync::Arc;

use holdfast_replica::runtime::env::primitives::watch::{
    RecvError, SendError, Watch, WatchReceiver, WatchSender,
};
use holdfast_replica::runtime::env::primitives::{OptionalSend, OptionalSync};
use tokio::sync::{Notify, watch};

pub(crate) struct SimWatch;

pub(crate) struct Sender<T> {
    value: watch::Sender<T>,
    changes: Arc<Notify>,
}

pub(crate) struct Receiver<T> {
    value: watch::Receiver<T>,
    changes: Arc<Notify>,
}

impl Watch for SimWatch {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = watch::Ref<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(first: T) -> (Sender<T>, Receiver<T>) {
        let sender = Sender { value: watch::Sender::new(first), changes: Arc::default() };
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<SimWatch, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.value.send(value).map_err(|unsent| SendError(unsent.0))?;
        self.changes.notify_waiters();
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let is_modified = self.value.send_if_modified(modify);
        if is_modified {
            self.changes.notify_waiters();
        }
        is_modified
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.value.borrow()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver { value: self.value.subscribe(), changes: self.changes.clone() }
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<SimWatch, T> for Receiver<T> {
    /// The simulation has one thread, so nothing changes between the checks and the wait.
    async fn changed(&mut self) -> Result<(), RecvError> {
        while !self.value.borrow_and_update().has_changed() {
            self.value.has_changed().map_err(|_closed| RecvError(()))?;
            self.changes.notified().await;
        }
        Ok(())
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.value.borrow()
    }

    fn borrow_and_update(&mut self) -> watch::Ref<'_, T> {
        self.value.borrow_and_update()
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        if self.value.sender_count() == 1 {
            self.changes.notify_waiters();
        }
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self { value: self.value.clone(), changes: self.changes.clone() }
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self { value: self.value.clone(), changes: self.changes.clone() }
    }
}
