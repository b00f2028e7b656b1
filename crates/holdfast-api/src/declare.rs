//! Declares a request body. Its JSON form, field list, OpenAPI schema and accessors follow from one line for each field.

use std::borrow::Cow;

use utoipa::ToSchema;
use utoipa::openapi::schema::{
    AdditionalProperties, ArrayBuilder, KnownFormat, ObjectBuilder, OneOfBuilder, RefBuilder, SchemaFormat,
    SchemaType, Type,
};
use utoipa::openapi::{Ref, RefOr, Schema};

use crate::body::{Field, FieldKind, InvalidArgument, Presence};

/// A field is `name: Type = SPEC`. With `=> accessor: Valid` it gets a method that checks it with [`Parse`].
///
/// `Name: Validate` makes the body's valid value a tuple of what these methods return. `Name: Validate(method: Valid)`
/// appends the results of further methods.
///
/// An optional field has its type's default if it is left out or null, and is not written then.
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

        impl utoipa::PartialSchema for $name {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
                let fields = <Self as crate::body::RequestBody>::FIELDS;
                crate::declare::body_schema(concat!($($doc),+), fields, Self::SPECS)
            }
        }

        impl utoipa::ToSchema for $name {
            fn schemas(components: &mut crate::declare::Components) {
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

/// The named schemas of an OpenAPI document.
pub(crate) type Components = Vec<(String, RefOr<Schema>)>;

/// What a field holds, with the limits that its schema states.
#[derive(Clone, Copy)]
pub(crate) struct Spec {
    pub(crate) kind: FieldKind,
    /// The lengths that a text or a list may have.
    len: Option<(usize, usize)>,
    pattern: Option<&'static str>,
    /// Adds the schema that the field or its items refer to, and returns its name.
    pub(crate) component: Option<fn(&mut Components) -> Cow<'static, str>>,
}

impl Spec {
    pub(crate) const fn of(kind: FieldKind) -> Self {
        Self { kind, len: None, pattern: None, component: None }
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

    pub(crate) const fn schema<T: ToSchema>(self) -> Self {
        let add = |components: &mut Components| {
            components.push((T::name().into(), T::schema()));
            T::schemas(components);
            T::name()
        };
        Self { component: Some(add), ..self }
    }

    pub(crate) const fn field(self, name: &'static str, presence: Presence) -> Field {
        Field { name, presence, kind: self.kind }
    }

    /// Adds the limits to the first sentence of a field's description.
    fn describe(self, doc: &str) -> String {
        let limits = match self.kind {
            FieldKind::Millis { min, max } | FieldKind::Count { min, max } => format!("{min} to {max}"),
            FieldKind::Text(rule) if self.len.is_some() => rule.into(),
            _ => return doc.trim().into(),
        };
        let (first, rest) = doc.trim().split_once('.').unwrap_or((doc.trim(), ""));
        format!("{first}, {limits}.{rest}")
    }

    fn field_schema(self, doc: &str, presence: Presence) -> RefOr<Schema> {
        let description = Some(self.describe(doc));
        let (min, max) = self.len.unzip();
        let of_type = |kind| match presence {
            Presence::Required => SchemaType::new(kind),
            Presence::Optional => [kind, Type::Null].into_iter().collect(),
        };
        let object = ObjectBuilder::new().description(description.clone());
        let list = ArrayBuilder::new().description(description.clone()).min_items(min).max_items(max);
        let name = self.component.map(|add| add(&mut Vec::new())).unwrap_or_default();
        match self.kind {
            FieldKind::Text(_) => object
                .schema_type(of_type(Type::String))
                .min_length(min)
                .max_length(max)
                .pattern(self.pattern)
                .into(),
            FieldKind::Millis { min, max } | FieldKind::Count { min, max } => {
                let format = SchemaFormat::KnownFormat(KnownFormat::Int64);
                let integer = object.schema_type(of_type(Type::Integer)).format(Some(format));
                integer.minimum(Some(min)).maximum(Some(max)).into()
            }
            FieldKind::Flag => object.schema_type(of_type(Type::Boolean)).into(),
            FieldKind::Object(_) => object.schema_type(of_type(Type::Object)).into(),
            FieldKind::Json(_) => object.schema_type(SchemaType::AnyValue).into(),
            FieldKind::Texts(_) => list
                .schema_type(of_type(Type::Array))
                .items(ObjectBuilder::new().schema_type(Type::String))
                .into(),
            FieldKind::Objects(..) => {
                list.schema_type(of_type(Type::Array)).items(Ref::from_schema_name(name)).into()
            }
            // All such fields are optional.
            FieldKind::Word(_) | FieldKind::Nested(..) => {
                let reference =
                    RefBuilder::new().ref_location_from_schema_name(name).description(description);
                OneOfBuilder::new().item(ObjectBuilder::new().schema_type(Type::Null)).item(reference).into()
            }
        }
    }
}

/// The schema of a body. `specs` has the description and the spec of each field.
pub(crate) fn body_schema(doc: &str, fields: &[Field], specs: &[(&str, Spec)]) -> RefOr<Schema> {
    let mut object = ObjectBuilder::new().description(Some(doc.trim()));
    for (field, (doc, spec)) in fields.iter().zip(specs) {
        object = object.property(field.name, spec.field_schema(doc, field.presence));
        if field.presence == Presence::Required {
            object = object.required(field.name);
        }
    }
    object.additional_properties(Some(AdditionalProperties::FreeForm(false))).into()
}
