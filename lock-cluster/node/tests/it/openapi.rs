//! Checks the error examples in the OpenAPI document that a node serves.
//!
//! An error response lists its *slugs*, such as `lock-held`, in its description, and has one example for
//! each.

use serde_json::Value;

use crate::cluster::Cluster;

/// Iterates over the keys and values of a JSON object.
fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().expect("an object").iter()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_error_example_matches_its_status_slug_and_schema() {
    let cluster = Cluster::start(1).await;
    let document = cluster.api.get("/openapi.json").await.expect(200);
    let schema_fields = &document["components"]["schemas"]["ProblemDetails"]["properties"];
    let operations = entries(&document["paths"]).flat_map(|(_, path)| entries(path));
    let responses = operations.flat_map(|(_, operation)| entries(&operation["responses"]));
    let error_responses = responses.filter(|(status, _)| status.starts_with(['4', '5']));

    for (status, response) in error_responses {
        for slug in response["description"].as_str().expect("the slugs").split(", ") {
            let example = &response["content"]["application/problem+json"]["examples"][slug]["value"];
            assert_eq!(example["type"], format!("/problems/{slug}"));
            assert_eq!(&example["status"].to_string(), status, "{slug}");
            assert_ne!(example["detail"], "", "{slug}");
            for (field, _) in entries(example) {
                assert!(schema_fields[field].is_object(), "{slug}: the schema lacks {field}");
            }
        }
    }
}
