//! The box office's metrics agree with the audit, and the alert rules use only metrics that exist.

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

const ALERT_RULES: &str = include_str!("../../../../../../docker/prometheus-rules.yml");
/// The metrics that the audit, which cross-checks the services' databases, also counts.
const AUDITED_METRICS: [&str; 3] = ["tickets_sold", "seats_oversold", "cards_charged_twice"];

/// Sample values keyed by metric name and metric-specific label values, such as `seats_oversold none`.
type Series = BTreeMap<String, i64>;

async fn metrics_text(api: &ApiClient, port: u16) -> String {
    let response = api.request_on(port, Method::GET, "/metrics").send().await.unwrap();
    response.error_for_status().unwrap().text().await.unwrap()
}

/// Reads the box office's metrics.
async fn scrape(api: &ApiClient) -> Series {
    let text = metrics_text(api, api.ports().box_office).await;
    text.lines().filter_map(parse_sample).collect()
}

/// Parses a line such as `name{label="value"} 3` into an entry of [`Series`].
fn parse_sample(line: &str) -> Option<(String, i64)> {
    let (name, labels) = line.split_once('{')?;
    let (_, value) = line.rsplit_once(' ')?;
    let label_values = labels.split('"').skip(1).step_by(2);

    // The first two labels are `service` and `instance`.
    let mut key = vec![name];
    key.extend(label_values.skip(2));
    Some((key.join(" "), value.parse().ok()?))
}

async fn scrape_until(api: &ApiClient, what: &str, is_reached: impl Fn(&Series) -> bool) -> Series {
    eventually(DEADLINE, what, async || Some(scrape(api).await).filter(&is_reached)).await
}

/// Sums a metric over all its labels. Returns `None` if the metric is absent.
fn sum(series: &Series, name: &str) -> Option<i64> {
    series.iter().filter(|(key, _)| key.starts_with(name)).map(|(_, &value)| value).reduce(|a, b| a + b)
}

/// The sums of the [`AUDITED_METRICS`]. An absent metric is `None`.
#[derive(Debug, PartialEq)]
struct Totals {
    sold: Option<i64>,
    oversold: Option<i64>,
    double_charged: Option<i64>,
}

fn totals(series: &Series) -> Totals {
    let [sold, oversold, double_charged] = AUDITED_METRICS.map(|name| sum(series, name));
    Totals { sold, oversold, double_charged }
}

/// Waits until the metric totals equal the audit totals over all events.
pub(crate) async fn assert_sums_fit_the_audits(api: &ApiClient) {
    let list = api.get("/v1/events?limit=500").await.is(200).body;
    let mut sold = 0;
    let mut oversold = 0;
    let mut double_charged = 0;
    for event in list["events"].as_array().unwrap() {
        let event_id = EventId::parse(event["id"].as_str().unwrap()).unwrap();
        let audit = api.settled_audit(&event_id).await;
        sold += audit.sold;
        oversold += audit.oversold;
        double_charged += audit.double_charged;
    }

    let audited = Totals { sold: Some(sold), oversold: Some(oversold), double_charged: Some(double_charged) };
    let what = format!("the sums {audited:?}");
    scrape_until(api, &what, |series| totals(series) == audited).await;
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

            // A cancelled purchase still counts as sold, unless its seats were returned for resale.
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
    #[ignore = "slow"]
    async fn each_series_starts_at_0_and_then_matches_the_audit(db: TestDb) {
        let shop = AllInOne::start(Some(db), |config| config.session_ttl = LONG_SESSION_TTL).await;
        let api = &shop.api;
        let zeros = Totals { sold: Some(0), oversold: Some(0), double_charged: Some(0) };
        let initial_series = scrape_until(api, "zeros", |series| totals(series) == zeros).await;

        let (mut sales, duplicate_sales) = tokio::join!(races(api), double_charges(api));
        sales.extend(duplicate_sales);
        let series = eventually(DEADLINE, "the metrics to equal the audits", async || {
            // Rerun the audits too: on a busy machine, a late call with a fresh key can still charge.
            let audited = expected_series(api, &sales).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
            let mut series = scrape(api).await;
            let is_audited = |key: &str| AUDITED_METRICS.iter().any(|name| key.starts_with(name));
            series.retain(|key, value| *value > 0 && is_audited(key));
            eprintln!("audits:  {audited:?}\nmetrics: {series:?}");
            (series == audited).then_some(series)
        })
        .await;

        for anomaly in sales::ANOMALIES {
            assert!(series.contains_key(anomaly), "{anomaly}");
            assert_eq!(initial_series[anomaly], 0, "{anomaly}");
        }
        shop.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_killed_service_loses_only_its_own_metrics_until_it_restarts() {
    let mut deployment = Deployment::start(Topology::Embedded).await;
    let api = &deployment.api.clone();

    // Sell one seat twice.
    api.event("gala", 1).await;
    let buy = |buyer| api.purchase("key", &cart(buyer, "card_ok", &["gala"])).header("lock-strategy", "none");
    sales::send_racing(api, "inventory", vec![buy("ana"), buy("ben")], 2).await;
    let after_sale = Totals { sold: Some(2), oversold: Some(1), double_charged: Some(0) };
    scrape_until(api, "the oversell", |series| totals(series) == after_sale).await;

    // Without the gateway, the count of double charges disappears and a purchase stalls.
    api.event("later", 1).await;
    deployment.kill(("gateway", 1)).await;
    let unpaid = api.purchase("later", &cart("eva", "card_declined", &["later"]));
    let unpaid = tokio::spawn(send_retrying(unpaid.header("lock-strategy", "atomic")));
    scrape_until(api, "a stalled purchase, and no charges", |series| {
        totals(series) == Totals { double_charged: None, ..after_sale }
            && sum(series, "purchases_pending") >= Some(1)
            && sum(series, "purchase_stalled_seconds") >= Some(1)
    })
    .await;
    unpaid.abort();

    // The counts survive restarts: the first complete scrape already has them.
    deployment.restart(("gateway", 1)).await;
    for name in [("inventory", 1), ("inventory", 2), ("boxoffice", 1)] {
        deployment.kill(name).await;
        deployment.restart(name).await;
    }
    let api = &ApiClient::at(api.ports());
    let is_complete = |series: &Series| AUDITED_METRICS.iter().all(|name| sum(series, name).is_some());
    let after_restart = scrape_until(api, "all counts", is_complete).await;
    assert_eq!(totals(&after_restart), after_sale);
    assert_rules_name_exported_metrics(api).await;
}

/// Finds the metrics in the alert rules by their `{service=` selector, and checks that each is exported.
async fn assert_rules_name_exported_metrics(api: &ApiClient) {
    let words = ALERT_RULES
        .lines()
        .filter(|line| !line.starts_with('#'))
        .flat_map(|line| line.split([' ', '(', '}']));
    let selectors: Vec<_> = words.filter(|word| word.contains("{service=")).collect();
    assert!(selectors.len() >= 6, "{selectors:?}");

    for selector in selectors {
        let ports = api.ports();
        let port = if selector.contains("lock-node") { ports.lock_clients[1] } else { ports.box_office };
        let line = format!("\n{selector}");
        eventually(DEADLINE, selector, async || metrics_text(api, port).await.find(&line)).await;
    }
}
