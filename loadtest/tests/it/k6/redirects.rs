//! Tests what a redirect does with a request's credentials.

use std::path::Path;

use super::differential::run_loadtest;
use super::parity::assert_same;
use super::{echo_server, write_script};
use crate::exit;

#[tokio::test]
async fn the_login_of_a_url_follows_the_same_redirects_as_in_k6() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/k6/scripts/logins.js");
    let flags = format!("-e BASE_URL={} -e OTHER_URL={}", echo_server().await, echo_server().await);
    assert_same(&file, &flags, exit::OK, |_| true).await;
}

#[tokio::test]
async fn no_log_or_output_shows_the_login_after_a_redirect() {
    let url = echo_server().await.replace("//", "//ana:hunter2@");
    let folder = write_script(&format!(
        "export default () => {{
           console.log(http.redirectsOf(http.get('{url}/?status=303&location=/new')));
           http.get('{url}/?status=303&location=/slow%3Fms%3D60000', {{ timeout: '1s' }});
         }};"
    ));
    let line = "s.js --out json=out.json --report-file report.json";
    let (status, output) = run_loadtest(folder.path(), line).await;

    assert_eq!(status, Some(exit::OK));
    assert!(output.contains("/new") && output.contains("Request Failed"), "{output}");
    let read = |name| std::fs::read_to_string(folder.path().join(name)).unwrap();
    for text in [output, read("out.json"), read("report.json")] {
        assert!(!text.contains("hunter2"), "{text}");
    }
}

/// k6 differs in both: it drops the whole header, and sends `cookies` to any host.
#[tokio::test]
async fn explicit_cookies_follow_a_redirect_to_the_same_host_unless_it_replaces_them() {
    let server = echo_server().await;
    let other_host = server.replace("127.0.0.1", "localhost");
    let folder = write_script(&format!(
        "const params = {{ headers: {{ Cookie: 'cart=old; login=1; flash=1' }}, cookies: {{ own: '1' }} }};
         const url = '{server}/?status=303&set-cookie=cart=new&set-cookie=flash=;Max-Age=0&location=';
         const sent = (location) => http.get(url + location, params).json('headers.cookie');
         export default () => console.log([sent('/'), sent('{other_host}')]);"
    ));
    let (_, output) = run_loadtest(folder.path(), "s.js").await;
    assert!(output.contains(r#"["login=1; own=1; cart=new",null]"#), "{output}");
}
