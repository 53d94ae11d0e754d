//! The OpenAPI document of the box office: its examples work, and it matches the upstream services'
//! documents.

use kit_text::Secret;
use reqwest::{Method, RequestBuilder};
use serde_json::Value;

use crate::support::AllInOne;
use crate::support::client::{ApiClient, send_retrying};

/// The admin password.
const PRESENTER_TOKEN: &str = "what-the-presenter-knows";
/// The credential for operations with the `link` security scheme.
const LINK_CODE: &str = "what-the-link-ends-with";

/// One method of one path in an OpenAPI document.
struct Operation<'a> {
    path: &'a str,
    method: &'a str,
    definition: &'a Value,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_example_works_when_sent_in_document_order() {
    let shop = AllInOne::with_config(|config| {
        config.presenter.presenter_token = Secret::new(PRESENTER_TOKEN);
        config.link_code = Secret::new(LINK_CODE);
    })
    .await;
    let testkit::Reply { body: document, text, .. } = shop.api.get("/openapi.json").await.is(200);
    assert_eq!(document["servers"][0]["url"], shop.api.shop.base());

    let operations = operations(&document);
    let offset_in_text = |path| text.find(&format!(r#""{path}":{{"#)).unwrap();
    let is_in_text_order = operations.is_sorted_by_key(|operation| offset_in_text(operation.path));
    assert!(is_in_text_order, "Postman follows the order of the text");
    assert_eq!(operations[0].path, "/v1/events");
    assert_eq!(operations[3].path, "/v1/purchases");

    // An example that needs an id gets that of the most recently created resource.
    let mut newest_id = String::new();
    for Operation { path, method, definition } in operations {
        // Retry a 503, which an election can cause, for example.
        let request = example_request(&shop.api, path, method, definition, &newest_id);
        let reply = testkit::send_with_retries(request, |reply, _| reply.status == 503).await;
        let is_documented = definition["responses"].get(reply.status.to_string()).is_some();
        assert!(reply.status < 300, "{method} {path}: {reply:?}");
        assert!(is_documented, "{method} {path}: {reply:?}");

        if let Some(location) = reply.header("location") {
            newest_id = location.rsplit('/').next().unwrap().to_owned();
        }
        if path == "/v1/audit/{event_id}" {
            assert_eq!(reply.body["verdict"], "pass", "{}", reply.body);
        }
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_purchase_example_works_as_a_first_request_without_a_token() {
    let shop = AllInOne::with_config(|config| {
        config.presenter.presenter_token = Secret::new(PRESENTER_TOKEN);
        config.public_url = Some("https://talk.example".to_owned());
    })
    .await;
    let mut document = shop.api.get("/openapi.json").await.is(200).body;
    assert_eq!(document["servers"][0]["url"], "https://talk.example");

    let purchase = &mut document["paths"]["/v1/purchases"]["post"];
    purchase.as_object_mut().unwrap().remove("security");
    send_retrying(example_request(&shop.api, "/v1/purchases", "post", purchase, "")).await.is(201);

    // 200 rather than 409: the example event matches the one that the purchase created.
    let create_event = &document["paths"]["/v1/events"]["post"];
    send_retrying(example_request(&shop.api, "/v1/events", "post", create_event, "")).await.is(200);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxied_route_documents_all_upstream_parameters_and_statuses() {
    let shop = AllInOne::on_sqlite().await;
    let document = shop.api.get("/openapi.json").await.is(200).body;

    for (tag, service) in [("events", "inventory"), ("purchases", "checkout")] {
        let upstream_document = shop.api.get(&format!("/openapi/{service}.json")).await.is(200).body;
        for Operation { path, method, definition: public } in operations(&document) {
            if public["tags"][0] != tag {
                continue;
            }

            let upstream = &upstream_document["paths"][path][method];
            for status in upstream["responses"].as_object().unwrap().keys() {
                assert!(public["responses"].get(status).is_some(), "{method} {path} lacks {status}");
            }
            for parameter in parameters(upstream) {
                let is_same =
                    |other: &Value| other["name"] == parameter["name"] && other["in"] == parameter["in"];
                assert!(parameters(public).any(is_same), "{method} {path} lacks {parameter}");
            }
        }
    }
    shop.stop().await;
}

/// Returns the operations in the order that the API page shows them: by tag, then path, then method.
fn operations(document: &Value) -> Vec<Operation<'_>> {
    let mut operations = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for method in ["get", "put", "post", "delete"] {
            if let Some(definition) = item.get(method) {
                operations.push(Operation { path, method, definition });
            }
        }
    }

    let tags = document["tags"].as_array().unwrap();
    operations.sort_by_key(|operation| {
        tags.iter().position(|tag| tag["name"] == operation.definition["tags"][0]).unwrap()
    });
    operations
}

fn parameters(operation: &Value) -> impl Iterator<Item = &Value> {
    operation["parameters"].as_array().into_iter().flatten()
}

/// Builds the request that Postman sends after importing the document: with every parameter, even optional or
/// empty ones, and with a token only if the operation requires one.
fn example_request(
    api: &ApiClient,
    path: &str,
    method: &str,
    operation: &Value,
    newest_id: &str,
) -> RequestBuilder {
    let mut path = path.to_owned();
    let mut query = Vec::new();
    let mut headers = Vec::new();
    for parameter in parameters(operation) {
        let name = parameter["name"].as_str().unwrap();
        let value = match &parameter["example"] {
            Value::Null => panic!("{path}: {name} needs an example, or Postman invents a value"),
            Value::String(text) if text.starts_with("id-of-your-") => newest_id.to_owned(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        match parameter["in"].as_str().unwrap() {
            "path" => path = path.replace(&format!("{{{name}}}"), &value.replace('/', "%2F")),
            "query" => query.push(format!("{name}={value}")),
            _ => headers.push((name, value)),
        }
    }

    let method: Method = method.to_uppercase().parse().unwrap();
    let mut request = api.request(method, &format!("{path}?{}", query.join("&")));
    if let Some(security) = operation.get("security") {
        request =
            request.bearer_auth(if security[0].get("link").is_some() { LINK_CODE } else { PRESENTER_TOKEN });
    }
    if let Some(body) = operation.get("requestBody") {
        request = request.json(&body["content"]["application/json"]["example"]);
    }
    for (name, value) in headers {
        request = request.header(name, value);
    }
    request
}
