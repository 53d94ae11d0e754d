//! Every example in `docs/openapi` matches its schema and its response's status.
//!
//! `openapi_files.rs` checks that the services serve these files.

use std::fs;
use std::path::Path;

use regex::Regex;
use serde_json::{Value, json};

use crate::support::SharedShop;
use crate::support::client::{cart, send_retrying};

#[test]
fn every_example_matches_its_schema() {
    for service in ["boxoffice", "checkout", "inventory", "billing", "gateway", "lock-node"] {
        let document = read_document(service);
        let example_count = check_examples(&document, &document, service);
        assert!(example_count > 0 || service == "lock-node", "no example was found in {service}");
    }
}

#[test]
fn every_error_has_examples_of_its_own_status_and_types() {
    let document = read_document("boxoffice");
    for (path, item) in entries(&document["paths"]) {
        let responses = entries(item).flat_map(|(_, operation)| entries(&operation["responses"]));
        for (status, response) in responses.filter(|(status, _)| status.starts_with(['4', '5'])) {
            let description = response["description"].as_str().unwrap();
            let examples = examples(&response["content"]["application/problem+json"]);
            assert!(!examples.is_empty(), "the {status} of {path} names no error type");
            for example in examples {
                assert_eq!(&example["status"].to_string(), status, "{path}: {example}");
                let slug = example["type"].as_str().unwrap().trim_start_matches("/problems/");
                assert!(description.contains(&format!("`{slug}`")), "{path}: {example}");
            }
        }
    }
}

#[test]
fn each_example_purchase_has_the_status_that_its_response_implies() {
    for document in [read_document("boxoffice"), read_document("checkout")] {
        for (path, code, status) in [
            ("/v1/purchases", "201", "completed"),
            ("/v1/purchases", "202", "pending"),
            ("/v1/purchases/{id}/cancel", "200", "cancelled"),
            ("/v1/purchases/{id}/cancel", "202", "pending"),
        ] {
            let body = &document["paths"][path]["post"]["responses"][code]["content"]["application/json"];
            assert_eq!(body["example"]["status"], status, "the {code} of {path}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_example_audit_is_that_of_a_real_sale() {
    let shop = SharedShop::join().await;
    let event = shop.api.event("as-documented", 100).await;
    send_retrying(shop.api.purchase("k", &cart("documented", "card_ok", &["as-documented"]))).await.is(201);
    let mut actual = json!(shop.api.settled_audit(&event).await);

    let example = &read_document("boxoffice")["components"]["schemas"]["AuditReport"]["example"];
    // The fencing tokens depend on the other tests, and on stalls.
    for pointer in ["/event_id", "/invariants/I8/detail", "/stale_tokens_rejected"] {
        *actual.pointer_mut(pointer).unwrap() = example.pointer(pointer).expect("an example").clone();
    }
    assert_eq!(&actual, example);
}

#[test]
fn the_schema_check_rejects_wrong_examples() {
    let document = read_document("boxoffice");
    for (name, invalid_example) in [
        ("Money", json!({"amount_minor": 1})),
        ("Money", json!({"amount_minor": "1", "currency": "EUR"})),
        ("Money", json!({"amount_minor": -1, "currency": "EUR"})),
        ("Money", json!({"amount_minor": 1, "currency": "euros"})),
        ("Money", json!({"amount_minor": 1, "currency": "EUR", "undocumented": 1})),
        ("PurchaseStatus", json!("bought")),
        ("Cart", json!([{"event_id": "gala", "quantity": 11}])),
    ] {
        assert!(
            !is_valid(&document, &document["components"]["schemas"][name], &invalid_example),
            "{invalid_example}"
        );
    }
}

fn read_document(service: &str) -> Value {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../docs/openapi/{service}.json"));
    fs::read_to_string(file).unwrap().parse().unwrap()
}

/// Checks the examples in this part of a document, and returns their number.
fn check_examples(document: &Value, node: &Value, location: &str) -> usize {
    // Under `properties`, the key `example` is a field name (`Problem` has one), not an example.
    let examples = if location.ends_with(" properties") { Vec::new() } else { examples(node) };
    let schema = node.get("schema").unwrap_or(node);
    for example in &examples {
        assert!(is_valid(document, schema, example), "{location}: {example} does not match its schema");
    }

    let mut count = examples.len();
    for (key, child) in entries(node) {
        count += check_examples(document, child, &format!("{location} {key}"));
    }
    for child in items(node) {
        count += check_examples(document, child, location);
    }
    count
}

/// Returns the examples of a schema, a parameter or a body.
fn examples(node: &Value) -> Vec<&Value> {
    let named = entries(&node["examples"]).map(|(_, example)| &example["value"]);
    named.chain(items(&node["examples"])).chain(node.get("example")).collect()
}

/// Validates the JSON Schema keywords that our examples need, and also rejects undocumented fields.
fn is_valid(document: &Value, schema: &Value, value: &Value) -> bool {
    // What the minimum and maximum keywords limit: a length, or the number itself.
    let size = match value {
        Value::String(text) => Some(text.chars().count() as f64),
        Value::Array(items) => Some(items.len() as f64),
        other => other.as_f64(),
    };

    entries(schema).all(|(keyword, rule)| match keyword.as_str() {
        "$ref" => {
            let pointer = rule.as_str().unwrap().strip_prefix('#').unwrap();
            is_valid(document, document.pointer(pointer).unwrap(), value)
        }
        "oneOf" => items(rule).filter(|schema| is_valid(document, schema, value)).count() == 1,
        "type" => items(rule).chain([rule]).any(|name| has_type(value, name)),
        "enum" => items(rule).any(|allowed| allowed == value),
        "minimum" | "minLength" | "minItems" => size.is_none() || size >= rule.as_f64(),
        "maximum" | "maxLength" | "maxItems" => size.is_none() || size <= rule.as_f64(),
        "pattern" => {
            value.as_str().is_none_or(|text| Regex::new(rule.as_str().unwrap()).unwrap().is_match(text))
        }
        "required" => items(rule).all(|name| value.get(name.as_str().unwrap()).is_some()),
        "items" => items(value).all(|item| is_valid(document, rule, item)),
        "properties" => entries(value)
            .all(|(name, field)| rule.get(name).is_some_and(|schema| is_valid(document, schema, field))),
        "additionalProperties" => entries(value).all(|(_, field)| is_valid(document, rule, field)),
        "propertyNames" => entries(value).all(|(name, _)| is_valid(document, rule, &json!(name))),
        "description" | "example" | "examples" | "default" | "format" => true,
        other => panic!("add the keyword {other} to this check"),
    })
}

fn has_type(value: &Value, name: &Value) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(number) => name == "number" || (name == "integer" && !number.is_f64()),
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
    }
}

/// Iterates over an object. Yields nothing for any other value.
fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Iterates over an array. Yields nothing for any other value.
fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
