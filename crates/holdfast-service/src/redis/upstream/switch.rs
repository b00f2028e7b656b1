//! The operator's part: status, take-over and hand-back. Start reading at `operations`.

mod advice;
mod checks;
mod groups;
mod hand_back;
mod import;
mod merge;
mod operations;
mod pause;
mod plan;
mod take_over;
