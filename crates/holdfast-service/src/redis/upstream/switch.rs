//! The operator's part: status, take-over and hand-back. Start reading at `operations`.

mod checks;
mod hand_back;
mod import;
mod operations;
mod pause;
mod take_over;
