//! The files in `docs/openapi` are the documents that the services serve, so a diff shows each change of the
//! interface.

use std::fs;
use std::path::Path;

use reqwest::Method;
use serde_json::Value;

use crate::support::SharedShop;
use crate::support::client::send_retrying;

/// The command that rewrites the files.
const UPDATE: &str = "UPDATE_OPENAPI=1 cargo test --workspace --test it openapi_files::";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_service_serves_the_document_in_its_file() {
    let shop = SharedShop::join().await;
    let ports = shop.api.ports();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/openapi");

    for (service, port) in [
        ("boxoffice", ports.box_office),
        ("checkout", ports.checkout[0]),
        ("inventory", ports.inventory[0]),
        ("billing", ports.billing[0]),
        ("gateway", ports.gateway),
        ("lock-node", ports.lock_clients[0]),
    ] {
        let request = shop.api.request_on(port, Method::GET, "/openapi.json");
        let mut served = send_retrying(request).await.is(200).body;
        // `servers` holds the shop's address, which differs between runs.
        served.as_object_mut().unwrap().remove("servers");
        served.sort_all_objects();

        let file = folder.join(format!("{service}.json"));
        if std::env::var_os("UPDATE_OPENAPI").is_some() {
            fs::write(&file, format!("{served:#}\n")).unwrap();
        }
        let recorded: Value = fs::read_to_string(file).unwrap().parse().unwrap();
        assert!(
            served == recorded,
            "the interface of {service} has changed; run `{UPDATE}`, and read the diff"
        );
    }
}
