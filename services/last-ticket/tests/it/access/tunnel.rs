//! The whole shop behind a tunnel, which gives it another host name.

use reqwest::Method;
use serde_json::json;
use testkit::DEADLINE;

use crate::access::public_port::presenter_routes;
use crate::support::client::{cart, send_retrying};
use crate::support::console::ShopConsole;
use crate::support::{ApiClient, free_ports, program};

const PUBLIC_URL: &str = "https://talk.example";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn with_a_public_url_guests_can_vote_and_buy_but_not_use_presenter_routes() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let mut command = program::command(dir.path(), &ports);
    let shop =
        ShopConsole::start_quiet(command.args(["--public-url", "https://Talk.example/#opening"])).await;
    assert_eq!(shop.text_after("for phones"), format!("{PUBLIC_URL}/buy"));

    // The presenter signs in with the printed one-time code, and opens a poll.
    let code = shop.text_after("#code=").split(' ').next().unwrap();
    let signed_in =
        send_retrying(api.request(Method::POST, "/v1/sign-in").bearer_auth(code)).await.is(200).body;
    let token = signed_in["token"].as_str().unwrap();
    assert!(!shop.message.contains(token));
    assert_eq!(std::fs::read_to_string(shop.text_after("in the file")).unwrap(), token);
    let poll = json!({ "id": "p", "question": "?", "options": ["a", "b"] });
    send_retrying(api.request(Method::PUT, "/v1/poll").bearer_auth(token).json(&poll)).await.is(200);

    // Some tunnels preserve the `Host` header, and others rewrite it. An old phone sends `Origin`, but no
    // `Sec-Fetch-Site`.
    for host in ["talk.example", "localhost"] {
        let guest_request =
            |method, path: &str| api.request(method, path).header("host", host).header("origin", PUBLIC_URL);
        let answer = json!({ "poll": "p", "phone": "guest", "option": 1 });
        send_retrying(guest_request(Method::POST, "/v1/poll/answers").json(&answer)).await.is(200);
        let order = cart("guest", "card_ok", &["example-last-ticket"]);
        let purchase = guest_request(Method::POST, "/v1/purchases").header("idempotency-key", "k");
        send_retrying(purchase.json(&order)).await.is(201);
        for (method, path) in presenter_routes() {
            send_retrying(guest_request(method, &path)).await.problem(401, "unauthorized");
        }
    }

    // The example in an error uses the public URL, and other origins are rejected.
    let without_body = api.request(Method::POST, "/v1/purchases").header("host", "talk.example");
    let error = send_retrying(without_body).await.is(400);
    assert!(error.body["example"].as_str().unwrap().contains(PUBLIC_URL), "{}", error.body);
    let cross_site = api.request(Method::POST, "/v1/poll/answers").header("origin", "https://other.example");
    send_retrying(cross_site).await.problem(403, "cross-site-request");

    // The QR code replaces a loopback origin with the public URL.
    assert_eq!(api.get("/v1/room").await.is(200).body["public_url"], PUBLIC_URL);
    let qr_code_for = async |origin: &str| {
        let request = api.request(Method::GET, &format!("/qr.svg?origin={origin}"));
        request.send().await.unwrap().text().await.unwrap()
    };
    assert_eq!(qr_code_for("http://127.0.0.1:8080").await, qr_code_for(PUBLIC_URL).await);
    assert_ne!(qr_code_for("https://other.example").await, qr_code_for(PUBLIC_URL).await);

    // The presenter's token survives a restart.
    shop.kill().await;
    let _shop = ShopConsole::start_quiet(&mut command).await;
    send_retrying(api.request(Method::GET, "/v1/presenter").bearer_auth(token)).await.is(204);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn without_a_public_url_the_errors_advise_it() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let mut command = program::command(dir.path(), &ports);
    command.args(["--allowed-hosts", "shop.example,*.tunnel.example"]).env("PUBLIC_URL", "");
    let _shop = ShopConsole::start_quiet(&mut command).await;

    // An unknown host gets the same advice as JSON and in a browser.
    let open_page = || api.request(Method::GET, "/buy").header("host", "talk.example");
    let problem = send_retrying(open_page()).await.problem(421, "unknown-host").body;
    let page = open_page().header("accept", "text/html,*/*").send().await.unwrap().text().await.unwrap();
    assert_eq!(problem["detail"], page);
    assert!(page.contains(&format!("--public-url {PUBLIC_URL}")), "{page}");
    assert!(!page.contains("--allowed-hosts"), "{page}");

    // A tunnel preserves an allowed host name, or rewrites it and adds a header. Both bring only guests.
    for (name, value) in
        [("host", "shop.example"), ("host", "abc.tunnel.example"), ("x-forwarded-for", "192.0.2.7")]
    {
        let guest_request = |method, path: &str| api.request(method, path).header(name, value);
        send_retrying(guest_request(Method::GET, "/v1/events")).await.is(200);
        for (method, path) in presenter_routes() {
            send_retrying(guest_request(method, &path)).await.problem(401, "unauthorized");
        }
    }
    api.get("/v1/presenter").await.is(204);
}

#[tokio::test]
async fn a_public_url_that_cannot_work_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    for url in [
        "https://talk.example/proxy/8080",
        "talk.example",
        "https://*.example",
        "https://me:hunter2@talk.example",
    ] {
        let child = program::command(dir.path(), &ports).env("PUBLIC_URL", url).kill_on_drop(true).output();
        let output = tokio::time::timeout(DEADLINE, child).await.expect(url).unwrap();
        assert_eq!(output.status.code(), Some(2), "{url}");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains("PUBLIC_URL"), "{stderr}");
        assert!(!stderr.contains("hunter2"), "{stderr}");
    }

    assert_eq!(dir.path().read_dir().unwrap().count(), 0);
}
