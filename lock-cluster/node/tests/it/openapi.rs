//! The error examples in `/openapi.json`.

use serde_json::Value;

use crate::cluster::Cluster;

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().expect("an object").iter()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_error_example_matches_its_status_slug_and_schema() {
    let cluster = Cluster::start(1).await;
    let document = cluster.api.get("/openapi.json").await.expect(200);
    let fields = &document["components"]["schemas"]["ProblemDetails"]["properties"];
    let operations = entries(&document["paths"]).flat_map(|(_, path)| entries(path));
    let responses = operations.flat_map(|(_, operation)| entries(&operation["responses"]));
    for (status, response) in responses.filter(|(status, _)| status.starts_with(['4', '5'])) {
        for slug in response["description"].as_str().expect("the slugs").split(", ") {
            let example = &response["content"]["application/problem+json"]["examples"][slug]["value"];
            assert_eq!(example["type"], format!("/problems/{slug}"));
            assert_eq!(&example["status"].to_string(), status, "{slug}");
            assert_ne!(example["detail"], "", "{slug}");
            for (field, _) in entries(example) {
                assert!(fields[field].is_object(), "{slug}: the schema lacks {field}");
            }
        }
    }
}
