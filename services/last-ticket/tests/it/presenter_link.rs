//! The link that a front door prints for its presenter, as under Docker Compose.

use std::process::Stdio;

use futures::future::join_all;
use testkit::{DEADLINE, http_client};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::time::timeout;

use crate::support::AllInOne;
use crate::support::client::send_retrying;

const TOKEN: &str = "the-lasting-token";

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_printed_link_can_be_exchanged_for_the_token_only_once() {
    let shop = AllInOne::on_sqlite().await;
    let (ports, listen) = (shop.api.ports(), format!("127.0.0.1:{}", testkit::free_ports(1)[0]));
    let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
    command.args(["boxoffice", "--listen", &listen, "--public-url", "shop.example/explore#log"]);
    for (flag, ports) in [
        ("--checkout-urls", &ports.checkout[..]),
        ("--inventory-urls", &ports.inventory),
        ("--billing-urls", &ports.billing),
        ("--gateway-url", &[ports.gateway]),
        ("--lock-urls", &ports.lock_clients),
    ] {
        let urls: Vec<_> = ports.iter().map(|port| format!("http://127.0.0.1:{port}")).collect();
        command.args([flag, &urls.join(",")]);
    }
    command.env("PRESENTER_TOKEN", TOKEN).env("RUST_LOG", "error");
    let mut front_door = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(front_door.stdout.take().unwrap()).lines();
    let code = loop {
        let line = timeout(DEADLINE, lines.next_line()).await.unwrap().unwrap().expect("a link");
        assert!(!line.contains(TOKEN), "{line}");
        if let Some((_, rest)) = line.split_once("http://shop.example/#code=") {
            break rest.split(' ').next().unwrap().to_owned();
        }
    };

    let http = http_client();
    let post = |path: &str, secret: &str| {
        send_retrying(
            http.post(format!("http://{listen}{path}")).header("host", "shop.example").bearer_auth(secret),
        )
    };
    post("/v1/sign-in", "mistyped").await.problem(401, "unauthorized");
    post("/v1/rounds", &code).await.problem(401, "unauthorized");
    let mut answers = join_all((0..4).map(|_| post("/v1/sign-in", &code))).await;
    answers.retain(|answer| answer.status != 401);
    assert_eq!(answers.len(), 1, "{answers:#?}");
    assert_eq!(answers[0].body["token"], TOKEN);
    shop.stop().await;
}
