//! Converts a gRPC status to a `TargetError`.

use holdfast_bench::TargetError;
use tonic::{Code, Status};

/// Separates transport failures from refusals by the status code.
pub(crate) fn refused(status: Status) -> TargetError {
    match status.code() {
        Code::Unavailable | Code::Cancelled | Code::DeadlineExceeded => {
            TargetError::Broken(status.to_string())
        }
        _ => TargetError::Refused(status.to_string()),
    }
}
