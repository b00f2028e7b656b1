//! Declares a request body. Its JSON form, field list, OpenAPI schema and accessors follow from one line for each field.

#[cfg(feature = "openapi")]
pub(crate) mod schema;

use crate::body::{Field, FieldKind, InvalidArgument, Presence};

/// A field is `name: Type = SPEC`. With `=> accessor: Valid` it gets a method that checks it with [`Parse`].
///
/// `Name: Validate` makes the body's valid value a tuple of what these methods return. `Name: Validate(method: Valid)`
/// appends the results of further methods.
///
/// An optional field has its type's default if it is omitted or null, and is not written then.
macro_rules! request_body {
    ($(
        $(#[doc = $doc:literal])+
        $(#[derive($($derive:ident),*)])?
        $name:ident $(: $validate:ident $(($($more:ident: $more_valid:ty),+))?)? {
            $(required {$(
                $(#[doc = $r_doc:literal])+
                $r_field:ident: $r_type:ty = $r_spec:expr $(=> $r_accessor:ident: $r_valid:ty)?,
            )+})?
            $(optional {$(
                $(#[doc = $o_doc:literal])+
                $o_field:ident: $o_type:ty = $o_spec:expr $(=> $o_accessor:ident: $o_valid:ty)?,
            )+})?
        }
    )+) => {$(
        $(#[doc = $doc])+
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize $($(, $derive)*)?)]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            $($(
                $(#[doc = $r_doc])+
                #[serde(deserialize_with = "crate::body::FieldValue::read")]
                pub $r_field: $r_type,
            )+)?
            $($(
                $(#[doc = $o_doc])+
                #[serde(default, skip_serializing_if = "crate::body::is_default")]
                #[serde(deserialize_with = "crate::body::FieldValue::read")]
                pub $o_field: $o_type,
            )+)?
        }

        impl $name {
            /// The description and the spec of each of its fields.
            #[cfg(feature = "openapi")]
            const SPECS: &[(&str, crate::declare::Spec)] = &[
                $($((concat!($($r_doc),+), $r_spec),)+)?
                $($((concat!($($o_doc),+), $o_spec),)+)?
            ];

            $($($(crate::declare::request_body!(@accessor $r_accessor, $r_field, $r_valid);)?)+)?
            $($($(crate::declare::request_body!(@accessor $o_accessor, $o_field, $o_valid);)?)+)?
        }

        crate::declare::request_body!(@validate $name [$($validate)?]
            $($($($r_accessor: $r_valid,)?)+)? $($($($o_accessor: $o_valid,)?)+)? $($($($more: $more_valid,)+)?)?
        );

        impl crate::body::RequestBody for $name {
            const FIELDS: &'static [crate::body::Field] = &[
                $($($r_spec.field(stringify!($r_field), crate::body::Presence::Required),)+)?
                $($($o_spec.field(stringify!($o_field), crate::body::Presence::Optional),)+)?
            ];
        }

        #[cfg(feature = "openapi")]
        impl utoipa::PartialSchema for $name {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
                let fields = <Self as crate::body::RequestBody>::FIELDS;
                crate::declare::schema::body_schema(concat!($($doc),+), fields, Self::SPECS)
            }
        }

        #[cfg(feature = "openapi")]
        impl utoipa::ToSchema for $name {
            fn schemas(components: &mut crate::declare::schema::Components) {
                Self::SPECS.iter().filter_map(|(_, spec)| spec.component).for_each(|add| drop(add(components)));
            }
        }
    )+};
    (@validate $name:ident [] $($unused:tt)*) => {};
    (@validate $name:ident [Validate] $($accessor:ident: $valid:ty,)+) => {
        #[allow(unused_parens, reason = "a single value is no tuple")]
        impl crate::validate::Validate for $name {
            type Valid = ($($valid),+);

            fn validate(self) -> Result<Self::Valid, crate::body::InvalidArgument> {
                let valid = ($(self.$accessor()?),+);
                Ok(valid)
            }
        }
    };
    (@accessor $accessor:ident, $field:ident, $valid:ty) => {
        #[doc = concat!("`", stringify!($field), "`, checked.")]
        pub fn $accessor(&self) -> Result<$valid, crate::body::InvalidArgument> {
            crate::declare::Parse::parse(stringify!($field), &self.$field)
        }
    };
}
pub(crate) use request_body;

/// A valid value that is made from a field of the type `Raw`.
pub(crate) trait Parse<Raw>: Sized {
    /// The error names `field`.
    fn parse(field: &'static str, value: &Raw) -> Result<Self, InvalidArgument>;
}

impl<Raw, Valid: Parse<Raw>> Parse<Option<Raw>> for Option<Valid> {
    fn parse(field: &'static str, value: &Option<Raw>) -> Result<Self, InvalidArgument> {
        value.as_ref().map(|value| Valid::parse(field, value)).transpose()
    }
}

/// What a field holds, with the limits that its schema states.
#[derive(Clone, Copy)]
#[cfg_attr(not(feature = "openapi"), allow(dead_code, reason = "only a schema states the limits"))]
pub(crate) struct Spec {
    pub(crate) kind: FieldKind,
    /// The minimum and maximum length of a string or a list.
    len: Option<(usize, usize)>,
    pattern: Option<&'static str>,
    #[cfg(feature = "openapi")]
    pub(crate) component: Option<schema::AddComponent>,
}

impl Spec {
    pub(crate) const fn of(kind: FieldKind) -> Self {
        Self {
            kind,
            len: None,
            pattern: None,
            #[cfg(feature = "openapi")]
            component: None,
        }
    }

    pub(crate) const fn text(rule: &'static str) -> Self {
        Self::of(FieldKind::Text(rule))
    }

    pub(crate) const fn count(min: u64, max: u64) -> Self {
        Self::of(FieldKind::Count { min, max })
    }

    pub(crate) const fn millis(min: u64, max: u64) -> Self {
        Self::of(FieldKind::Millis { min, max })
    }

    pub(crate) const fn len(self, min: usize, max: usize) -> Self {
        Self { len: Some((min, max)), ..self }
    }

    pub(crate) const fn pattern(self, pattern: &'static str) -> Self {
        Self { pattern: Some(pattern), ..self }
    }

    pub(crate) const fn field(self, name: &'static str, presence: Presence) -> Field {
        Field { name, presence, kind: self.kind }
    }

    /// Without OpenAPI, no schema is kept.
    #[cfg(not(feature = "openapi"))]
    #[allow(clippy::extra_unused_type_parameters, reason = "the callers are the same with the feature")]
    pub(crate) const fn schema<T>(self) -> Self {
        self
    }
}
