//! Builds the OpenAPI 3.1 document from the table of routes, and adds what all operations have in common.

use std::collections::BTreeMap;

use holdfast_api::{ClusterEvent, ErrorCode, EventReset, LockEvent, Problem, StatusEvent};
use holdfast_service::Requires;
use serde_json::{Value, json};
use utoipa::OpenApi;

use super::router::Entry;
use super::schema_rules;
use crate::http::{JSON, PROBLEM_JSON, REQUEST_ID_LEN_MAX, RETRY_AFTER_MAX_S, Schemes};

/// The key for operations with custom methods. OpenAPI 3.2 calls it `additionalOperations`.
const OTHER_METHODS: &str = "x-additional-operations";
const OPTIONAL_BODY: &str = "To use the defaults, send `{}`, or omit both the body and the Content-Type header. Most generated \
                             clients always send that header, so pass them an empty object.";

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Holdfast",
        description = "A distributed lock service with leases and fencing tokens. Requests that carry a token are \
                       idempotent. Unknown fields and query parameters are rejected. Durations are whole milliseconds. \
                       Every path supports OPTIONS, and every GET path supports HEAD. Browser requests from foreign \
                       origins are rejected.",
        license(name = "Apache-2.0", identifier = "Apache-2.0")
    ),
    components(schemas(Problem, LockEvent, EventReset, ClusterEvent, StatusEvent))
)]
struct Base;

pub(super) fn describe(table: &[Entry]) -> Value {
    let mut api = Base::openapi();
    api.components
        .get_or_insert_default()
        .schemas
        .extend(table.iter().flat_map(|entry| entry.schemas.clone()));
    let mut api = json!(api);
    for entry in table {
        let item = &mut api["paths"][&entry.path];
        match entry.has_custom_method {
            true => item[OTHER_METHODS][entry.method] = operation(entry),
            false => item[entry.method.to_lowercase()] = operation(entry),
        }
    }
    api["components"]["securitySchemes"] = json!({
        "key": {"type": "http", "scheme": "bearer", "description": "An API key from `holdfast access key`, or an identity token."},
        "keyAsPassword": {"type": "http", "scheme": "basic", "description": "Any user name, and an API key or an identity token."},
        "certificate": {"type": "mutualTLS", "description": "A client certificate of the cluster's CA."},
    });
    schema_rules::complete(&mut api);
    api
}

fn operation(entry: &Entry) -> Value {
    let mut operation = json!(entry.description);
    operation["operationId"] = entry.description.operation_id.as_deref().map(camel_case).into();
    operation["security"] = security(entry).into();
    if entry.path.contains("{name}") {
        let declared = entry.description.parameters.iter().flatten().map(|parameter| json!(parameter));
        operation["parameters"] = std::iter::once(name_parameter()).chain(declared).collect();
    }
    // utoipa describes an optional body as nullable, but the body `null` is rejected.
    let variants = operation["requestBody"]["content"][JSON]["schema"]["oneOf"].as_array();
    if let Some(schema) = variants.into_iter().flatten().find(|it| it["type"] != "null").cloned() {
        operation["requestBody"]["content"][JSON]["schema"] = schema;
        operation["requestBody"]["description"] = OPTIONAL_BODY.into();
    }
    let mut by_status = BTreeMap::<_, Vec<_>>::new();
    for code in ErrorCode::ALL.into_iter().filter(|code| can_return(entry, *code)) {
        by_status.entry(code.status().to_string()).or_default().push(code);
    }
    for (status, codes) in by_status {
        describe_errors(&mut operation["responses"][status], &codes);
    }
    for (_, response) in operation["responses"].as_object_mut().into_iter().flatten() {
        response["headers"]["x-request-id"] = json!({
            "description": "Identifies the request in the logs: the request's own header (printable ASCII), or a new id.",
            "schema": {"type": "string", "minLength": 1, "maxLength": REQUEST_ID_LEN_MAX},
        });
    }
    operation
}

