//! The routes, fields, flags and environment variables of a release still exist.
//!
//! The exceptions were removed on purpose after the first release. Such a flag must still name its
//! replacement, and such a route or field must be listed in the release's `removed.txt`.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::process::CommandExt as _;

use reqwest::Method;
use serde_json::Value;

use super::Release;
use crate::support::SharedShop;
use crate::support::client::send_retrying;

/// Compares the release's OpenAPI documents with those that the services serve now.
pub(super) async fn no_route_or_field_is_gone(release: Release) {
    let documents = release.unpack("openapi");
    let shop = SharedShop::join().await;
    let ports = shop.api.ports();

    let mut missing = Vec::new();
    for (part, port) in [
        ("boxoffice", ports.front_door),
        ("checkout", ports.checkout[0]),
        ("inventory", ports.inventory[0]),
        ("billing", ports.billing[0]),
        ("gateway", ports.gateway),
        ("lock-node", ports.lock_clients[0]),
    ] {
        let released = fs::read_to_string(documents.path().join(format!("{part}.json"))).unwrap();
        let released = api_surface(&released.parse().unwrap());
        assert!(released.iter().any(|item| item.contains(" answer.")), "no field of {part} was found");

        let current = send_retrying(shop.api.request_on(port, Method::GET, "/openapi.json")).await.is(200);
        let current = api_surface(&current.body);
        missing.extend(released.difference(&current).map(|item| format!("{part} {item}")));
    }

    // Discount what was removed on purpose. Each such line must match something.
    let removed = fs::read_to_string(release.file("removed.txt")).unwrap_or_default();
    for line in removed.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let match_count = missing.extract_if(.., |item| item.starts_with(line)).count();
        assert!(match_count > 0, "listed in removed.txt, but not removed: {line}");
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

/// Compares the release's `flags.txt`, which has one line per command, with the current `--help`.
pub(super) fn no_flag_or_variable_is_gone(release: Release) {
    let mut missing = Vec::new();
    for line in fs::read_to_string(release.file("flags.txt")).unwrap().lines() {
        let (command, flags) = line.split_once(": ").unwrap();
        let help = output_of(&format!("{command} --help"));
        let words: BTreeSet<_> = help.split([' ', '\n', '[', ']', '=', '.', ',']).collect();

        // In `flags.txt`, each variable follows its flag, and counts as replaced if that flag is.
        let mut is_replaced = false;
        for name in flags.split(' ') {
            let exists = words.contains(name.trim_end_matches('='));
            if name.starts_with("--") {
                is_replaced = !exists
                    && (help.contains("was removed: ")
                        || output_of(&format!("{command} {name}=x")).contains("replaced by"));
            }
            if !exists && !is_replaced {
                missing.push(format!("{command} {name}"));
            }
        }
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

/// Runs a command line, and returns all that it prints.
fn output_of(line: &str) -> String {
    let (program, args) = line.split_once(' ').unwrap();
    // The Docker image provides these names as links to `last-ticket`.
    let is_link = ["inventory", "billing", "checkout", "card-gateway", "boxoffice"].contains(&program);
    let file = testkit::binary(if is_link { "last-ticket" } else { program });
    let output = testkit::blocking_command(file).arg0(program).args(args.split(' ')).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Lists what an OpenAPI document offers, for example `get /v1/events/{} answer.price.currency`.
fn api_surface(document: &Value) -> BTreeSet<String> {
    let mut surface = BTreeSet::new();
    for (path, methods) in entries(&document["paths"]) {
        // Path parameter names never go over the wire, so renaming one is compatible.
        let segments: Vec<_> =
            path.split('/').map(|part| if part.starts_with('{') { "{}" } else { part }).collect();
        for (method, operation) in entries(methods) {
            let route = format!("{method} {}", segments.join("/"));
            let names = elements(&operation["parameters"]).filter_map(|parameter| parameter["name"].as_str());
            let wire_names = names.filter(|name| !path.contains(&format!("{name}}}")));
            surface.extend(wire_names.map(|name| format!("{route} parameter.{}", name.to_lowercase())));

            let responses = entries(&operation["responses"]).map(|(_, response)| ("answer", response));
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
