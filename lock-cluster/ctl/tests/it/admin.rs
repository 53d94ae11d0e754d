//! Administrative commands: backup, restore and membership changes.

use lock_node::Member;
use testkit::{DEADLINE, eventually};

use crate::{Shell, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_is_written_whole_and_restored_and_a_damaged_one_is_refused() {
    let shell = Shell::start().await;
    assert!(shell.run(&["lock", "gate", "--", "true"]).await.status.success());
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("locks.backup").display().to_string();
    let written = shell.json(&["backup", &file]).await;
    let bytes = std::fs::read(&file).expect("it was written");
    assert_eq!(written["last_token"], 1);
    assert_eq!(dir.path().read_dir().expect("a directory").count(), 1, "and nothing beside it");
    let nowhere = shell.run(&["backup", "/nowhere/locks.backup"]).await;
    assert_eq!(nowhere.status.code(), Some(1), "{nowhere:?}");

    let damaged = dir.path().join("damaged").display().to_string();
    std::fs::write(&damaged, &bytes[..bytes.len() - 1]).expect("it can be written");
    let refused = shell.run(&["restore", &damaged]).await;
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(text(&refused.stderr).contains("is not a backup"), "{refused:?}");

    let told = text(&shell.run(&["restore", &file, "--token-floor", "5000"]).await.stdout);
    assert!(told.starts_with("restored backup: fencing tokens continue above 5000"), "{told}");
    let output = shell.run(&["lock", "gate", "--", "sh", "-c", "echo $LOCK_FENCING_TOKEN"]).await;
    assert_eq!(text(&output.stdout), "5001\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_added_promoted_and_removed() {
    let mut shell = Shell::start().await;
    // `lockctl` knows only the first node, so the second one must not take over.
    shell.cluster.make_steady();
    shell.cluster.launch(1).await;
    let Member { peer_addr, client_addr, .. } = shell.cluster.member(1).clone();
    let add = ["members", "add", "2", "--peer-addr", &peer_addr, "--client-addr", &client_addr];
    let members = shell.json(&[add.as_slice(), &["--learner"]].concat()).await;
    assert_eq!(members[1]["voter"], false);
    assert_eq!(shell.json(&["members", "promote", "2"]).await[1]["voter"], true);
    let advice = "without --bootstrap, or with all members in --member";
    assert!(text(&shell.run(&add).await.stderr).contains(advice));
    let both = eventually(DEADLINE, "a list from the leader", async || {
        let output = shell.run(&["members"]).await;
        (!text(&output.stderr).contains("may be outdated")).then(|| text(&output.stdout))
    })
    .await;
    assert!(both.contains("voter"), "{both}");
    assert!(both.contains("leader"), "{both}");
    assert_eq!(shell.json(&["members", "remove", "2"]).await.as_array().map(Vec::len), Some(1));
    let again = shell.run(&["members", "remove", "2"]).await;
    assert!(again.status.success(), "{again:?}");
    assert!(text(&again.stderr).contains("2 is not a member"), "{again:?}");
    assert!(text(&again.stderr).contains(advice), "{again:?}");
    assert_eq!(shell.run(&["members", "promote", "2"]).await.status.code(), Some(1));
    assert_eq!(shell.run(&["members", "remove", "1"]).await.status.code(), Some(1));
    shell.cluster.stop(1).await;
}
