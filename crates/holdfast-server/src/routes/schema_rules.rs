//! Constraints that derived schemas cannot express: fields that need or exclude each other, and the items of lists.

use serde_json::{Value, json};

/// The schema of a lock's name. It limits characters, because a schema cannot count bytes.
pub(super) fn lock_name() -> Value {
    json!({"type": "string", "minLength": 1, "maxLength": 512, "pattern": r"^[^\u0000-\u001F\u007F-\u009F]*$"})
}

/// Adds the constraints to an OpenAPI document.
pub(super) fn complete(api: &mut Value) {
    let schemas = &mut api["components"]["schemas"];
    for name in ["AcquireRequest", "CampaignRequest"] {
        let rules = [
            needs("session", "session_token"),
            needs("session_token", "session"),
            excludes("session", "ttl_ms"),
        ];
        add_rules(&mut schemas[name], rules);
    }
    for name in ["AcquireRequest", "LockItem"] {
        add_rules(&mut schemas[name], [needs("permits", "limit"), is_not_shared_beside("limit")]);
    }
    for name in ["RenewManyRequest", "ReleaseManyRequest"] {
        let names = &mut schemas[name]["properties"]["names"];
        names["uniqueItems"] = true.into();
        names["items"] = lock_name();
    }
    schemas["AcquireManyRequest"]["properties"]["locks"]["uniqueItems"] = true.into();
    schemas["TakeOverRequest"]["properties"]["patterns"]["items"] =
        json!({"type": "string", "minLength": 1, "maxLength": 256});
    let databases = &mut schemas["TakeOverRequest"]["properties"]["databases"];
    databases["type"] = json!(["array", "null"]);
    databases["minItems"] = 1.into();
    databases["items"] = json!({"type": "integer", "minimum": 0, "maximum": 15});
    schemas["LockInfo"] = lock_info();
}

fn add_rules<const N: usize>(schema: &mut Value, rules: [Value; N]) {
    match schema["allOf"].as_array_mut() {
        Some(all) => all.extend(rules),
        None => schema["allOf"] = rules.into_iter().collect(),
    }
}

/// Null counts as left out.
fn given(field: &str) -> Value {
    json!({"required": [field], "properties": {field: {"not": {"type": "null"}}}})
}

fn left_out(field: &str) -> Value {
    json!({"properties": {field: {"type": "null"}}})
}

fn needs(field: &str, other: &str) -> Value {
    json!({"anyOf": [left_out(field), given(other)]})
}

fn excludes(field: &str, other: &str) -> Value {
    json!({"anyOf": [left_out(field), left_out(other)]})
}

fn is_not_shared_beside(field: &str) -> Value {
    json!({"anyOf": [left_out(field), {"properties": {"mode": {"enum": ["exclusive", null]}}}]})
}

/// The schema of the `LockInfo` that Terraform and OpenTofu send.
fn lock_info() -> Value {
    json!({
        "type": "object",
        "description": "Describes a Terraform or OpenTofu run. A blocked client sees all fields.",
        "required": ["ID"],
        "properties": {
            "ID": {"type": "string", "minLength": 1, "description": "Identifies the attempt in LOCK and UNLOCK."},
            "Who": {"type": "string", "description": "Becomes the owner of the hold."},
        },
    })
}
