//! The console, load balancers and unusual HTTP clients.

mod console;
mod load_balancers;