/// The empty alternative stands for open clusters and the permissions of `[anybody]`.
fn security(entry: &Entry) -> Vec<Value> {
    let basic = (entry.schemes == Schemes::BearerOrBasic).then(|| json!({"keyAsPassword": []}));
    match entry.requires() {
        Requires::Nothing => Vec::new(),
        _ => [json!({}), json!({"key": []}), json!({"certificate": []})].into_iter().chain(basic).collect(),
    }
}

fn camel_case(function: &str) -> String {
    let mut words = function.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |id, word| id + &word[..1].to_uppercase() + &word[1..])
}

/// The query form is only described in the text, because some generators cannot handle two parameters with the same name.
fn name_parameter() -> Value {
    let description = "The lock's name: 1 to 512 bytes of UTF-8 without control characters. In the URL it is percent-encoded \
                       once: a slash is %2F and a space is %20. A `+` is a plus sign, so a client that sends a space as `+`, \
                       like openapi-generator's Ruby client, takes a different lock. You can also put `-` in the path and \
                       send the name in the query, as `?name=NAME`, which overrides the path.";
    let schema = schema_rules::lock_name();
    json!({"name": "name", "in": "path", "required": true, "description": description, "schema": schema})
}

fn can_return(entry: &Entry, code: ErrorCode) -> bool {
    use ErrorCode::*;
    match code {
        InvalidArgument | TlsRequired | ForeignOrigin | MethodNotAllowed | TooLarge | Internal => true,
        RequestTimeout | UnsupportedMediaType => entry.description.request_body.is_some(),
        Unauthenticated | Forbidden | NoLeader if entry.requires() != Requires::Nothing => true,
        RateLimited => entry.requires().is_throttled(),
        QuotaFull => entry.requires() == Requires::Hold,
        NotFound if entry.path.contains('{') => true,
        _ => entry.errors.contains(&code),
    }
}

