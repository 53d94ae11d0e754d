//! The commands for our shop send the user of another one to `loadtest race`.

use crate::{exit, loadtest, spawn_server};

#[tokio::test]
#[ignore = "slow"]
async fn a_command_for_our_shop_points_to_the_manual_if_the_server_is_another_one() {
    let not_found = spawn_server(axum::Router::new()).await;
    let folder = super::write_script("");
    for server in [not_found, super::echo_server().await] {
        for args in ["compare", "compare --script s.js", "sale", "throughput"] {
            let (status, output) = loadtest(&format!("{args} --target {server}"), folder.path()).await;
            assert_eq!(status, Some(exit::ERROR), "{args}");
            assert!(output.contains("docs/your-service.md"), "{args}");
            assert!(!output.contains("creating an event"), "{args}");
        }
    }
}
