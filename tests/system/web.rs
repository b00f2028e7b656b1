//! The web page, load balancers and unusual HTTP clients.

mod load_balancers;
mod page;
