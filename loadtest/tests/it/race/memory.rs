//! Each virtual user (VU) needs memory, so `loadtest race` starts few and gives them little.

use std::fs;

use super::cart_shop::{RIGHT, Shop, Spec};
use crate::{exit, loadtest};

#[tokio::test]
async fn a_large_hall_needs_few_vus_and_none_reads_the_earlier_responses() {
    let (shop, folder) = (Shop::start(Spec { seats: 100, ..RIGHT }).await, tempfile::tempdir().unwrap());
    assert_eq!(loadtest("race --init", folder.path()).await.0, Some(exit::OK));
    let script = "import { race } from './race/run.js';
        const steps = race({});
        export const { options, setup, teardown, handleSummary } = steps;
        export function rush(start) {
          console.log('a VU');
          steps.rush({ ...start, get responses() { throw new Error('a VU has read the responses'); } });
        }";
    fs::write(folder.path().join("own-shop.js"), script).unwrap();

    let args = format!("race {} --script own-shop.js", shop.flags("1"));
    let (status, output) = loadtest(&args, folder.path()).await;

    assert_eq!(status, Some(exit::OK), "{output}");
    assert!((2..30).contains(&output.matches("a VU").count()), "{output}");
    // The mock's barrier waits for all buyers that the first burst has left.
    assert!(output.contains("Final burst: 8 buyers"), "{output}");
}
