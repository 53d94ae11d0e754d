//! Runs the manual's examples, each against a shop with the fault that it describes.

use std::path::Path;

use super::cart_shop::{self, Money, RIGHT, Spec, Stock};
use super::order_shop::{self, Fault};
use super::payment_shop::{self, Handling};
use crate::{exit, for_each_concurrent, has_phrase, run};

const PAGE: &str = include_str!("../../../../docs/your-service.md");

/// Returns the commands of a section, and the output that it shows.
fn example(heading: &str) -> (&'static str, &'static str) {
    let section = PAGE.split_once(&format!("\n## {heading}\n")).unwrap().1;
    let rest = section.split_once("```sh by=loadtest/tests/it/race/manual.rs\n").unwrap().1;
    let (commands, rest) = rest.split_once("```\n\n```text\n").unwrap();
    (commands, rest.split_once("\n```").unwrap().0)
}

/// Runs commands as CI does. `ports` replace those of the shop, the stub and the proxy.
async fn run_script(commands: &str, ports: [&str; 3], folder: &Path) -> (Option<i32>, String) {
    let mut script = commands.replace("loadtest", r#""$0""#);
    for (index, documented) in ["3000", "4000", "4001"].into_iter().enumerate() {
        script = script.replace(documented, &format!("${}", index + 1));
    }
    // The ports are positional parameters, which single quotes would hide.
    let script =
        script.replace("'http", "\"http").replace("#kept'", "#kept\"").replace("#tickets'", "#tickets\"");
    let mut shell = testkit::command("sh");
    shell.args(["-ec", &script, env!("CARGO_BIN_EXE_loadtest")]).args(ports).current_dir(folder);
    run(&mut shell).await
}

fn port_of(origin: &str) -> &str {
    origin.rsplit(':').next().unwrap()
}

#[tokio::test]
#[ignore = "slow"]
async fn the_examples_of_charges_and_carts_print_what_the_manual_shows() {
    let cases = [
        ("Count the charges", Spec { money: Money::ChargesRepeats, ..RIGHT }),
        ("Buy several seats", Spec { stock: Stock::WrongRepair, ..RIGHT }),
    ];
    // The other two are the next tests'.
    assert_eq!(PAGE.matches("by=loadtest/tests/it/race/manual.rs").count(), cases.len() + 2);

    for_each_concurrent(cases, async |(heading, spec)| {
        let (commands, expected) = example(heading);
        let shop = cart_shop::Shop::start(spec).await;
        // This turns off the mock's barrier, which expects other flags.
        shop.records.lock().unwrap().rounds.push(Vec::new());

        let (status, output) = run_script(commands, [port_of(&shop.origin); 3], "/".as_ref()).await;

        assert_eq!(status, Some(exit::VIOLATION), "{output}");
        assert!(has_phrase(&output, expected), "{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_example_with_the_proxy_finds_a_fresh_key_and_the_ci_job_passes_a_correct_shop() {
    let folder = tempfile::tempdir().unwrap();
    let run_against = async |handling, commands| {
        let spec = payment_shop::Spec { seats: 20, handling, ..payment_shop::RIGHT };
        let shop = payment_shop::Shop::start(spec).await;
        let ports = [port_of(&shop.origin), port_of(&shop.stub_origin), &shop.proxy_port.to_string()];
        run_script(commands, ports, folder.path()).await
    };

    let (commands, expected) = example("Lose a payment reply");
    let (status, output) = run_against(Handling::FreshKey, commands).await;
    assert_eq!(status, Some(exit::VIOLATION), "{output}");
    assert!(output.contains(expected), "{output}");

    // The job's multi-line steps. The test has started the shop, so `npm` does nothing.
    let steps = PAGE.split("        run: |\n").skip(1).map(|step| step.split_once("      - ").unwrap().0);
    let job = format!("npm() {{ :; }}\n{}", steps.collect::<String>());
    let (status, output) = run_against(Handling::Resumes, &job).await;
    assert_eq!(status, Some(exit::OK), "{output}");
    assert!(folder.path().join("race.xml").exists() && folder.path().join("race.json").exists());
}

#[tokio::test]
#[ignore = "slow"]
async fn the_example_with_a_webhook_finds_a_race_between_cancellations() {
    let spec = order_shop::Spec { seats: 30, fault: Some(Fault::CancellationRace), ..order_shop::RIGHT };
    let shop = order_shop::Shop::start(spec).await;
    let (commands, expected) = example("Confirm, cancel and expire");
    let (status, output) = run_script(commands, [port_of(&shop.origin); 3], "/".as_ref()).await;
    assert_eq!(status, Some(exit::VIOLATION), "{output}");
    assert!(output.contains(expected), "{output}");
}
