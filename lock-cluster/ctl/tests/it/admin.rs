//! Administrative commands: backup, restore and membership changes.

use lock_node::Member;
use testkit::{DEADLINE, eventually};

use crate::{EXIT_FAILURE, Shell, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_is_written_whole_and_restored_and_a_damaged_one_is_refused() {
    let shell = Shell::start().await;
    assert!(shell.run(&["lock", "gate", "--", "true"]).await.status.success());
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("locks.backup").display().to_string();

    // The backup has the token of the only grant so far.
    let backup = shell.json(&["backup", &file]).await;
    let bytes = std::fs::read(&file).expect("the backup file exists");
    assert_eq!(backup["last_token"], 1);
    assert_eq!(dir.path().read_dir().expect("a directory").count(), 1, "no temporary file is left");

    let output = shell.run(&["backup", "/nowhere/locks.backup"]).await;
    assert_eq!(output.status.code(), Some(EXIT_FAILURE), "{output:?}");

    // A truncated backup is rejected.
    let truncated_file = dir.path().join("damaged").display().to_string();
    std::fs::write(&truncated_file, &bytes[..bytes.len() - 1]).expect("the truncated backup is written");
    let output = shell.run(&["restore", &truncated_file]).await;
    assert_eq!(output.status.code(), Some(EXIT_FAILURE), "{output:?}");
    assert!(text(&output.stderr).contains("is not a backup"), "{output:?}");

    // After a restore, the next token is above the floor.
    let stdout = text(&shell.run(&["restore", &file, "--token-floor", "5000"]).await.stdout);
    assert!(stdout.starts_with("restored backup: fencing tokens continue above 5000"), "{stdout}");
    let output = shell.run(&["lock", "gate", "--", "sh", "-c", "echo $LOCK_FENCING_TOKEN"]).await;
    assert_eq!(text(&output.stdout), "5001\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_added_promoted_and_removed() {
    let mut shell = Shell::start().await;
    // `lockctl` knows only the first node, so the second one must not take over.
    shell.cluster.make_steady();
    shell.cluster.allow_growth().await;
    shell.cluster.launch(1).await;
    let Member { peer_addr, client_addr, .. } = shell.cluster.member(1).clone();

    // Add the node at index 1, whose id is 2, as a learner. Then promote it.
    let add_args = ["members", "add", "2", "--peer-addr", &peer_addr, "--client-addr", &client_addr];
    let members = shell.json(&[add_args.as_slice(), &["--learner"]].concat()).await;
    assert_eq!(members[1]["voter"], false);
    let members = shell.json(&["members", "promote", "2"]).await;
    assert_eq!(members[1]["voter"], true);

    assert!(shell.run(&add_args).await.status.success(), "adding is idempotent");

    let table = eventually(DEADLINE, "a list from the leader", async || {
        let output = shell.run(&["members"]).await;
        let is_from_leader = !text(&output.stderr).contains("may be outdated");
        is_from_leader.then(|| text(&output.stdout))
    })
    .await;
    assert!(table.contains("voter"), "{table}");
    assert!(table.contains("leader"), "{table}");

    // Removal is idempotent.
    let members = shell.json(&["members", "remove", "2"]).await;
    assert_eq!(members.as_array().map(Vec::len), Some(1));
    let output = shell.run(&["members", "remove", "2"]).await;
    assert!(output.status.success(), "{output:?}");
    assert!(text(&output.stderr).contains("2 is not a member"), "{output:?}");
    let advice = "without --bootstrap, or with all members in --member";
    assert!(text(&output.stderr).contains(advice), "{output:?}");

    // A removed member cannot be promoted, and the last voter cannot be removed.
    assert_eq!(shell.run(&["members", "promote", "2"]).await.status.code(), Some(EXIT_FAILURE));
    assert_eq!(shell.run(&["members", "remove", "1"]).await.status.code(), Some(EXIT_FAILURE));
    shell.cluster.stop(1).await;
}
