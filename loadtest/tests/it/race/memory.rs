//! With a script, each buyer of the final burst needs a JavaScript engine, so `loadtest race` starts few.

use std::fs;

use super::cart_shop::{RIGHT, Shop, Spec};
use crate::{exit, loadtest};

#[tokio::test]
async fn a_large_hall_needs_few_engines() {
    let (shop, folder) = (Shop::start(Spec { seats: 100, ..RIGHT }).await, tempfile::tempdir().unwrap());
    let script = "import { race } from './race/run.js'; console.log('a VU'); race({});";
    fs::write(folder.path().join("own-shop.js"), script).unwrap();

    let args = format!("race {} --script own-shop.js", shop.flags("1"));
    let (status, output) = loadtest(&args, folder.path()).await;

    assert_eq!(status, Some(exit::OK), "{output}");
    assert!((2..30).contains(&output.matches("a VU").count()), "{output}");
    // The mock's barrier waits for all buyers that the first burst has left.
    assert!(output.contains("Final burst: 8 buyers"), "{output}");
}
