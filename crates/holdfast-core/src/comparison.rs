//! Compares the parts of a live table with those of a table that was rebuilt from its snapshot.
//!
//! Every struct with derived state has a `compare_with` method that uses [`compare_fields`], so a new field does not
//! compile until that method says how to compare it.

use std::fmt::Debug;

/// A field that has a different value after the table is rebuilt from its snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{field}` differs after loading a snapshot\n  live:    {live}\n  rebuilt: {rebuilt}")]
pub struct Difference {
    /// The name of the field.
    pub field: &'static str,
    live: String,
    rebuilt: String,
}

/// Fails unless both tables have the same value in a field.
pub(crate) fn compare<T: PartialEq + Debug>(
    field: &'static str,
    live: &T,
    rebuilt: &T,
) -> Result<(), Difference> {
    if live == rebuilt {
        return Ok(());
    }
    Err(Difference { field, live: format!("{live:?}"), rebuilt: format!("{rebuilt:?}") })
}

/// Compares two values of `Self`, and returns the first [`Difference`]. Every field must be in one of three lists:
///
/// - `equal` fields are compared with `==`.
/// - `nested` fields are compared with their own `compare_with`.
/// - `custom` fields are left to the caller, which compares them itself or explains why they may differ.
macro_rules! compare_fields {
    (
        $live:ident, $rebuilt:ident;
        equal: $($equal:ident),+;
        $(nested: $($nested:ident),+;)?
        $(custom: $($custom:ident),+;)?
    ) => {{
        let Self { $($equal,)+ $($($nested,)+)? $($($custom: _,)+)? } = $live;
        Ok(())
            $(.and_then(|()| $crate::comparison::compare(stringify!($equal), $equal, &$rebuilt.$equal)))+
            $($(.and_then(|()| $nested.compare_with(&$rebuilt.$nested)))+)?
    }};
}
pub(crate) use compare_fields;
