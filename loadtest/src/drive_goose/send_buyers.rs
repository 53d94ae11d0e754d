//! Lets [goose](https://book.goose.rs) send purchases. goose calls one run of its virtual users an *attack*.
//!
//! goose starts the users, sends their requests and counts them. [`Purchases`] keeps each answer for the judge. [`burst`]
//! is the attack in which all buyers send at the same moment, and in [`one_by_one`] and [`on_schedule`] they arrive over
//! time. `loadtest sale` has its own attack.

use std::sync::{Arc, Mutex, MutexGuard, Once, OnceLock};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use buyers::{Answer, Burst, Order, Phase, Plan, Progress, Record, Shop, failover};
use goose::client::GooseClientBuilder;
use goose::config::GooseConfiguration;
use goose::goose::GooseResponse;
use goose::logger::GooseLog;
use goose::metrics::GooseRequestMetric;
use goose::prelude::*;
use kit_output::errln;
use service_kit::input::without_password;
use tokio::sync::Barrier;

use super::output_filter::Quiet;

/// The time for all users to begin their wait, so that the first buyers are not late.
const HEAD_START: Duration = Duration::from_millis(100);

/// The purchases of one attack. All its users share this.
pub(crate) struct Purchases {
    shop: Shop,
    timeout: Duration,
    first_sent: OnceLock<Instant>,
    says_shop_is_down: Once,
    records: Mutex<Vec<Record>>,
}

/// A purchase that has its answer, and that goose has not counted yet.
struct Sent {
    metric: GooseRequestMetric,
    latency: Duration,
    answer: Answer,
}

impl Purchases {
    pub(crate) fn new(shop: &Shop, timeout: Duration) -> Self {
        Self {
            shop: shop.clone(),
            timeout,
            first_sent: OnceLock::new(),
            says_shop_is_down: Once::new(),
            records: Mutex::default(),
        }
    }

    /// Sends an order once, as this user of goose, and records the answer.
    pub(crate) async fn send(
        &self,
        user: &mut GooseUser,
        order: &Order,
        attempt: u32,
    ) -> Result<Answer, Box<TransactionError>> {
        let sent = self.send_and_record(user, order, attempt).await?;
        count(user, sent).await
    }

    /// Sends an order twice at the same moment, as a double click does.
    pub(crate) async fn send_twice(
        &self,
        user: &mut GooseUser,
        order: &Order,
    ) -> Result<[Answer; 2], Box<TransactionError>> {
        // A user of goose sends one request at a time, so a copy of it sends the second one.
        let mut copy = user.clone();
        let (first, second) =
            tokio::join!(self.send_and_record(user, order, 0), self.send_and_record(&mut copy, order, 1));
        Ok([count(user, first?).await?, count(user, second?).await?])
    }

    async fn send_and_record(
        &self,
        user: &mut GooseUser,
        order: &Order,
        attempt: u32,
    ) -> Result<Sent, Box<TransactionError>> {
        // The client of goose would follow redirects and the proxy variables of the environment.
        user.client = self.shop.http().clone();
        let request = GooseRequest::builder()
            .method(GooseMethod::Post)
            .path(Order::PATH)
            .set_request_builder(self.shop.purchase(order, self.timeout))
            .build();
        let mut sent = Instant::now();
        let first_sent = *self.first_sent.get_or_init(|| sent);
        let GooseResponse { request: metric, response, .. } = send_uncounted(user, request).await?;
        if user.throttle.is_some() {
            // The request has first waited for its turn.
            sent = Instant::now() - Duration::from_micros(metric.response_time_micros());
        }
        let answer = Answer::read(response).await;
        let since_first = sent.saturating_duration_since(first_sent);
        let latency = sent.elapsed();
        self.records().push(Record::new(order, attempt, since_first, latency, answer.clone()));
        if answer.slug.as_deref() == Some("connection-refused") {
            self.says_shop_is_down.call_once(|| {
                errln!("the shop refuses connections; the run waits a few minutes for its restart");
            });
        }
        Ok(Sent { metric, latency, answer })
    }

    /// Returns the time since the first request.
    pub(crate) fn elapsed(&self) -> Option<Duration> {
        self.first_sent.get().map(Instant::elapsed)
    }

    /// Returns all records.
    pub(crate) fn finish(&self) -> Burst {
        Burst::of(std::mem::take(&mut self.records()))
    }

