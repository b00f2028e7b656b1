//! A naive lock service with seeded clients. It generates correct histories, or faulty ones with a planted bug.

mod clients;
mod rng;
mod service;

pub(crate) use clients::{Plan, run};
pub(crate) use service::Bug;
