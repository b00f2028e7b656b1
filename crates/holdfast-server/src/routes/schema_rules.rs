//! Constraints that derived schemas cannot express: fields that need or exclude each other, and the items of lists.

use serde_json::{Value, json};

/// The schema of a lock's name. It limits characters, because a schema cannot count bytes.
pub(super) fn lock_name() -> Value {
    json!({"type": "string", "minLength": 1, "maxLength": 512, "pattern": r"^[^\x00-\x1F\x7F]*$"})
}

/// Adds the constraints to an OpenAPI document.
pub(super) fn complete(api: &mut Value) {
    let schemas = &mut api["components"]["schemas"];
    for name in ["AcquireRequest", "CampaignRequest"] {
        let rules = [
            needs("session", "session_token"),
            needs("session_token", "session"),
            excludes("ttl_ms", "session"),
        ];
        add_rules(&mut schemas[name], rules);
    }
    add_rules(&mut schemas["AcquireRequest"], [excludes("schedule", "once")]);
    for name in ["AcquireRequest", "LockItem"] {
        add_rules(&mut schemas[name], [needs("permits", "limit"), is_not_shared_beside("limit")]);
    }
    for name in ["RenewManyRequest", "ReleaseManyRequest"] {
        let names = &mut schemas[name]["properties"]["names"];
        names["uniqueItems"] = true.into();
        names["items"] = lock_name();
    }
    // `max_fence` is required, so this rule always applies.
    let constraint = json!({"anyOf": [given("prefix"), given("owner")]});
    add_rules(&mut schemas["ClearRunsRequest"], [Rule { field: "max_fence", constraint }]);
    schemas["AcquireManyRequest"]["properties"]["locks"]["uniqueItems"] = true.into();
    schemas["TakeOverRequest"]["properties"]["patterns"]["items"] =
        json!({"type": "string", "minLength": 1, "maxLength": 256});
    let databases = &mut schemas["TakeOverRequest"]["properties"]["databases"];
    databases["type"] = json!(["array", "null"]);
    databases["minItems"] = 1.into();
    databases["items"] = json!({"type": "integer", "minimum": 0, "maximum": 15});
    schemas["LockInfo"] = lock_info();
    // Without this format, generated clients decode the backup file as text.
    let backup = &mut api["paths"]["/v1/cluster/backup"]["get"]["responses"]["200"];
    backup["content"]["application/octet-stream"]["schema"]["format"] = "binary".into();
}

/// A constraint on a request body that applies only if `field` is set. A field can have only one rule.
struct Rule {
    field: &'static str,
    constraint: Value,
}

/// Adds the rules as `dependentSchemas`, which validators enforce and code generators ignore. Generators merge the branches of a
/// top-level `allOf` or `anyOf` into the model, which would make optional fields required.
fn add_rules<const N: usize>(schema: &mut Value, rules: [Rule; N]) {
    for Rule { field, constraint } in rules {
        schema["dependentSchemas"][field] = json!({"anyOf": [left_out(field), constraint]});
    }
}

/// Null counts as omitted.
fn given(field: &str) -> Value {
    json!({"required": [field], "properties": {field: {"not": {"type": "null"}}}})
}

fn left_out(field: &str) -> Value {
    json!({"properties": {field: {"type": "null"}}})
}

fn needs(field: &'static str, other: &str) -> Rule {
    Rule { field, constraint: given(other) }
}

fn excludes(field: &'static str, other: &str) -> Rule {
    Rule { field, constraint: left_out(other) }
}

fn is_not_shared_beside(field: &'static str) -> Rule {
    Rule { field, constraint: json!({"properties": {"mode": {"enum": ["exclusive", null]}}}) }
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
