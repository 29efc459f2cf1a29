//! The OpenAPI 3.1 document, made of the endpoints. Pure.

mod unions;

use std::collections::BTreeMap;

use axum::http::Method;
use bko_api::{Content, Endpoint, Need, Problem, Route};
use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use crate::credential::SESSION_COOKIE;

const JSON: &str = "application/json";
const BYTES: &str = "application/octet-stream";

/// The answers that are no success: status, name, and when.
const ERRORS: [(u16, &str, &str); 11] = [
    (400, "Invalid", "The request cannot be read, or a value is invalid."),
    (401, "Unauthenticated", "The request has no valid token or session."),
    (
        403,
        "Forbidden",
        "The caller does not have the required role, or a change with a cookie comes from another origin.",
    ),
    (404, "NotFound", "The resource does not exist, or its family is not installed."),
    (408, "Timeout", "The body did not arrive in time."),
    (409, "Refused", "The current state does not allow the request."),
    (412, "Outdated", "The write is based on an old version."),
    (413, "TooLarge", "The request body is too large."),
    (429, "TooMany", "There are too many streams, uploads, changes or wrong credentials."),
    (500, "Failed", "An internal error occurred in the console."),
    (503, "Unavailable", "The control-plane database or the cluster is unavailable."),
];

/// Each endpoint comes with its tag.
pub(crate) fn document<'a>(endpoints: impl IntoIterator<Item = (&'a str, &'a Endpoint)>) -> Value {
    let settings = SchemaSettings::draft2020_12().with(|it| it.definitions_path = "/components/schemas".into());
    let mut schemas = settings.into_generator();
    let mut paths = BTreeMap::<&str, Map<String, Value>>::new();
    for (tag, endpoint) in endpoints {
        let Route { path, method, .. } = &endpoint.route;
        paths.entry(*path).or_default().insert(method.as_str().to_lowercase(), operation(tag, endpoint, &mut schemas));
    }
    let problem = schemas.subschema_for::<Problem>().to_value();
    let responses = Map::from_iter(ERRORS.map(|(status, name, when)| (name.into(), error(status, when, &problem))));
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "The console's API",
            "version": "1",
            "description": "`x-need` says what the caller of an operation must be: `nothing`, `sign-in`, \
                `project:RIGHT` in the path's project, or `platform:RIGHT`.",
        },
        "security": [{"bearer": []}, {"token": []}, {"session": []}],
        "paths": paths,
        "components": {
            "securitySchemes": {
                "bearer": {"type": "http", "scheme": "bearer"},
                "token": {"type": "apiKey", "in": "header", "name": "X-Shpyrd-Token"},
                "session": {"type": "apiKey", "in": "cookie", "name": SESSION_COOKIE},
            },
            "responses": responses,
            "schemas": unions::for_generators(schemas.take_definitions(true)),
        },
    })
}

fn error(status: u16, when: &str, problem: &Value) -> Value {
    let mut answer = json!({"description": when, "content": {JSON: {"schema": problem}}});
    match status {
        401 => answer["headers"] = json!({"WWW-Authenticate": {"schema": {"type": "string"}}}),
        429 | 503 => answer["headers"] = json!({"Retry-After": {"schema": {"type": "integer"}}}),
        _ => {}
    }
    answer
}

fn operation(tag: &str, endpoint: &Endpoint, schemas: &mut SchemaGenerator) -> Value {
    let Endpoint { route, request, response, .. } = endpoint;
    let mut operation =
        json!({"operationId": route.id, "summary": route.summary, "tags": [tag], "x-need": need(route.need)});
    if route.need == Need::Nothing {
        operation["security"] = json!([]);
    }
    let parameters = parameters(endpoint, schemas);
    if !parameters.is_empty() {
        operation["parameters"] = parameters.into();
    }
    if let Some(content) = content(*request, schemas) {
        operation["requestBody"] = json!({"required": !may_be_empty(&content, schemas), "content": content});
    }
    operation["responses"] = json!({"200": {"description": "The request succeeded."}});
    if let Some(content) = content(*response, schemas) {
        operation["responses"]["200"]["content"] = content;
    }
    if let (Content::Socket(start), Content::Socket(end)) = (request, response) {
        operation["responses"] = json!({"101": {"description": "The connection is a WebSocket from here on."}});
        operation["x-socket"] = json!({"start": start(schemas), "end": end(schemas)});
    }
    for (status, name, _) in ERRORS {
        let is_possible = match status {
            401 | 403 => route.need != Need::Nothing,
            408 | 413 => !matches!(request, Content::Nothing | Content::Socket(_)),
            412 => route.method != Method::GET,
            _ => true,
        };
        if is_possible {
            operation["responses"][status.to_string()] = json!({"$ref": format!("#/components/responses/{name}")});
        }
    }
    operation
}