/// Describes the response for the codes of one status.
fn describe_errors(response: &mut Value, codes: &[ErrorCode]) {
    let meanings: Vec<_> =
        codes.iter().map(|code| format!("`{}`: {}.", code.as_str(), code.title())).collect();
    response["description"] = meanings.join(" ").into();
    response["content"][PROBLEM_JSON] = json!({"schema": {"$ref": "#/components/schemas/Problem"}});
    if codes.iter().any(|code| *code == ErrorCode::Held || matches!(code.status(), 429 | 503)) {
        response["headers"]["retry-after"] = json!({
            "description": "How many seconds to wait before retrying.",
            "schema": {"type": "integer", "minimum": 1, "maximum": RETRY_AFTER_MAX_S},
        });
    }
    if codes.contains(&ErrorCode::MethodNotAllowed) {
        response["headers"]["allow"] =
            json!({"description": "The path's methods.", "schema": {"type": "string"}});
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn description() -> Value {
        describe(&crate::routes::table())
    }

    /// Every operation, with its path and method.
    fn operations(api: &Value) -> Vec<(String, String, Value)> {
        let mut operations = Vec::new();
        for (path, item) in api["paths"].as_object().unwrap() {
            let others = item[OTHER_METHODS].as_object().into_iter().flatten();
            let known = item.as_object().unwrap().iter().filter(|(method, _)| *method != OTHER_METHODS);
            for (method, operation) in known.chain(others) {
                operations.push((path.clone(), method.to_uppercase(), operation.clone()));
            }
        }
        operations
    }

    #[test]
    fn every_error_code_is_named_by_some_response_of_its_status() {
        let api = description();
        let mut described = BTreeSet::new();
        for (_, _, operation) in operations(&api) {
            for (status, response) in operation["responses"].as_object().unwrap() {
                let text = response["description"].as_str().unwrap();
                let named = ErrorCode::ALL.into_iter().filter(|code| {
                    code.status().to_string() == *status && text.contains(&format!("`{}`", code.as_str()))
                });
                described.extend(named.map(ErrorCode::as_str));
            }
        }
        assert_eq!(described, BTreeSet::from(ErrorCode::ALL.map(ErrorCode::as_str)));
    }

    #[test]
    fn every_error_is_a_problem_and_carries_a_request_id() {
        let api = description();
        for (path, _, operation) in operations(&api) {
            for (status, response) in operation["responses"].as_object().unwrap() {
                assert!(response["headers"]["x-request-id"].is_object(), "{path} {status}");
                let problem = &response["content"]["application/problem+json"]["schema"]["$ref"];
                let is_told_otherwise = ["200", "423"].contains(&status.as_str());
                assert_eq!(problem == "#/components/schemas/Problem", !is_told_otherwise, "{path} {status}");
            }
        }
    }

    /// Returns `value` and everything that is nested in it.
    fn descendants(value: &Value) -> Vec<&Value> {
        let members = value.as_object().into_iter().flat_map(|object| object.values());
        let items = value.as_array().into_iter().flatten();
        members.chain(items).flat_map(descendants).chain([value]).collect()
    }

    #[test]
    fn no_operation_has_two_parameters_with_the_same_name() {
        for (path, _, operation) in operations(&description()) {
            let mut names = BTreeSet::new();
            for parameter in operation["parameters"].as_array().into_iter().flatten() {
                assert!(names.insert(parameter["name"].as_str()), "{path}: {parameter}");
            }
        }
    }

    /// PCRE and Go have no `\u`, Ruby rejects `\x80` and above, and Go has no lookaround.
    #[test]
    fn patterns_use_only_syntax_that_all_regex_dialects_share() {
        let api = description();
        let patterns: Vec<_> = descendants(&api).iter().filter_map(|it| it["pattern"].as_str()).collect();
        assert!(!patterns.is_empty());
        for pattern in patterns {
            assert!(pattern.is_ascii() && !pattern.contains("(?"), "{pattern}");
            // Java matches the whole string, whereas the others search in it.
            assert!(pattern.starts_with('^') && pattern.ends_with('$'), "{pattern}");
            for escape in pattern.split('\\').skip(1) {
                assert!(matches!(escape.as_bytes(), [b'x', b'0'..=b'7', ..]), "{pattern}");
            }
        }
    }

    #[test]
    fn every_integer_fits_the_type_that_generators_choose_for_it() {
        let api = description();
        let is_integer = |schema: &&Value| schema["type"] == "integer" || schema["type"][0] == "integer";
        for schema in descendants(&api).into_iter().filter(is_integer) {
            let choices = schema["enum"].as_array().into_iter().flatten();
            let highest = choices.chain([&schema["maximum"]]).filter_map(Value::as_u64).max();
            let fits = match schema["format"].as_str() {
                Some("int64") => highest.is_none_or(|highest| i64::try_from(highest).is_ok()),
                Some("int32") => highest.is_none_or(|highest| i32::try_from(highest).is_ok()),
                // Without a format that they know, generators use 32 bits.
                _ => highest.is_some_and(|highest| i32::try_from(highest).is_ok()),
            };
            assert!(fits, "{schema}");
        }
    }

    #[test]
    fn every_period_and_minimum_hold_gives_the_values_for_hourly_and_daily_jobs() {
        let api = description();
        for name in ["period_ms", "min_hold_ms"] {
            let fields: Vec<_> = descendants(&api).iter().filter_map(|it| it.get(name)).collect();
            assert!(!fields.is_empty());
            for field in fields {
                let text = field["description"].as_str().unwrap();
                assert!(text.contains("3240000") && text.contains("77760000"), "{name}: {text}");
            }
        }
    }

    #[test]
    fn every_schema_reference_resolves() {
        let text = description().to_string();
        let api = description();
        for target in text.split("\"#/components/schemas/").skip(1) {
            let name = target.split('"').next().unwrap();
            assert!(api["components"]["schemas"][name].is_object(), "{name}");
        }
    }
}
