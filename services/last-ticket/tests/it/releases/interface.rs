//! The last release's routes, fields, flags and environment variables still exist, unless the changelog has
//! the upgrade step.

use std::collections::BTreeSet;
use std::fs;

use reqwest::Method;
use serde_json::Value;

use super::Release;
use crate::support::SharedShop;
use crate::support::client::send_retrying;

const INTERFACE: Release = Release("interface");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_route_or_field_is_gone_without_an_upgrade_step() {
    let documents = INTERFACE.unpack("openapi");
    let shop = SharedShop::join().await;
    let ports = shop.api.ports();

    let mut missing = Vec::new();
    for (part, port) in [
        ("boxoffice", ports.box_office),
        ("checkout", ports.checkout[0]),
        ("inventory", ports.inventory[0]),
        ("billing", ports.billing[0]),
        ("gateway", ports.gateway),
        ("lock-node", ports.lock_clients[0]),
    ] {
        let released = fs::read_to_string(documents.path().join(format!("{part}.json"))).unwrap();
        let released = api_surface(&released.parse().unwrap());
        assert!(released.iter().any(|item| item.contains(" response.")), "no field of {part} was found");

        let current = send_retrying(shop.api.request_on(port, Method::GET, "/openapi.json")).await.is(200);
        let current = api_surface(&current.body);
        missing.extend(released.difference(&current).map(|item| format!("{part} {item}")));
    }
    assert_eq!(unannounced(&missing, &current_changes()), [""; 0]);
}

/// `flags.txt` has one line per command, with its flags and variables.
#[test]
fn no_flag_or_variable_is_gone_without_an_upgrade_step() {
    let mut missing = Vec::new();
    for line in fs::read_to_string(INTERFACE.file("flags.txt")).unwrap().lines() {
        let (command, names) = line.split_once(": ").unwrap();
        let mut words = command.split(' ');
        let mut program = testkit::blocking_command(testkit::binary(words.next().unwrap()));
        let output = program.args(words).arg("--help").output().unwrap();
        if !output.status.success() {
            missing.push(command.to_owned());
        }

        let help = String::from_utf8(output.stdout).unwrap();
        let defined = defined_names(&help);
        let names = names.split(' ').map(|name| name.trim_end_matches('='));
        missing.extend(names.filter(|name| !defined.contains(name)).map(|name| format!("{command} {name}")));
    }
    assert_eq!(unannounced(&missing, &current_changes()), [""; 0]);
}

#[test]
fn an_upgrade_step_covers_only_what_it_names_and_its_parts() {
    let missing = [
        "lockctl watch",
        "lockctl watch --json",
        "lockctl list --json",
        "lockctl list --prefix",
        "checkout get /v1/purchases/{}",
        "checkout get /v1/purchases/{} response.id",
        "checkout get /v1/purchases/{}/tickets",
        "checkout get /v1/purchases response.price",
        "checkout get /v1/purchases response.price.currency",
        "checkout get /v1/purchases response.price_minor",
    ];
    let changes =
        "Replace `lockctl watch`, `--prefix`, `GET /v1/purchases/{id}` and `price`, but not --json.";
    assert_eq!(unannounced(&missing.map(str::to_owned), changes), [missing[2], missing[6], missing[9]]);
}

/// Returns the changelog's section for the current version.
fn current_changes() -> String {
    let changelog = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../CHANGELOG.md")).unwrap();
    let heading = concat!(env!("CARGO_PKG_VERSION"), "\n");
    changelog.split("\n## ").find(|section| section.starts_with(heading)).unwrap_or_default().to_owned()
}

/// Returns the missing items whose last name is not in backticks in `changes`. The parts of a missing item,
/// such as a route's fields, need no step of their own.
fn unannounced<'a>(missing: &'a [String], changes: &str) -> Vec<&'a str> {
    let code_spans = changes.split('`').skip(1).step_by(2);
    let named: BTreeSet<_> =
        code_spans.flat_map(|span| span.split(' ')).map(without_parameter_names).collect();
    let is_part = |item: &str| {
        let mut rests = missing.iter().filter_map(|whole| item.strip_prefix(whole.as_str()));
        rests.any(|rest| rest.starts_with([' ', '.', '=']))
    };
    let is_named = |item: &str| item.rsplit([' ', '.', '=']).next().is_some_and(|name| named.contains(name));
    missing.iter().map(String::as_str).filter(|item| !is_part(item) && !is_named(item)).collect()
}

/// Returns the flags and variables that a `--help` defines, and not those that its texts only mention.
fn defined_names(help: &str) -> BTreeSet<&str> {
    let definitions = help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --"));
    let flags = definitions.filter_map(|line| line.split_whitespace().find(|word| word.starts_with("--")));
    let flags = flags.filter_map(|flag| flag.split(['[', '=', '.']).next());
    let variables = help.split([' ', '\n']).filter_map(|word| Some(word.split_once('=')?.0));
    flags.chain(variables).collect()
}

/// Path parameter names never go over the wire, so renaming one is compatible.
fn without_parameter_names(path: &str) -> String {
    let segments: Vec<_> =
        path.split('/').map(|part| if part.starts_with('{') { "{}" } else { part }).collect();
    segments.join("/")
}

/// Lists what an OpenAPI document offers, for example `get /v1/events/{} response.price.currency`.
fn api_surface(document: &Value) -> BTreeSet<String> {
    let mut surface = BTreeSet::new();
    for (path, methods) in entries(&document["paths"]) {
        for (method, operation) in entries(methods) {
            let route = format!("{method} {}", without_parameter_names(path));
            let names = elements(&operation["parameters"]).filter_map(|parameter| parameter["name"].as_str());
            let wire_names = names.filter(|name| !path.contains(&format!("{name}}}")));
            surface.extend(wire_names.map(|name| format!("{route} parameter.{}", name.to_lowercase())));

            let responses = entries(&operation["responses"]).map(|(_, response)| ("response", response));
            for (kind, body) in responses.chain([("request", &operation["requestBody"])]) {
                for (_, content) in entries(&body["content"]) {
                    add_fields(document, &content["schema"], &format!("{route} {kind}"), &mut surface);
                }
            }
            surface.insert(route);
        }
    }
    surface
}

/// Adds the fields of a schema, and the values of its enumerations.
fn add_fields(document: &Value, schema: &Value, prefix: &str, surface: &mut BTreeSet<String>) {
    surface
        .extend(elements(&schema["enum"]).filter_map(Value::as_str).map(|value| format!("{prefix}={value}")));
    for (name, field) in entries(&schema["properties"]) {
        surface.insert(format!("{prefix}.{name}"));
        add_fields(document, field, &format!("{prefix}.{name}"), surface);
    }

    // Nested schemas contribute their fields under the same prefix.
    let referenced = schema["$ref"].as_str().and_then(|link| document.pointer(link.strip_prefix('#')?));
    let contained = ["items", "additionalProperties"].into_iter().filter_map(|key| schema.get(key));
    let combined = ["allOf", "oneOf", "anyOf"].into_iter().flat_map(|key| elements(&schema[key]));
    for part in contained.chain(combined).chain(referenced) {
        add_fields(document, part, prefix, surface);
    }
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}
