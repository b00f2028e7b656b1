//! Supervises the background tasks of a replica.
//!
//! A task that panics or ends early stops the node, which would otherwise look healthy without working.

use std::any::Any;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft_rt::Select2;

use crate::runtime::env::Runtime;
use crate::runtime::watch::Watched;

/// Tells a task that the replica is closing.
#[derive(Clone)]
pub(crate) struct Closing(Watched<bool>);

impl Closing {
    async fn cancels<R: Runtime>(self, task: BoxFuture<'static, ()>) {
        R::select2(self.closed(), task).await;
    }

    pub(crate) async fn closed(&self) {
        self.0.wait_for(|closing| *closing).await;
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.0.get()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    WithReplica,
    WhenDone,
}

/// Owner of all tasks of a replica.
pub(crate) struct Tasks<R: Runtime> {
    closing: Watched<bool>,
    /// The first task that has ended too early, and why.
    failure: Watched<Option<String>>,
    handles: Arc<Mutex<Vec<R::JoinHandle<()>>>>,
}

impl<R: Runtime> Tasks<R> {
    pub(crate) fn new() -> Self {
        Self { closing: Watched::new(false), failure: Watched::new(None), handles: Arc::default() }
    }

    pub(crate) fn closing(&self) -> Closing {
        Closing(self.closing.clone())
    }

    /// Starts a task that must run until the replica closes, which cancels it. See [`Tasks::failed`].
    pub(crate) fn start(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn(name, End::WithReplica, self.closing().cancels::<R>(task.boxed()).boxed());
    }

    /// Like [`Tasks::start`], for a task that may finish.
    pub(crate) fn start_finite(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn(name, End::WhenDone, self.closing().cancels::<R>(task.boxed()).boxed());
    }

    /// Like [`Tasks::start`], for a task that watches [`Closing`] itself in order to clean up.
    pub(crate) fn start_graceful(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn(name, End::WithReplica, task.boxed());
    }

    /// The task is boxed, so that the runtime's task code is compiled once and not for each task.
    fn spawn(&self, name: &'static str, end: End, task: BoxFuture<'static, ()>) {
        let (closing, failure) = (self.closing.clone(), self.failure.clone());
        let handle = R::spawn(async move {
            let ended = AssertUnwindSafe(task).catch_unwind().await;
            let why = match &ended {
                Err(panic) => format!("the task `{name}` has panicked: {}", text_of(&**panic)),
                Ok(()) if end == End::WithReplica && !closing.get() => {
                    format!("the task `{name}` exited unexpectedly")
                }
                Ok(()) => return,
            };
            failure.change(|failure| {
                let is_first = failure.is_none();
                failure.get_or_insert(format!(
                    "{why}. This is a bug in Holdfast: please report it, and restart the node"
                ));
                is_first
            });
            if let Err(panic) = ended {
                resume_unwind(panic);
            }
        });
        self.handles.lock().expect("the mutex is not poisoned").push(handle);
    }

    /// Resolves with the reason when a task panics or ends early.
    pub(crate) async fn failed(&self) -> String {
        let failure = self.failure.wait_for(Option::is_some).await;
        failure.expect("the wait ended because the value was set")
    }

    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.get()
    }

    /// Tells all tasks to end and waits until they have.
    pub(crate) async fn close(&self) {
        self.closing.set(true);
        loop {
            let handle = self.handles.lock().expect("the mutex is not poisoned").pop();
            match handle {
                Some(handle) => drop(handle.await), // A task that has panicked has ended as well.
                None => return,
            }
        }
    }
}

fn text_of(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no reason given")
}

/// Sleeps, unless the replica closes. False if it does.
pub(crate) async fn pause<R: Runtime>(closing: &Closing, span: Duration) -> bool {
    matches!(R::select2(closing.closed(), R::sleep(span)).await, Select2::Second(()))
}

#[cfg(test)]
mod tests {
    use openraft_rt_tokio::TokioRuntime;

    use super::*;

    fn tasks() -> Tasks<TokioRuntime> {
        Tasks::new()
    }

    #[tokio::test]
    async fn a_task_panic_is_reported_with_name_and_reason() {
        let tasks = tasks();
        tasks.start("ticks", async { panic!("there is no {}", "time") });
        let why = tasks.failed().await;
        assert!(why.starts_with("the task `ticks` has panicked: there is no time."), "{why}");
        tasks.close().await;
    }

    #[tokio::test]
    async fn the_exit_of_a_permanent_task_is_a_failure() {
        let tasks = tasks();
        tasks.start("ticks", async {});
        let why = tasks.failed().await;
        assert!(why.starts_with("the task `ticks` exited unexpectedly."), "{why}");
    }

    #[tokio::test]
    async fn an_expected_task_exit_is_no_failure() {
        let tasks = tasks();
        let closing = tasks.closing();
        tasks.start("claims", std::future::pending());
        tasks.start_graceful("ticks", async move { closing.closed().await });
        tasks.start_finite("registration", async {});
        tasks.close().await;
        assert_eq!(tasks.failure(), None);
    }

    #[tokio::test]
    async fn a_panic_of_a_finite_task_is_a_failure() {
        let tasks = tasks();
        tasks.start_finite("registration", async { panic!("no") });
        assert!(tasks.failed().await.starts_with("the task `registration` has panicked: no."));
    }
}
