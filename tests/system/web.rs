//! The console, load balancers and unusual HTTP clients.

mod load_balancers;
mod page;
