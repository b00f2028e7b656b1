//! Redis' protocol and commands, as functions of a view of the key space. No clock, no IO.
