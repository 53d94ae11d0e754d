//! `/problems/<name>` explains every error. The names come from the source code, so a new error fails this
//! test.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use lock_api::Reason;
use ticketing_types::ProblemKind;

use crate::stub::{FrontDoor, config};

#[tokio::test]
async fn every_error_of_the_shop_and_of_the_lock_cluster_is_explained() {
    let mut names = BTreeSet::new();
    for folder in ["libs", "services", "lock-cluster/node"] {
        add_names_in(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(folder), &mut names);
    }
    // The error for an unknown variant lists all variants.
    let variants = serde_json::from_value::<Reason>("?".into()).expect_err("no reason").to_string();
    names.extend(variants.split('`').filter(|text| is_name(text)).map(str::to_owned));
    names.extend(ProblemKind::ALL.iter().map(|kind| kind.slug().to_owned()));
    for one_of_each_form in ["event-exists", "body-too-large", "not-ready", "names-differ"] {
        assert!(names.contains(one_of_each_form), "the search has missed {one_of_each_form}");
    }

    let door = FrontDoor::open(config()).await;
    let mut missing = Vec::new();
    for name in names {
        let text = door.get(&format!("/problems/{name}")).await.text().await.expect("text");
        if !text.starts_with(&format!("{name} (HTTP ")) {
            missing.push(name);
        }
    }
    assert!(missing.is_empty(), "add {missing:?} to src/domain/problems.md");
    assert_eq!(door.get("/problems/name").await.status(), 404, "the head of a table is no error");
}

#[tokio::test]
async fn each_kind_has_its_own_slug_and_the_status_that_its_explanation_names() {
    let door = FrontDoor::open(config()).await;
    for &kind in ProblemKind::ALL {
        assert_eq!(ProblemKind::of(&kind.problem()), Some(kind));
        let text = door.get(&format!("/problems/{}", kind.slug())).await.text().await.expect("text");
        assert!(text.contains(&format!("(HTTP {})", kind.status().as_u16())), "{kind:?}: {text}");
    }
}

/// Adds the names of the errors that the code in this file or folder creates, outside of tests.
fn add_names_in(path: &Path, names: &mut BTreeSet<String>) {
    if path.is_dir() && !path.ends_with("tests") {
        for entry in fs::read_dir(path).expect("a folder") {
            add_names_in(&entry.expect("an entry").path(), names);
        }
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        let code: String = fs::read_to_string(path).expect("source code").split_whitespace().collect();
        let pieces: Vec<_> = code.split("modtests{").next().unwrap_or_default().split('"').collect();
        for (before, text) in pieces.iter().zip(&pieces[1..]).filter(|(_, text)| is_name(text)) {
            let without_status = before.trim_end_matches(|c| matches!(c, 'A'..='Z' | '_' | ','));
            if ["StatusCode::", "busy(", "Rejection::new("].iter().any(|call| without_status.ends_with(call))
            {
                names.insert((*text).to_owned());
            }
        }
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'-'))
}