    /// Returns the records so far, in the order of their answers.
    pub(crate) fn records(&self) -> MutexGuard<'_, Vec<Record>> {
        self.records.lock().expect("no user panics while it holds the list")
    }
}

/// Lets goose send a request without counting it. goose would judge it by its status alone, and a later correction leaves the
/// error in its list and in its logs.
async fn send_uncounted(
    user: &mut GooseUser,
    request: GooseRequest<'_>,
) -> Result<GooseResponse, Box<TransactionError>> {
    let settings = (std::mem::replace(&mut user.config.no_metrics, true), user.config.co_mitigation.take());
    let response = user.request(request).await;
    (user.config.no_metrics, user.config.co_mitigation) = settings;
    response
}

/// Whether an answer is a new ticket, and not the stored answer to an earlier click.
pub(crate) fn is_sale(answer: &Answer) -> bool {
    answer.is_completed() && !answer.replayed
}

/// "Sold out" serves a buyer, so it is not an error. "202, not finished" is one. "In progress" is the right answer to a second
/// click, because the first click gets the outcome.
pub(crate) fn is_error(answer: &Answer) -> bool {
    !answer.is_final() && answer.slug.as_deref() != Some("purchase-in-progress")
}

/// Lets goose count a purchase, and returns its answer.
async fn count(user: &mut GooseUser, sent: Sent) -> Result<Answer, Box<TransactionError>> {
    let Sent { mut metric, latency, answer } = sent;
    // In the logs, a custom request would have no URL, headers or body. So they get the real one.
    let log = user.config.request_log.take();
    let status = Some(metric.status_code);
    let counted =
        user.record_custom_request_duration("POST", &metric.name, latency, true, status, None).await;
    user.config.request_log = log;
    counted?;
    metric.success = true;
    metric.error = String::new();
    if is_error(&answer) {
        // This always returns an error, to end the transaction. A buyer may retry instead.
        let _ = user.set_failure(&answer.label(), &mut metric, None, None);
    }
    if let Some(logger) = user.logger.as_ref().filter(|_| user.config.request_log.is_some()) {
        metric.update = false;
        logger.send(Some(GooseLog::Request(metric))).map_err(|error| Box::new(error.into()))?;
    }
    Ok(answer)
}

/// When the buyers of an attack arrive, if not at the same moment.
enum Arrivals {
    /// One after the other, while the leader of the lock cluster is cut off.
    Failover(Arc<failover::Arrivals>),
    /// Each buyer at its own time after the start.
    At(Vec<Duration>),
}

/// Sends the buyers of the plan at the same moment. A buyer who does not learn the outcome sends the same request again,
/// until `retry_for` has passed. Also returns how many requests goose has counted.
pub(crate) async fn burst(
    shop: &Shop,
    plan: &Plan,
    retry_for: Duration,
    progress: &Progress,
) -> anyhow::Result<(Burst, u64)> {
    buyers::burst::line_up(shop, plan).await;
    let purchases = Purchases::new(shop, plan.request_timeout);
    send_crowd(purchases, plan.burst_orders(), retry_for, progress, None).await
}

/// Like [`burst`], but each buyer waits for its arrival.
pub(crate) async fn one_by_one(
    shop: &Shop,
    plan: &Plan,
    retry_for: Duration,
    progress: &Progress,
    arrivals: Arc<failover::Arrivals>,
) -> anyhow::Result<(Burst, u64)> {
    let purchases = Purchases::new(shop, plan.request_timeout);
    send_crowd(purchases, plan.burst_orders(), retry_for, progress, Some(Arrivals::Failover(arrivals))).await
}

/// Sends each order once, at its time after the start. The times of the records count from this start.
pub(crate) async fn on_schedule(
    shop: &Shop,
    schedule: Vec<(Order, Duration)>,
    timeout: Duration,
    progress: &Progress,
) -> anyhow::Result<Burst> {
    let purchases = Purchases::new(shop, timeout);
    let (orders, times) = schedule.into_iter().unzip();
    Ok(send_crowd(purchases, orders, Duration::ZERO, progress, Some(Arrivals::At(times))).await?.0)
}

