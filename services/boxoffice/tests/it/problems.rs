//! Tests that `/problems/<slug>` explains every error. A slug is an error's name, such as `sold-out`. The
//! slugs are collected from the source code, so a new error without an explanation fails this test.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use lock_api::Reason;
use ticketing_types::ProblemKind;

use crate::stub::{BoxOffice, config};

#[tokio::test]
async fn every_error_of_the_shop_and_of_the_lock_cluster_is_explained() {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut slugs = BTreeSet::new();
    for folder in ["libs", "services", "lock-cluster/node"] {
        collect_slugs(&workspace.join(folder), &mut slugs);
    }
    // Get the lock cluster's slugs from serde, whose error for an unknown variant lists the valid ones.
    let variants = serde_json::from_value::<Reason>("?".into()).expect_err("no reason").to_string();
    slugs.extend(variants.split('`').filter(|text| is_slug(text)).map(str::to_owned));
    slugs.extend(ProblemKind::ALL.iter().map(|kind| kind.slug().to_owned()));

    // Check the search itself, with one slug for each way to define an error.
    for sample in ["event-exists", "body-too-large", "not-ready", "names-differ"] {
        assert!(slugs.contains(sample), "the search has missed {sample}");
    }

    let office = BoxOffice::start(config()).await;
    let mut missing = Vec::new();
    for slug in slugs {
        let text = office.get(&format!("/problems/{slug}")).await.text().await.expect("text");
        if !text.starts_with(&format!("{slug} (HTTP ")) {
            missing.push(slug);
        }
    }
    assert!(missing.is_empty(), "add {missing:?} to src/domain/problems.md");
    assert_eq!(office.get("/problems/name").await.status(), 404, "the column heading `name` is not a slug");
}

#[tokio::test]
async fn each_kind_has_its_own_slug_and_the_status_that_its_explanation_names() {
    let office = BoxOffice::start(config()).await;
    for &kind in ProblemKind::ALL {
        assert_eq!(ProblemKind::of(&kind.problem()), Some(kind));
        let text = office.get(&format!("/problems/{}", kind.slug())).await.text().await.expect("text");
        assert!(text.contains(&format!("(HTTP {})", kind.status().as_u16())), "{kind:?}: {text}");
    }
}

/// Adds the slugs of the errors that the code in this file or folder creates, outside of tests.
fn collect_slugs(path: &Path, slugs: &mut BTreeSet<String>) {
    if path.is_dir() && !path.ends_with("tests") {
        for entry in fs::read_dir(path).expect("a folder") {
            collect_slugs(&entry.expect("an entry").path(), slugs);
        }
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        collect_slugs_in_source(&fs::read_to_string(path).expect("source code"), slugs);
    }
}

/// Adds each string literal that looks like a slug and is passed to an error's constructor.
fn collect_slugs_in_source(source: &str, slugs: &mut BTreeSet<String>) {
    const MARKERS: [&str; 3] = ["StatusCode::", "busy(", "Rejection::new("];

    // Without whitespace, the search does not depend on line breaks.
    let code: String = source.split_whitespace().collect();
    let before_tests = code.split("modtests{").next().unwrap_or_default();
    let pieces: Vec<_> = before_tests.split('"').collect();

    for (preceding_code, literal) in pieces.iter().zip(&pieces[1..]) {
        // Turns `StatusCode::NOT_FOUND,` into `StatusCode::`.
        let without_status = preceding_code.trim_end_matches(|c| matches!(c, 'A'..='Z' | '_' | ','));
        let follows_marker = MARKERS.iter().any(|marker| without_status.ends_with(marker));
        if follows_marker && is_slug(literal) {
            slugs.insert((*literal).to_owned());
        }
    }
}

fn is_slug(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'-'))
}
