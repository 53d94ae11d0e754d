//! The front door's metrics have the numbers of the audit, and the alert rules name only metrics that exist.

mod sales;

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use testkit::{DEADLINE, TestDb, eventually, for_each_engine};
use ticketing_types::EventId;
use ticketing_types::checkout::PurchaseStatus;

use self::sales::{Sale, double_charges, races};
use crate::support::client::{LASTING_SESSIONS, cart, send_retrying};
use crate::support::deployment::{Programs, Wiring};
use crate::support::{AllInOne, Door};

const RULES: &str = include_str!("../../../../../docker/prometheus-rules.yml");
const COUNTED: [&str; 3] = ["tickets_sold", "seats_oversold", "cards_charged_twice"];

/// Values by their name and their own labels, such as `seats_oversold none`.
type Series = BTreeMap<String, i64>;

async fn text_of(door: &Door, port: u16) -> String {
    let response = door.request_on(port, Method::GET, "/metrics").send().await.unwrap();
    response.error_for_status().unwrap().text().await.unwrap()
}

async fn scrape(door: &Door) -> Series {
    let series = |line: &str| {
        let ((name, labels), (_, value)) = (line.split_once('{')?, line.rsplit_once(' ')?);
        // The first two labels are `service` and `instance`.
        let values = labels.split('"').skip(5).step_by(2);
        Some(([name].into_iter().chain(values).collect::<Vec<_>>().join(" "), value.parse().ok()?))
    };
    text_of(door, door.ports().front_door).await.lines().filter_map(series).collect()
}

async fn scrape_until(door: &Door, what: &str, is_reached: impl Fn(&Series) -> bool) -> Series {
    eventually(DEADLINE, what, async || Some(scrape(door).await).filter(&is_reached)).await
}

/// Returns `None` if the metric is absent.
fn sum(series: &Series, name: &str) -> Option<i64> {
    series.iter().filter(|(key, _)| key.starts_with(name)).map(|(_, &value)| value).reduce(|a, b| a + b)
}

/// Waits until the sums of the metrics are those of the audits of all events.
pub(crate) async fn assert_sums_fit_the_audits(door: &Door) {
    let (mut sold, mut oversold, mut double_charged) = (0, 0, 0);
    for event in door.get("/v1/events?limit=500").await.is(200).body["events"].as_array().unwrap() {
        let audit = door.at_rest(&EventId::parse(event["id"].as_str().unwrap()).unwrap()).await;
        sold += audit.sold;
        oversold += audit.oversold;
        double_charged += audit.double_charged;
    }
    let audited = [sold, oversold, double_charged].map(Some);
    let what = format!("the sums {audited:?}");
    scrape_until(door, &what, |series| COUNTED.map(|name| sum(series, name)) == audited).await;
}

/// Returns the series above 0 that the audits of these sales demand.
async fn audited(door: &Door, sales: &[Sale]) -> Series {
    let mut series = Series::new();
    let mut add = |name: String, value: i64| *series.entry(name).or_default() += value;
    for sale in sales {
        for event in &sale.events {
            let audit = door.at_rest(event).await;
            add(format!("seats_oversold {}", sale.labels), audit.oversold);
            // The audit of each event of a cart shows the same double charge.
            if *event == sale.events[0] {
                add(format!("cards_charged_twice {}", sale.labels), audit.double_charged);
            }
            let mut purchases = door.checkout_book(event).await.purchases;
            purchases.retain(|purchase| match purchase.status {
                PurchaseStatus::Cancelled => audit.returned == 0,
                status => status == PurchaseStatus::Completed,
            });
            assert_eq!(purchases.iter().map(|purchase| purchase.quantity).sum::<i64>(), audit.sold);
            for purchase in purchases {
                add(format!("tickets_sold {}", purchase.strategy), purchase.quantity);
            }
        }
    }
    series.retain(|_, value| *value > 0);
    series
}

for_each_engine! {
    #[thorough::only]
    async fn each_series_begins_at_0_and_then_has_the_number_of_the_audit(db: TestDb) {
        let shop = AllInOne::start(Some(db), |config| config.session_ttl = LASTING_SESSIONS).await;
        let door = &shop.door;
        let empty =
            scrape_until(door, "zeros", |series| COUNTED.map(|name| sum(series, name)) == [Some(0); 3]).await;

        let (mut sales, more) = tokio::join!(races(door), double_charges(door));
        sales.extend(more);
        let series = eventually(DEADLINE, "the metrics to equal the audits", async || {
            // Also the audits are read again: on a busy machine, a late call with a fresh key can still
            // charge.
            let audited = audited(door, &sales).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
            let mut series = scrape(door).await;
            series.retain(|key, value| *value > 0 && COUNTED.iter().any(|name| key.starts_with(name)));
            eprintln!("audits:  {audited:?}\nmetrics: {series:?}");
            (series == audited).then_some(series)
        })
        .await;
        for error in sales::ERRORS {
            assert!(series.contains_key(error) && empty[error] == 0, "{error}");
        }
        shop.stop().await;
    }
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_service_hides_only_its_own_numbers_and_they_return_unchanged() {
    let mut programs = Programs::start(Wiring::Embedded).await;
    let door = &programs.door.clone();
    door.event("gala", 1).await;
    let buy =
        |buyer| door.purchase("key", &cart(buyer, "card_ok", &["gala"])).header("lock-strategy", "none");
    sales::together(door, "inventory", vec![buy("ana"), buy("ben")], 2).await;
    let sums = |series: &Series| COUNTED.map(|name| sum(series, name));
    scrape_until(door, "the oversell", |series| sums(series) == [Some(2), Some(1), Some(0)]).await;

    door.event("later", 1).await;
    programs.kill(("gateway", 1)).await;
    let unpaid = door.purchase("later", &cart("eva", "card_declined", &["later"]));
    let unpaid = tokio::spawn(send_retrying(unpaid.header("lock-strategy", "atomic")));
    scrape_until(door, "a stalled purchase, and no charges", |series| {
        sums(series) == [Some(2), Some(1), None]
            && sum(series, "purchases_pending") >= Some(1)
            && sum(series, "purchase_stalled_seconds") >= Some(1)
    })
    .await;
    unpaid.abort();

    programs.restart(("gateway", 1)).await;
    for name in [("inventory", 1), ("inventory", 2), ("boxoffice", 1)] {
        programs.kill(name).await;
        programs.restart(name).await;
    }
    let door = &Door::at(door.ports());
    let first = scrape_until(door, "all counts", |series| !sums(series).contains(&None)).await;
    assert_eq!(sums(&first), [Some(2), Some(1), Some(0)]);
    assert_rules_name_exported_metrics(door).await;
}

/// In the expressions of the rules, the name of each metric is followed by its `service`.
async fn assert_rules_name_exported_metrics(door: &Door) {
    let words =
        RULES.lines().filter(|line| !line.starts_with('#')).flat_map(|line| line.split([' ', '(', '}']));
    let selectors: Vec<_> = words.filter(|word| word.contains("{service=")).collect();
    assert!(selectors.len() >= 6, "{selectors:?}");
    for selector in selectors {
        let ports = door.ports();
        let port = if selector.contains("lock-node") { ports.lock_clients[1] } else { ports.front_door };
        let line = format!("\n{selector}");
        eventually(DEADLINE, selector, async || text_of(door, port).await.find(&line)).await;
    }
}
