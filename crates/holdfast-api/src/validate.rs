//! Reads request bodies into validated values.
//!
//! The fields of the request structs are plain strings and numbers, because programs build them by hand. The server does not
//! see those fields: [`Validate::read`] gives it only types that are valid by construction.

use crate::body::{InvalidArgument, RequestBody, read_body};

/// A request body that is validated as it is read.
pub trait Validate: RequestBody {
    /// Its validated values.
    type Valid;

    /// Checks every field once, and applies the defaults.
    fn validate(self) -> Result<Self::Valid, InvalidArgument>;

    /// Parses and validates JSON. The error names the field and its limit.
    fn read(json: &[u8]) -> Result<Self::Valid, InvalidArgument> {
        read_body::<Self>(json)?.validate()
    }
}
