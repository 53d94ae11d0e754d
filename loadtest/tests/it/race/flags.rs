//! The command line of `loadtest race`: curl-compatible flags, bad input, and custom scripts from `--init`.

use ::loadtest::cli::{Args, Command};

use std::assert_matches;

use super::shop::{CORRECT, Keys, Request, Shop, ShopSpec, Stock, Trouble};
use crate::{command, exit, for_each_concurrent, has_phrase, loadtest, run};

const ONE_SEAT: ShopSpec = ShopSpec { seats: 1, ..CORRECT };

#[tokio::test]
#[ignore = "slow"]
async fn the_flags_of_curl_describe_the_purchase_and_other_variables_do_not() {
    // (flags, expected body, expected content type)
    let cases = [
        ("-d a=1 --data @body.txt", "a=1&user=1", "application/x-www-form-urlencoded"),
        (r#"-d {"user":{buyer}}"#, r#"{"user":1}"#, "application/json"),
        ("--data-raw @a -H content-type:a/b", "@a", "a/b"),
    ];

    for_each_concurrent(cases, async |(flags, body, content_type)| {
        let shop = Shop::start(ONE_SEAT).await;
        let folder = tempfile::tempdir().unwrap();
        // The byte order mark and the line break must not be sent.
        std::fs::write(folder.path().join("body.txt"), "\u{feff}user={buyer}\r\n").unwrap();
        let url = shop.url.trim_start_matches("http://");
        let args = format!("race {url} --seats 1 --buyers 4 -XPUT -b a=1 --cookie b={{buyer}} {flags}");
        let mut command = command(&args, folder.path());
        // The shop's rejection contains this token, so the output must redact it.
        let token = ONE_SEAT.refusal_text();
        command.args(["-H", &format!("Authorization: Bearer {token}")]);
        let (status, output) = run(command.envs([("K6_ITERATIONS", "1"), ("SOLD_TEXT", "other")])).await;

        assert_eq!(status, Some(exit::OK), "{output}");
        assert!(output.contains("***"), "{output}");
        assert!(!output.contains(&token), "{output}");

        let requests = shop.requests.lock().unwrap();
        let first = requests.iter().find(|request| request.buyer == 1).unwrap();
        assert_eq!(first.method.as_str(), "PUT");
        assert_eq!(first.body, body);
        assert_eq!(first.headers["authorization"], format!("Bearer {token}"));
        assert_eq!(first.headers["cookie"], "a=1; b=1");
        assert_eq!(first.headers["content-type"], content_type);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_request_that_is_copied_from_a_browser_is_sent_as_curl_sends_it() {
    // (curl's arguments, expected method, expected body)
    let cases = [
        ("URL -b a=1 --data-raw --x\r\ny --compressed --insecure", "POST", "--x\r\ny"),
        ("URL --globoff --compressed -X POST -H Cookie:a=1 -H Empty; -H TE:trailers", "POST", ""),
        ("URL -X PUT -H Cookie:a=1 -H Content-Length:99 --data-binary {}", "PUT", "{}"),
        ("--url URL -b a=1", "GET", ""),
    ];

    for_each_concurrent(cases, async |(flags, method, body)| {
        let shop = Shop::start(ONE_SEAT).await;
        let flags = flags.replace("URL", &shop.url);
        let args =
            format!("race --seats 1 --buyers 4 curl {flags} -H Connection:keep-alive -H Idempotency-Key:k");
        let (status, _) = loadtest(&args, "/".as_ref()).await;
        assert_eq!(status, Some(exit::OK));
        for request in shop.requests.lock().unwrap().iter() {
            assert_eq!(request.method.as_str(), method);
            assert_eq!(request.body, body);
            assert_eq!(request.headers["cookie"], "a=1");
            assert_eq!(request.headers["connection"], "close");
        }
    })
    .await;
}

#[tokio::test]
async fn the_output_flags_of_curl_are_ignored() {
    let cases = [
        "-s -S -i -v -w %{http_code} -sSLivw -- -sXPUT",
        "--silent --show-error --include --show-headers --verbose --write-out @missing -X PUT",
    ];

    for_each_concurrent(cases, async |flags| {
        let shop = Shop::start(ONE_SEAT).await;
        let (status, output) = loadtest(&format!("race {flags} {}", shop.flags()), "/".as_ref()).await;
        assert_eq!(status, Some(exit::OK), "{output}");
        assert_eq!(shop.requests.lock().unwrap()[0].method, "PUT");
    })
    .await;
}

#[test]
fn the_tls_flag_of_run_is_an_alias() {
    let args: Args = testkit::parse_flags(["loadtest", "race", "--init", "--insecure-skip-tls-verify"]);
    assert_matches!(args.command, Command::Race(race) if race.insecure);
}

#[tokio::test]
async fn an_unsupported_flag_gets_a_tip_that_does_not_show_its_value() {
    let cases = [
        ("-su me:secret", "Authorization: Basic"),
        ("--user=me:secret", "Authorization: Basic"),
        ("--data-urlencode a=secret", "already URL-encoded"),
        ("--users 5", "use --buyers"),
        ("--http2", "only some of curl's flags"),
    ];

    for (flags, tip) in cases {
        let (status, output) = loadtest(&format!("race --seats 1 {flags}"), "/".as_ref()).await;
        assert_eq!(status, Some(exit::ERROR), "{output}");
        assert!(output.contains(tip), "{output}");
        assert_eq!(output.matches("tip:").count(), 1, "{output}");
        assert!(!output.contains("secret"), "{output}");
    }
    let (_, output) = loadtest("race --seets 1", "/".as_ref()).await;
    assert!(output.contains("'--seats'"), "a typo keeps its suggestion: {output}");
}

#[tokio::test]
async fn a_url_from_the_address_bar_may_have_a_fragment_and_encoded_placeholders() {
    let shop = Shop::start(ONE_SEAT).await;
    let args = format!("race {}/buy/%7Bbuyer%7D/0#tickets --seats 1 --buyers 4", shop.origin);
    let (status, output) = loadtest(&args, "/".as_ref()).await;
    assert_eq!(status, Some(exit::OK), "{output}");
    assert!(!output.contains("/buy/"), "the fragment must not look like a redirect: {output}");
}

#[tokio::test]
async fn the_url_of_a_page_gets_advice_on_finding_the_endpoint() {
    let shop = Shop::start(CORRECT).await;
    let (status, output) =
        loadtest(&format!("race {}/basket#top --seats 5", shop.origin), "/".as_ref()).await;
    assert_eq!(status, Some(exit::UNKNOWN), "{output}");
    assert!(has_phrase(&output, "your browser's network tab"), "{output}");
}

#[tokio::test]
async fn a_stray_argument_is_not_taken_for_a_host() {
    let shop = Shop::start(ONE_SEAT).await;
    for word in ["localhost", "localhost/json"] {
        // With too few buyers, nothing is sent even if the word is accepted as a host.
        let (status, output) =
            loadtest(&format!("race {} {word} --seats 2 --buyers 2", shop.url), "/".as_ref()).await;
        assert_eq!(status, Some(exit::ERROR), "{output}");
        assert!(output.contains("neither a flag nor a URL"), "{output}");
    }
}

#[tokio::test]
async fn init_writes_only_the_script_and_a_folder_of_modules_is_ignored() {
    let (shop, folder) = (Shop::start(ONE_SEAT).await, tempfile::tempdir().unwrap());
    assert_eq!(loadtest("race --init", folder.path()).await.0, Some(exit::OK));
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 1);

    std::fs::create_dir(folder.path().join("race")).unwrap();
    std::fs::write(folder.path().join("race/run.js"), "throw 'stale';").unwrap();
    let (status, output) =
        loadtest(&format!("race {} --script own-shop.js", shop.flags()), folder.path()).await;
    assert_eq!(status, Some(exit::OK), "{output}");
}

#[tokio::test]
async fn each_buyer_has_its_own_body_and_headers() {
    let shop = Shop::start(ONE_SEAT).await;
    let url = &shop.url;
    let flags = "--seats 1 --buyers 4 -d {buyer}/{key} -H X-User:ü:{buyer} -H Content-Type:a/b -H Cookie:a=1 \
        -H cookie:b=2";
    // The comma inside the query must not split the first URL.
    let (status, output) = loadtest(&format!("race {url}?a=1,2 {url} {flags}"), "/".as_ref()).await;
    assert_eq!(status, Some(exit::OK), "{output}");

    let requests = shop.requests.lock().unwrap();
    assert_eq!(requests.len(), 5, "4 concurrent buyers, and one after them");
    for Request { headers, body, .. } in requests.iter() {
        let (buyer, key) = body.split_once('/').unwrap();
        let sent = ["x-user", "idempotency-key", "content-type", "cookie"]
            .map(|name| str::from_utf8(headers[name].as_bytes()).unwrap());
        assert_eq!(sent, [&format!("ü:{buyer}"), key, "a/b", "a=1; b=2"]);
    }
}

#[tokio::test]
async fn a_wrong_flag_is_named_and_nothing_is_bought() {
    let shop = Shop::start(ONE_SEAT).await;
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("other.js"), "export default () => {};").unwrap();
    std::fs::write(folder.path().join("idle.js"), "import './race/run.js';").unwrap();
    // The error must name the first flag of each case.
    let cases = [
        "--buyers 2",
        "--twice 2",
        "-H secret",
        "-b secret",
        "-d @missing",
        "-d @/dev/zero",
        "-d {} -d {}",
        "-X /",
        "-e SEATS=1",
        "-e ROUND=0",
        "-e http://127.0.0.1/?token=secret",
        "--script other.js",
        "--script missing.js",
        "--init /",
        "--count /sold?secret",
        "--script /dev/zero",
        "--script idle.js --reset-command true",
        "--replay-keys",
        "--rounds 2",
        "--reset /reset?secret",
        "--twice 2 --reset-command true",
        "-e ROUND=2 --reset-command true",
    ];

    for_each_concurrent(cases, async |flags| {
        let (status, output) = loadtest(&format!("race {} --seats 2 {flags}", shop.url), folder.path()).await;
        assert_eq!(status, Some(exit::ERROR), "{output}");
        assert_eq!(output.lines().count(), 1, "{output}");
        assert!(output.contains(flags.split(' ').next().unwrap()), "{output}");
        assert!(!output.contains("secret"), "{output}");
    })
    .await;
    assert!(shop.requests.lock().unwrap().is_empty());
}

#[tokio::test]
#[ignore = "slow"]
async fn buyers_who_each_want_another_seat_prove_nothing() {
    let shop = Shop::start(ONE_SEAT).await;
    let args = format!(r#"race {} --seats 1 --buyers 4 -d {{"seat":{{buyer}}}}"#, shop.url);
    let (status, output) = loadtest(&args, "/".as_ref()).await;
    assert_eq!(status, Some(exit::UNKNOWN), "{output}");
    assert!(output.contains("Use {seat}"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn init_writes_a_script_for_more_steps_and_overwrites_none() {
    let login = "prepare(buyer) { buyer.post(`/login/${buyer.number}`); },";
    let count = "countTickets: () => http.get(__ENV.URL.replace(/buy.*/, 'count')).body,";
    // The cart step reserves the seat, so it needs the tag `together` to make the buyers overlap.
    let cart = "prepare(buyer, purchase) {
        const cart = buyer.post(purchase.url, 'one', { headers: purchase.headers, tags: { together: 'cart' } });
        if (cart.status !== 201) return cart;
        purchase.url = '/login/0';
      },";
    let cart_without_tag = cart.replace("together", "apart") + count;
    let hides_oversell =
        ShopSpec { stock: Stock::Race, keys: Keys::Ignores, trouble: Trouble::Crashes, ..ONE_SEAT };
    // (shop, steps added to the script, exit status, message)
    let cases = [
        (CORRECT, login, exit::OK, "No oversell"),
        (CORRECT, count, exit::OK, "counts once"),
        (ShopSpec { keys: Keys::Ignores, ..CORRECT }, count, exit::VIOLATION, "gets a second ticket"),
        (hides_oversell, count, exit::VIOLATION, "sold 4 tickets for 1 seat"),
        (ONE_SEAT, cart, exit::OK, "No oversell"),
        (ONE_SEAT, &cart_without_tag, exit::UNKNOWN, "give it the tag"),
        (
            ONE_SEAT,
            "prepare() { throw 'no login'; },",
            exit::UNKNOWN,
            r#"step failed: own-shop.js: uncaught "no login""#,
        ),
        (ONE_SEAT, "reset() { missing(); },", exit::ERROR, "own-shop.js:"),
    ];

    for_each_concurrent(cases, async |(spec, steps, expected_status, message)| {
        let shop = Shop::start(spec).await;
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(loadtest("race --init", folder.path()).await.0, Some(exit::OK));

        // Add the steps. A second `--init` must refuse to overwrite them.
        let path = folder.path().join("own-shop.js");
        let script = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, script.replace("const shop = {", &format!("const shop = {{ {steps}"))).unwrap();
        assert_eq!(loadtest("race --init", folder.path()).await.0, Some(exit::ERROR));

        let flags =
            format!("--seats {} --buyers {} --script own-shop.js --count-wait 0", spec.seats, spec.buyers());
        let (status, output) = loadtest(&format!("race {} {flags}", shop.url), folder.path()).await;
        assert_eq!(status, Some(expected_status), "{steps}\n{output}");
        assert!(has_phrase(&output, message), "{steps}\n{output}");
        if steps == login {
            for request in shop.requests.lock().unwrap().iter() {
                assert_eq!(request.headers["cookie"], format!("user{}=1", request.buyer));
            }
        }
    })
    .await;
}
