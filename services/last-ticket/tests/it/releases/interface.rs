//! The routes, fields, flags and environment variables of a release still exist.
//!
//! Format 2 removed some of format 1. Those flags name their replacement, and `removed.txt` lists those
//! routes and fields.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::process::CommandExt as _;

use reqwest::Method;
use serde_json::Value;

use super::Release;
use crate::support::SharedShop;
use crate::support::client::send_retrying;

pub(super) async fn no_route_or_field_is_gone(release: Release) {
    let (documents, shop) = (release.unpack("openapi"), SharedShop::join().await);
    let ports = shop.api.ports();
    let mut gone = Vec::new();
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
        gone.extend(released.difference(&api_surface(&current.body)).map(|item| format!("{part} {item}")));
    }
    let removed = fs::read_to_string(release.file("removed.txt")).unwrap_or_default();
    for line in removed.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        assert!(gone.extract_if(.., |item| item.starts_with(line)).count() > 0, "it is not removed: {line}");
    }
    assert!(gone.is_empty(), "{gone:#?}");
}

pub(super) fn no_flag_or_variable_is_gone(release: Release) {
    let mut gone = Vec::new();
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
                gone.push(format!("{command} {name}"));
            }
        }
    }
    assert!(gone.is_empty(), "{gone:#?}");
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
    for (path, methods) in members(&document["paths"]) {
        // Path parameter names never go over the wire, so renaming one is compatible.
        let unnamed: Vec<_> =
            path.split('/').map(|part| if part.starts_with('{') { "{}" } else { part }).collect();
        for (method, operation) in members(methods) {
            let route = format!("{method} {}", unnamed.join("/"));
            let names = elements(&operation["parameters"]).filter_map(|parameter| parameter["name"].as_str());
            let sent = names.filter(|name| !path.contains(&format!("{name}}}")));
            surface.extend(sent.map(|name| format!("{route} parameter.{}", name.to_lowercase())));
            let answers = members(&operation["responses"]).map(|(_, answer)| ("answer", answer));
            for (kind, body) in answers.chain([("request", &operation["requestBody"])]) {
                for (_, content) in members(&body["content"]) {
                    add_fields(document, &content["schema"], &format!("{route} {kind}"), &mut surface);
                }
            }
            surface.insert(route);
        }
    }
    surface
}

/// Adds the fields of a schema, and the values of its enumerations.
fn add_fields(document: &Value, schema: &Value, at: &str, surface: &mut BTreeSet<String>) {
    surface.extend(elements(&schema["enum"]).filter_map(Value::as_str).map(|value| format!("{at}={value}")));
    for (name, field) in members(&schema["properties"]) {
        surface.insert(format!("{at}.{name}"));
        add_fields(document, field, &format!("{at}.{name}"), surface);
    }
    let referenced = schema["$ref"].as_str().and_then(|link| document.pointer(link.strip_prefix('#')?));
    let contained = ["items", "additionalProperties"].into_iter().filter_map(|key| schema.get(key));
    let combined = ["allOf", "oneOf", "anyOf"].into_iter().flat_map(|key| elements(&schema[key]));
    for part in contained.chain(combined).chain(referenced) {
        add_fields(document, part, at, surface);
    }
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}
