//! The OpenAPI schema of a declared request body.

use std::borrow::Cow;

use utoipa::ToSchema;
use utoipa::openapi::schema::{
    AdditionalProperties, ArrayBuilder, KnownFormat, ObjectBuilder, OneOfBuilder, RefBuilder, SchemaFormat,
    SchemaType, Type,
};
use utoipa::openapi::{Ref, RefOr, Schema};

use super::Spec;
use crate::body::{Field, FieldKind, Presence};

/// The named schemas of an OpenAPI document.
pub(crate) type Components = Vec<(String, RefOr<Schema>)>;

/// Adds the schema that a field or its items refer to, and returns its name.
pub(crate) type AddComponent = fn(&mut Components) -> Cow<'static, str>;

impl Spec {
    pub(crate) const fn schema<T: ToSchema>(self) -> Self {
        let add = |components: &mut Components| {
            components.push((T::name().into(), T::schema()));
            T::schemas(components);
            T::name()
        };
        Self { component: Some(add), ..self }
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
