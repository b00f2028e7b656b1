//! The data commands, with the replies of Redis 8.8. They check their arguments in its order, so errors are equal too.
//!
//! A command reads with `Draft::get` where the client looks at a key, and with `Draft::peek` where a write needs the
//! read. The draft tells takes from other writes by that. A command that changes nothing applies no effect.
//!
//! A lock that is held over HTTP is a key that exists. Each type shows it so that its lock libraries find it taken.
//! A command that has a reply for "not done" gives that, and any other write to it is an error.

pub(crate) mod context;
pub(crate) mod expiry;
pub(crate) mod hashes;
pub(crate) mod keys;
pub(crate) mod lists;
pub(crate) mod server;
pub(crate) mod sets;
pub(crate) mod sorted_sets;
pub(crate) mod strings;
