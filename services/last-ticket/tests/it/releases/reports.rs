//! The load test's saved reports can still be rendered, and compared with a new sale.

use super::Release;

#[tokio::test]
async fn a_saved_report_is_rendered_and_serves_as_a_baseline() {
    tokio::join!(
        assert_report_opens(Release("format-15-v0.14.0")),
        assert_report_opens(Release("format-16-v0.15.0")),
        assert_report_opens(Release("format-17-v0.16.0"))
    );
}

async fn assert_report_opens(release: Release) {
    let saved = release.file("report.json.gz");
    let dir = tempfile::tempdir().unwrap();
    let markdown_of = async |flags: &str| {
        let mut loadtest = testkit::command(testkit::binary("loadtest"));
        loadtest.current_dir(&dir).args(["sale", "--report-file", "r.md"]).args(flags.split(' ')).arg(&saved);
        let output = loadtest.output().await.unwrap();
        assert!(output.status.success(), "{output:?}");
        std::fs::read_to_string(dir.path().join("r.md")).unwrap()
    };

    let rendered = markdown_of("--render-report").await;
    assert!(rendered.contains("sold 3 tickets for 3 seats"), "{rendered}");

    let compared = markdown_of("--events 1 --capacity 4 --users 5 --iterations 1 --baseline-file").await;
    assert!(compared.contains("seats 3 → 4"), "{compared}");
}
