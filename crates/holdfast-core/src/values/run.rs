//! The result of a `once` job's run.

use serde::{Deserialize, Serialize};

/// Whether a holder has completed its run. The order of the variants is the encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Run {
    /// The run may be incomplete, so another attempt may repeat it.
    Incomplete,
    /// The run completed.
    Done,
}