async fn send_crowd(
    purchases: Purchases,
    orders: Vec<Order>,
    retry_for: Duration,
    progress: &Progress,
    arrivals: Option<Arrivals>,
) -> anyhow::Result<(Burst, u64)> {
    let users = orders.len();
    let host = without_password(purchases.shop.base());
    progress.enter(Phase::Burst, users as u64);
    let crowd = Arc::new(Crowd {
        orders,
        start: Barrier::new(users),
        arrivals,
        retry_for,
        progress: progress.clone(),
        purchases,
    });
    let shared = Arc::clone(&crowd);
    let buy = Transaction::new(Arc::new(move |user| Box::pin(Arc::clone(&shared).buy(user))));

    let mut config = GooseConfiguration::default();
    config.host = Some(host);
    config.users = Some(users);
    config.iterations = Some(1);
    config.increase_rate = Some("100000".to_owned());
    config.no_print_metrics = true;
    config.quiet = 1;
    let _quiet = Quiet::begin()?;
    let metrics = run(config, scenario!("buyer").register_transaction(buy)).await?;
    let requests: usize =
        metrics.requests.values().map(|counts| counts.success_count + counts.fail_count).sum();
    Ok((crowd.purchases.finish(), requests as u64))
}

/// What the users of a burst share.
struct Crowd {
    /// One for each user.
    orders: Vec<Order>,
    start: Barrier,
    arrivals: Option<Arrivals>,
    retry_for: Duration,
    progress: Progress,
    purchases: Purchases,
}

impl Crowd {
    async fn buy(self: Arc<Self>, user: &mut GooseUser) -> TransactionResult {
        let order = &self.orders[user.weighted_users_index];
        // goose starts its users one after the other.
        self.start.wait().await;
        match &self.arrivals {
            None => {}
            Some(Arrivals::Failover(arrivals)) => {
                let first = arrivals.wait().await;
                self.purchases.first_sent.get_or_init(|| first);
            }
            Some(Arrivals::At(times)) => {
                let start = *self.purchases.first_sent.get_or_init(|| Instant::now() + HEAD_START);
                tokio::time::sleep_until((start + times[user.weighted_users_index]).into()).await;
            }
        }
        let begun = Instant::now();
        for attempt in 0.. {
            let answer = self.purchases.send(user, order, attempt).await?;
            match answer.retry_pause() {
                Some(pause) if begun.elapsed() < self.retry_for => tokio::time::sleep(pause).await,
                _ => {
                    self.progress.answered(&answer);
                    break;
                }
            }
        }
        Ok(())
    }
}

/// Runs goose. A missed threshold is not an error: the metrics name it.
pub(crate) async fn run(mut config: GooseConfiguration, scenario: Scenario) -> anyhow::Result<GooseMetrics> {
    // goose opens its telnet controller by default. The WebSocket controller already needs `--websocket`.
    let needs_controller = config.no_autostart && !config.websocket;
    config.no_telnet |= config.telnet_host.is_none() && config.telnet_port.is_none() && !needs_controller;
    // Without cookies, goose builds one client instead of one for each user. That client sends nothing (see
    // `Purchases::send`), so it need not load CA certificates, which fails on a machine that has none.
    let client = GooseClientBuilder::new().without_cookies().accept_invalid_certs(true);
    let attack = GooseAttack::initialize_with_config(config)
        .and_then(|attack| attack.set_client_builder_without_cookies(client))
        .map_err(explain)?;
    match attack.register_scenario(scenario).execute().await {
        Ok(metrics) => Ok(metrics),
        Err(GooseError::ThresholdsFailed { metrics, .. }) => Ok(*metrics.0),
        Err(error) => Err(explain(error)),
    }
}

/// Returns the reason of an error, which goose's own messages leave out.
pub(crate) fn explain(error: GooseError) -> anyhow::Error {
    match error {
        GooseError::InvalidOption { detail, .. }
        | GooseError::InvalidHost { detail, .. }
        | GooseError::FeatureNotEnabled { detail, .. }
        | GooseError::NoScenarios { detail } => anyhow!(with_flags(&detail)),
        GooseError::Io(error) => error.into(),
        GooseError::Serde(error) => error.into(),
        error => anyhow!("{error}"),
    }
    .context("goose")
}

/// goose names the fields of its configuration, and people know the flags: `configuration.run_time` is `--run-time`.
fn with_flags(message: &str) -> String {
    let parts = message.split('`').map(|part| match part.strip_prefix("configuration.") {
        Some(field) => format!("--{}", field.replace('_', "-")),
        None => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join("`")
}
