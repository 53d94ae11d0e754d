//! A standalone box office, as under Docker Compose, prints a sign-in link for the presenter (the shop's
//! administrator). The link has a one-time code, which the page exchanges for the presenter's token.

use std::process::Stdio;

use futures::future::join_all;
use testkit::{DEADLINE, http_client};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::time::timeout;

use crate::support::AllInOne;
use crate::support::client::send_retrying;

const TOKEN: &str = "the-lasting-token";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_printed_link_can_be_exchanged_for_the_token_only_once() {
    let shop = AllInOne::on_sqlite().await;
    let ports = shop.api.ports();

    // Start a second box office, as its own process.
    let listen = format!("127.0.0.1:{}", testkit::free_ports(1)[0]);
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
    let mut box_office = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();

    // Read its output up to the link. The token itself must not appear.
    let mut lines = BufReader::new(box_office.stdout.take().unwrap()).lines();
    let code = loop {
        let line = timeout(DEADLINE, lines.next_line()).await.unwrap().unwrap().expect("a link");
        assert!(!line.contains(TOKEN), "{line}");
        if let Some((_, rest)) = line.split_once("http://shop.example/#code=") {
            break rest.split(' ').next().unwrap().to_owned();
        }
    };

    let http = http_client();
    let post = |path: &str, secret: &str| {
        let request = http.post(format!("http://{listen}{path}")).header("host", "shop.example");
        send_retrying(request.bearer_auth(secret))
    };

    // A wrong code is rejected, and the right code is no substitute for the token.
    post("/v1/sign-in", "mistyped").await.problem(401, "unauthorized");
    post("/v1/rounds", &code).await.problem(401, "unauthorized");

    // Of four concurrent sign-ins, exactly one gets the token.
    let mut replies = join_all((0..4).map(|_| post("/v1/sign-in", &code))).await;
    replies.retain(|reply| reply.status != 401);
    assert_eq!(replies.len(), 1, "{replies:#?}");
    assert_eq!(replies[0].body["token"], TOKEN);
    shop.stop().await;
}
