//! Runs the manual's examples of charges and carts, each against a shop with the fault that it describes.

use super::cart_shop::{Money, RIGHT, Shop, Spec, Stock};
use crate::{exit, for_each_concurrent, has_phrase, run};

const PAGE: &str = include_str!("../../../../docs/your-service.md");

#[thorough::only]
#[tokio::test]
async fn the_examples_of_charges_and_carts_print_what_the_manual_shows() {
    let examples: Vec<_> = PAGE.split("```sh by=loadtest/tests/it/race/manual.rs\n").skip(1).collect();
    let faults =
        [Spec { money: Money::ChargesRepeats, ..RIGHT }, Spec { stock: Stock::WrongRepair, ..RIGHT }];
    assert_eq!(examples.len(), faults.len());

    for_each_concurrent(examples.into_iter().zip(faults), async |(example, spec)| {
        let (block, rest) = example.split_once("```\n\n```text\n").unwrap();
        let shop = Shop::start(spec).await;
        // This turns off the mock's barrier, which expects other flags.
        shop.records.lock().unwrap().rounds.push(Vec::new());
        let script = block
            .replace("loadtest", r#""$0""#)
            .replace("http://127.0.0.1:3000", "SHOP")
            .replace("http://127.0.0.1:4000", "SHOP")
            .replace("SHOP", &shop.origin);

        let mut shell = testkit::command("sh");
        let (status, output) = run(shell.args(["-c", &script, env!("CARGO_BIN_EXE_loadtest")])).await;

        assert_eq!(status, Some(exit::VIOLATION), "{output}");
        assert!(has_phrase(&output, rest.lines().next().unwrap()), "{output}");
    })
    .await;
}