fn need(need: Need) -> String {
    let (scope, right) = match need {
        Need::Nothing => return "nothing".into(),
        Need::SignIn => return "sign-in".into(),
        Need::Project(right) => ("project", json!(right)),
        Need::Platform(right) => ("platform", json!(right)),
    };
    format!("{scope}:{}", right.as_str().unwrap_or_default())
}

fn content(content: Content, schemas: &mut SchemaGenerator) -> Option<Value> {
    match content {
        Content::Nothing | Content::Socket(_) => None,
        Content::Json(schema) => Some(json!({JSON: {"schema": schema(schemas)}})),
        // OpenAPI 3.1 has no word for the schema of one line. And generators drop an answer of a media type that they
        // do not know, so it is also described as the bytes that it is.
        Content::Lines(line) => Some(json!({
            "application/x-ndjson": {"x-itemSchema": line(schemas)},
            BYTES: {"schema": {
                "type": "string",
                "format": "binary",
                "description": "The same lines, unparsed. The answer's Content-Type is always application/x-ndjson.",
            }},
        })),
        Content::File(media) => Some(json!({media: {"schema": {"type": "string"}}})),
        Content::Bytes => Some(json!({BYTES: {"schema": {"type": "string", "format": "binary"}}})),
    }
}

/// An empty body is read as `{}`.
fn may_be_empty(content: &Value, schemas: &SchemaGenerator) -> bool {
    let schema = &content[JSON]["schema"];
    let named = schema["$ref"].as_str().and_then(|path| schemas.definitions().get(path.rsplit('/').next()?));
    let schema = named.unwrap_or(schema);
    schema["type"] == "object" && schema["required"].is_null()
}

fn parameters(Endpoint { route, query, .. }: &Endpoint, schemas: &mut SchemaGenerator) -> Vec<Value> {
    let names = route.path.split('/').filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'));
    let mut parameters = Vec::from_iter(names.map(|name| {
        let schema = match name {
            "project" => json!({"type": "string", "maxLength": 63, "pattern": "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$"}),
            _ => json!({"type": "string", "minLength": 1}),
        };
        json!({"name": name, "in": "path", "required": true, "schema": schema})
    }));
    let query = query(schemas).to_value();
    for (name, schema) in query["properties"].as_object().into_iter().flatten() {
        let is_required = query["required"].as_array().is_some_and(|names| names.contains(&json!(name)));
        parameters.push(json!({"name": name, "in": "query", "required": is_required, "schema": never_null(schema)}));
    }
    if route.is_versioned {
        let description = "The version that the write is based on. If there is a newer one, the answer is 412.";
        let schema = json!({"type": "string"});
        parameters.push(json!({"name": "If-Match", "in": "header", "description": description, "schema": schema}));
    }
    parameters
}

/// A query has no way to say `null`: such a parameter is left out.
fn never_null(schema: &Value) -> Value {
    let mut fields = schema.as_object().cloned().unwrap_or_default();
    fields.retain(|_, value| !value.is_null());
    for (keyword, null) in [("type", json!("null")), ("enum", Value::Null), ("anyOf", json!({"type": "null"}))] {
        if let Some(Value::Array(choices)) = fields.get_mut(keyword) {
            choices.retain(|choice| *choice != null);
        }
    }
    if let Some([kind]) = fields.get("type").and_then(Value::as_array).cloned().as_deref() {
        fields.insert("type".into(), kind.clone());
    }
    fields.into()
}

#[cfg(test)]
mod tests {
    use bko_api::need::DEVELOPER;
    use bko_api::{Call, Operation, Outcome};
    use schemars::JsonSchema;
    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Deserialize, Serialize, JsonSchema)]
    struct Page {
        after: Option<String>,
    }

    #[test]
    fn an_operation_states_its_need_its_parameters_and_its_errors() {
        let operation = Operation::<Page, Page, Page>::put("/api/{project}/{part}", "put", DEVELOPER).versioned();
        let endpoint = operation.serve(|_: Call, _: Page, page: Page| async { Outcome::Ok(page) });
        let document = document([("test", &endpoint)]);
        let put = &document["paths"]["/api/{project}/{part}"]["put"];
        let names = put["parameters"].as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap());
        assert_eq!(Vec::from_iter(names), ["project", "part", "after", "If-Match"]);
        assert_eq!(put["parameters"][2]["schema"], json!({"type": "string"}));
        assert_eq!((&put["x-need"], &put["requestBody"]["required"]), (&json!("project:change"), &json!(false)));
        for reference in [&put["responses"]["412"], &put["responses"]["200"]["content"][JSON]["schema"]] {
            assert!(document.pointer(&reference["$ref"].as_str().unwrap()[1..]).is_some(), "{reference}");
        }
    }
}
