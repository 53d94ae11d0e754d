//! The front door's metrics agree with the audit, and the alert rules use only metrics that exist.

mod sales;

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use testkit::{DEADLINE, TestDb, eventually, for_each_engine};
use ticketing_types::EventId;
use ticketing_types::checkout::PurchaseStatus;

use self::sales::{Sale, double_charges, races};
use crate::support::client::{LONG_SESSION_TTL, cart, send_retrying};
use crate::support::deployment::{Deployment, Topology};
use crate::support::{AllInOne, ApiClient};

const RULES: &str = include_str!("../../../../../docker/prometheus-rules.yml");
const COUNTED: [&str; 3] = ["tickets_sold", "seats_oversold", "cards_charged_twice"];

/// Sample values keyed by metric name and metric-specific label values, such as `seats_oversold none`.
type Series = BTreeMap<String, i64>;

async fn metrics_text(api: &ApiClient, port: u16) -> String {
    let response = api.request_on(port, Method::GET, "/metrics").send().await.unwrap();
    response.error_for_status().unwrap().text().await.unwrap()
}

async fn scrape(api: &ApiClient) -> Series {
    let series = |line: &str| {
        let ((name, labels), (_, value)) = (line.split_once('{')?, line.rsplit_once(' ')?);
        // The first two labels are `service` and `instance`.
        let values = labels.split('"').skip(5).step_by(2);
        Some(([name].into_iter().chain(values).collect::<Vec<_>>().join(" "), value.parse().ok()?))
    };
    metrics_text(api, api.ports().front_door).await.lines().filter_map(series).collect()
}

async fn scrape_until(api: &ApiClient, what: &str, is_reached: impl Fn(&Series) -> bool) -> Series {
    eventually(DEADLINE, what, async || Some(scrape(api).await).filter(&is_reached)).await
}

/// Returns `None` if the metric is absent.
fn sum(series: &Series, name: &str) -> Option<i64> {
    series.iter().filter(|(key, _)| key.starts_with(name)).map(|(_, &value)| value).reduce(|a, b| a + b)
}

/// Waits until the metric totals equal the audit totals over all events.
pub(crate) async fn assert_sums_fit_the_audits(api: &ApiClient) {
    let (mut sold, mut oversold, mut double_charged) = (0, 0, 0);
    for event in api.get("/v1/events?limit=500").await.is(200).body["events"].as_array().unwrap() {
        let audit = api.settled_audit(&EventId::parse(event["id"].as_str().unwrap()).unwrap()).await;
        sold += audit.sold;
        oversold += audit.oversold;
        double_charged += audit.double_charged;
    }
    let audited = [sold, oversold, double_charged].map(Some);
    let what = format!("the sums {audited:?}");
    scrape_until(api, &what, |series| COUNTED.map(|name| sum(series, name)) == audited).await;
}

/// Returns the non-zero series expected from these sales' audits.
async fn expected_series(api: &ApiClient, sales: &[Sale]) -> Series {
    let mut series = Series::new();
    let mut add = |name: String, value: i64| *series.entry(name).or_default() += value;
    for sale in sales {
        for event in &sale.events {
            let audit = api.settled_audit(event).await;
            add(format!("seats_oversold {}", sale.labels), audit.oversold);
            // Count a double charge once, although every event in the cart reports it.
            if *event == sale.events[0] {
                add(format!("cards_charged_twice {}", sale.labels), audit.double_charged);
            }
            let mut purchases = api.checkout_records(event).await.purchases;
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
    async fn each_series_starts_at_0_and_then_matches_the_audit(db: TestDb) {
        let shop = AllInOne::start(Some(db), |config| config.session_ttl = LONG_SESSION_TTL).await;
        let api = &shop.api;
        let empty =
            scrape_until(api, "zeros", |series| COUNTED.map(|name| sum(series, name)) == [Some(0); 3]).await;

        let (mut sales, more) = tokio::join!(races(api), double_charges(api));
        sales.extend(more);
        let series = eventually(DEADLINE, "the metrics to equal the audits", async || {
            // Rerun the audits too: on a busy machine, a late call with a fresh key can still charge.
            let audited = expected_series(api, &sales).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
            let mut series = scrape(api).await;
            series.retain(|key, value| *value > 0 && COUNTED.iter().any(|name| key.starts_with(name)));
            eprintln!("audits:  {audited:?}\nmetrics: {series:?}");
            (series == audited).then_some(series)
        })
        .await;
        for error in sales::ANOMALIES {
            assert!(series.contains_key(error), "{error}");
            assert_eq!(empty[error], 0, "{error}");
        }
        shop.stop().await;
    }
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_service_loses_only_its_own_metrics_until_it_restarts() {
    let mut deployment = Deployment::start(Topology::Embedded).await;
    let api = &deployment.api.clone();
    api.event("gala", 1).await;
    let buy = |buyer| api.purchase("key", &cart(buyer, "card_ok", &["gala"])).header("lock-strategy", "none");
    sales::send_racing(api, "inventory", vec![buy("ana"), buy("ben")], 2).await;
    let sums = |series: &Series| COUNTED.map(|name| sum(series, name));
    scrape_until(api, "the oversell", |series| sums(series) == [Some(2), Some(1), Some(0)]).await;

    api.event("later", 1).await;
    deployment.kill(("gateway", 1)).await;
    let unpaid = api.purchase("later", &cart("eva", "card_declined", &["later"]));
    let unpaid = tokio::spawn(send_retrying(unpaid.header("lock-strategy", "atomic")));
    scrape_until(api, "a stalled purchase, and no charges", |series| {
        sums(series) == [Some(2), Some(1), None]
            && sum(series, "purchases_pending") >= Some(1)
            && sum(series, "purchase_stalled_seconds") >= Some(1)
    })
    .await;
    unpaid.abort();

    deployment.restart(("gateway", 1)).await;
    for name in [("inventory", 1), ("inventory", 2), ("boxoffice", 1)] {
        deployment.kill(name).await;
        deployment.restart(name).await;
    }
    let api = &ApiClient::at(api.ports());
    let first = scrape_until(api, "all counts", |series| !sums(series).contains(&None)).await;
    assert_eq!(sums(&first), [Some(2), Some(1), Some(0)]);
    assert_rules_name_exported_metrics(api).await;
}

/// Finds the metrics in the alert rules by their `{service=` selector, and checks that each is exported.
async fn assert_rules_name_exported_metrics(api: &ApiClient) {
    let words =
        RULES.lines().filter(|line| !line.starts_with('#')).flat_map(|line| line.split([' ', '(', '}']));
    let selectors: Vec<_> = words.filter(|word| word.contains("{service=")).collect();
    assert!(selectors.len() >= 6, "{selectors:?}");
    for selector in selectors {
        let ports = api.ports();
        let port = if selector.contains("lock-node") { ports.lock_clients[1] } else { ports.front_door };
        let line = format!("\n{selector}");
        eventually(DEADLINE, selector, async || metrics_text(api, port).await.find(&line)).await;
    }
}
