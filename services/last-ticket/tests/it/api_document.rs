//! The front door's OpenAPI document: its examples work, and it matches the upstream services' documents.

use reqwest::{Method, RequestBuilder};
use serde_json::Value;
use service_kit::Secret;

use crate::support::AllInOne;
use crate::support::client::{ApiClient, send_retrying};

const TOKEN: &str = "what-the-presenter-knows";
const LINK_CODE: &str = "what-the-link-ends-with";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_example_works_when_sent_in_document_order() {
    let shop = AllInOne::with(|config| {
        config.presenter.presenter_token = Secret::new(TOKEN);
        config.link_code = Secret::new(LINK_CODE);
    })
    .await;
    let testkit::Reply { body: document, text, .. } = shop.api.get("/openapi.json").await.is(200);
    assert_eq!(document["servers"][0]["url"], shop.api.shop.base());
    let operations = operations(&document);
    let place = |path| text.find(&format!(r#""{path}":{{"#)).unwrap();
    assert!(operations.is_sorted_by_key(|(path, ..)| place(path)), "Postman follows the order of the text");
    assert_eq!((operations[0].0, operations[3].0), ("/v1/events", "/v1/purchases"));
    let mut newest_id = String::new();
    for (path, method, operation) in operations {
        // Retry a 503, which an election can cause, for example.
        let request = example(&shop.api, path, method, operation, &newest_id);
        let reply = testkit::send_with_retries(request, |reply, _| reply.status == 503).await;
        let is_described = operation["responses"].get(reply.status.to_string()).is_some();
        assert!(reply.status < 300, "{method} {path}: {reply:?}");
        assert!(is_described, "{method} {path}: {reply:?}");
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
    let shop = AllInOne::with(|config| {
        config.presenter.presenter_token = Secret::new(TOKEN);
        config.public_url = Some("https://talk.example".to_owned());
    })
    .await;
    let mut document = shop.api.get("/openapi.json").await.is(200).body;
    assert_eq!(document["servers"][0]["url"], "https://talk.example");
    let purchase = &mut document["paths"]["/v1/purchases"]["post"];
    purchase.as_object_mut().unwrap().remove("security");
    send_retrying(example(&shop.api, "/v1/purchases", "post", purchase, "")).await.is(201);
    // 200 rather than 409: the example event matches the one that the purchase created.
    send_retrying(example(&shop.api, "/v1/events", "post", &document["paths"]["/v1/events"]["post"], ""))
        .await
        .is(200);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxied_route_documents_all_upstream_parameters_and_statuses() {
    let shop = AllInOne::on_sqlite().await;
    let document = shop.api.get("/openapi.json").await.is(200).body;
    for (tag, service) in [("events", "inventory"), ("purchases", "checkout")] {
        let behind = shop.api.get(&format!("/openapi/{service}.json")).await.is(200).body;
        for (path, method, public) in
            operations(&document).into_iter().filter(|(.., it)| it["tags"][0] == tag)
        {
            let inner = &behind["paths"][path][method];
            for status in inner["responses"].as_object().unwrap().keys() {
                assert!(public["responses"].get(status).is_some(), "{method} {path} lacks {status}");
            }
            for parameter in parameters(inner) {
                let is_same = |it: &Value| it["name"] == parameter["name"] && it["in"] == parameter["in"];
                assert!(parameters(public).any(is_same), "{method} {path} lacks {parameter}");
            }
        }
    }
    shop.stop().await;
}

/// Returns each operation's path, method and definition, in the order that the API page shows them.
fn operations(document: &Value) -> Vec<(&str, &str, &Value)> {
    let mut all = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for method in ["get", "put", "post", "delete"] {
            all.extend(item.get(method).map(|operation| (path.as_str(), method, operation)));
        }
    }
    let tags = document["tags"].as_array().unwrap();
    all.sort_by_key(|(.., operation)| {
        tags.iter().position(|tag| tag["name"] == operation["tags"][0]).unwrap()
    });
    all
}

fn parameters(operation: &Value) -> impl Iterator<Item = &Value> {
    operation["parameters"].as_array().into_iter().flatten()
}

/// Builds the request that Postman sends after importing the document: with every parameter, even optional or
/// empty ones, and with a token only if the operation requires one.
fn example(api: &ApiClient, path: &str, method: &str, operation: &Value, newest_id: &str) -> RequestBuilder {
    let (mut path, mut query, mut headers) = (path.to_owned(), Vec::new(), Vec::new());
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
        request = request.bearer_auth(if security[0].get("link").is_some() { LINK_CODE } else { TOKEN });
    }
    if let Some(body) = operation.get("requestBody") {
        request = request.json(&body["content"]["application/json"]["example"]);
    }
    headers.into_iter().fold(request, |request, (name, value)| request.header(name, value))
}
