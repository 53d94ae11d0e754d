//! The whole shop behind a tunnel, which gives it another host name.

use reqwest::Method;
use serde_json::json;
use testkit::DEADLINE;

use crate::public_port::presenter_routes;
use crate::support::client::{cart, send_retrying};
use crate::support::console::ShopConsole;
use crate::support::{ApiClient, free_ports, program};

const URL: &str = "https://talk.example";

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_a_public_url_guests_can_vote_and_buy_but_not_use_presenter_routes() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let mut command = program::command(dir.path(), &ports);
    let shop =
        ShopConsole::start_quiet(command.args(["--public-url", "https://Talk.example/#opening"])).await;
    assert_eq!(shop.text_after("for phones"), format!("{URL}/buy"));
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
        let guest = |method, path: &str| api.request(method, path).header("host", host).header("origin", URL);
        let answer = json!({ "poll": "p", "phone": "guest", "option": 1 });
        send_retrying(guest(Method::POST, "/v1/poll/answers").json(&answer)).await.is(200);
        let order = cart("guest", "card_ok", &["example-last-ticket"]);
        send_retrying(guest(Method::POST, "/v1/purchases").header("idempotency-key", "k").json(&order))
            .await
            .is(201);
        for (method, path) in presenter_routes() {
            send_retrying(guest(method, &path)).await.problem(401, "unauthorized");
        }
    }
    let wrong = send_retrying(api.request(Method::POST, "/v1/purchases").header("host", "talk.example"))
        .await
        .is(400);
    assert!(wrong.body["example"].as_str().unwrap().contains(URL), "{}", wrong.body);
    let foreign = api.request(Method::POST, "/v1/poll/answers").header("origin", "https://other.example");
    send_retrying(foreign).await.problem(403, "cross-site-request");

    assert_eq!(api.get("/v1/room").await.is(200).body["public_url"], URL);
    let code_for = async |origin: &str| {
        let request = api.request(Method::GET, &format!("/qr.svg?origin={origin}"));
        request.send().await.unwrap().text().await.unwrap()
    };
    assert_eq!(code_for("http://127.0.0.1:8080").await, code_for(URL).await);
    assert_ne!(code_for("https://other.example").await, code_for(URL).await);

    // The presenter's token survives a restart.
    shop.kill().await;
    let _shop = ShopConsole::start_quiet(&mut command).await;
    send_retrying(api.request(Method::GET, "/v1/presenter").bearer_auth(token)).await.is(204);
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_public_url_the_errors_and_warnings_advise_it() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let mut command = program::command(dir.path(), &ports);
    command.args(["--allowed-hosts", "shop.example,*.tunnel.example"]).env("PUBLIC_URL", "");
    let mut shop = ShopConsole::start_quiet(&mut command).await;

    let open = || api.request(Method::GET, "/buy").header("host", "talk.example");
    let problem = send_retrying(open()).await.problem(421, "unknown-host").body;
    let page = open().header("accept", "text/html,*/*").send().await.unwrap().text().await.unwrap();
    assert_eq!(problem["detail"], page);
    assert!(page.contains(&format!("--public-url {URL}")), "{page}");
    assert!(!page.contains("--allowed-hosts"), "{page}");

    send_retrying(api.request(Method::GET, "/healthz").header("host", "abc.tunnel.example")).await.is(200);
    let proxied = api.request(Method::GET, "/v1/presenter").header("x-forwarded-for", "192.0.2.7");
    send_retrying(proxied.header("host", "shop.example")).await.is(204);
    let warnings = shop.read_log_until("a request came through a tunnel").await;
    for words in ["as shop.example can act as its presenter", "as *.tunnel.example can act as its presenter"]
    {
        assert!(warnings.contains(words), "{warnings}");
    }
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
        let run = program::command(dir.path(), &ports).env("PUBLIC_URL", url).kill_on_drop(true).output();
        let run = tokio::time::timeout(DEADLINE, run).await.expect(url).unwrap();
        assert_eq!(run.status.code(), Some(2), "{url}");
        let why = String::from_utf8_lossy(&run.stderr);
        assert!(why.contains("PUBLIC_URL"), "{why}");
        assert!(!why.contains("hunter2"), "{why}");
    }
    assert_eq!(dir.path().read_dir().unwrap().count(), 0);
}
