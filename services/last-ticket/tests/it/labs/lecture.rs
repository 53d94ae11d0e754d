//! Runs the lecture's commands as the teacher's guide gives them, in both languages.
//!
//! `page/tests/lecture.test.mjs` checks the schedule's links to slides.

use std::fs;
use std::path::Path;
use std::process::Command;

use last_ticket::ShopConfig;
use service_kit::args::defaults;
use tempfile::TempDir;

use super::learner::{Learner, STANDARD_SIZE, learner_folder};
use super::workshop::workshop_file;
use super::{EXIT_COULD_NOT_RUN, PRESENTER_TOKEN, lab_command, run_retrying, shop_with_tokens, widen_race};
use crate::support::{ApiClient, free_ports, program};

const GUIDES: [&str; 2] = ["teacher/en.md", "teacher/es.md"];
const TOKEN_FILE: &str = ".last-ticket/presenter-token";

/// Returns the arguments of each `cargo run -- …` in a guide that begins with `first`.
fn commands(guide: &str, first: &str) -> Vec<Vec<String>> {
    let text = workshop_file(guide);
    let arguments = text.split(['`', '\n']).filter_map(|code| code.strip_prefix("cargo run -- "));
    let chosen = arguments.filter(|arguments| arguments.starts_with(first));
    chosen.map(|arguments| arguments.split(' ').map(Into::into).collect()).collect()
}

/// Builds the command `last-ticket lab ARGS` for a terminal in `folder` that has no token in its environment.
fn lab_in(folder: &Path, args: &[&str]) -> Command {
    let mut command = lab_command(args);
    command.current_dir(folder).env_remove("PRESENTER_TOKEN").env_remove("LOCK_CLIENT_TOKEN");
    command
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_labs_of_the_guide_run_in_its_shop_and_show_the_phones_the_right_answer() {
    let [start, spanish_start] = GUIDES.map(|guide| commands(guide, "--phones").concat());
    assert_eq!(start, spanish_start);
    let folder = TempDir::new().unwrap();
    let ports = free_ports();
    let mut command = program::command(&defaults::<ShopConfig>().data_dir, &ports);
    command.args(start).current_dir(folder.path());
    let _shop = program::spawn(command, &ports).await;
    let api = ApiClient::at(&ports);
    widen_race(&api, fs::read_to_string(folder.path().join(TOKEN_FILE)).unwrap().trim()).await;

    for guide in GUIDES {
        let labs = commands(guide, "lab ");
        assert_eq!(labs.len(), 2, "{labs:?}");
        for words in labs {
            let args = words[1..].join(" ").replace(":8080", &format!(":{}", ports.box_office));
            let mut lab = lab_in(folder.path(), &args.split(' ').collect::<Vec<_>>());
            let output = tokio::task::spawn_blocking(move || run_retrying(&mut lab)).await.unwrap();
            assert!(output.status.success(), "{words:?}: {output:?}");
            let poll = api.get("/v1/audience").await.body["poll"].take();
            assert!(poll["right"].is_u64(), "{words:?}: {poll}");
        }
    }
}

#[tokio::test]
async fn the_preparation_writes_the_file_that_the_schedule_tests() {
    for guide in GUIDES {
        let Some(folder) = learner_folder() else { return };
        // With other files in the folder, as in a clone, the workshop uses `my-workshop`.
        fs::write(folder.path().join("README.md"), "").unwrap();
        let args = commands(guide, "workshop").concat();
        let args: Vec<_> = args.iter().map(String::as_str).collect();
        let by_cargo = [("CARGO_PKG_NAME", "last-ticket")];
        let mut teacher = Learner::spawn(&args, STANDARD_SIZE, folder.path(), &by_cargo);

        teacher.wait_for("Python").await;
        teacher.enter("a", "").await;
        let screen = teacher.enter_for_code("8", "sql-shop.py").await;
        teacher.enter_for_code("!", "rowcount").await;
        teacher.send_keys("q\n").await;
        teacher.wait_for_exit(0).await;

        assert!(folder.path().join("my-workshop/sql-shop.py").exists());
        let test = screen.lines().map(str::trim).find(|line| line.starts_with("python3 ")).unwrap();
        let test = test.replace(&service_kit::profile::cargo("run"), "cargo run");
        assert!(workshop_file(guide).contains(&format!("`{test}`")), "{test}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_right_token_a_lab_fails_before_its_question_and_names_the_stored_one() {
    let (shop, url) = shop_with_tokens().await;

    // Columns: the token in the folder, the token that the user passes, the problem, and whether the message
    // names the file. In the second case, the lab would succeed if it sent the stored token.
    let cases = [
        (None, "", "requires the presenter's token", false),
        (Some(PRESENTER_TOKEN), "", "requires the presenter's token", true),
        (Some(PRESENTER_TOKEN), "an-old-token", "has rejected your presenter's token", true),
        (Some("of-another-shop"), "of-another-shop", "has rejected your presenter's token", false),
    ];
    for (stored, passed, problem, names_file) in cases {
        let folder = TempDir::new().unwrap();
        if let Some(token) = stored {
            fs::create_dir(folder.path().join(".last-ticket")).unwrap();
            fs::write(folder.path().join(TOKEN_FILE), token).unwrap();
        }
        let mut lab = lab_in(folder.path(), &["1", "--target", &url]);
        lab.env("PRESENTER_TOKEN", passed);
        let output = tokio::task::spawn_blocking(move || lab.output().unwrap()).await.unwrap();

        assert_eq!(output.status.code(), Some(EXIT_COULD_NOT_RUN), "{output:?}");
        assert!(output.stdout.is_empty(), "{output:?}");
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(message.contains(problem), "{message}");
        assert_eq!(
            message.contains(&format!("--presenter-token-file {TOKEN_FILE}")),
            names_file,
            "{message}"
        );
        assert!(stored.is_none_or(|token| !message.contains(token)), "{message}");
    }
    shop.stop().await;
}
