//! [`Client`]: takes a buyer's earlier steps, sends the purchase, retries it, and logs the responses.

use std::cell::Cell;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use goose_k6::session::{Argument, Cookies, Exchange, Outgoing, Pending, Received, Returned, User};
use indexmap::IndexMap;
use serde_json::json;

use super::finding::{Doubt, Redirected};
use super::orders::Placed;
use super::plan::{Plan, RoundKind};
use super::responses::{Move, Order, Response, ScriptSays, Step, describe};
use super::script;
use super::template::origin;

/// How often a [`Meanwhile`] runs.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const RETRIES_MAX: usize = 10;
/// A 500 that stays may be the shop's way to refuse.
const RETRIES_AFTER_500_MAX: usize = 3;

pub(super) type Responses = Vec<Arc<Response>>;
/// Work to do repeatedly during a wait.
pub(super) type Meanwhile<'a> = &'a mut dyn FnMut() -> anyhow::Result<()>;

#[derive(Clone)]
pub(super) struct Buyer {
    pub(super) order: Order,
    /// Its number for the shop. One buyer's tabs share it, but count as different buyers in `order`.
    number: i64,
    key: String,
    pub(super) cookies: Cookies,
}

/// A buyer's purchase, which can be sent several times.
pub(super) struct Purchase {
    buyer: Buyer,
    /// The request, or the response with which an earlier step has rejected the buyer.
    request: Result<Outgoing, Exchange>,
    times_sent: Cell<usize>,
}

/// When a purchase is sent again.
#[derive(Clone, Copy)]
pub(super) struct Retries {
    /// Whether a missing response is retried. That is safe once the shop has repeated an id.
    pub(super) after_silence: bool,
    pub(super) max: usize,
}

/// What one thread's buyers have seen.
#[derive(Default)]
pub(super) struct Log {
    pub(super) responses: Responses,
    /// What kept a purchase or a step from ending as planned.
    pub(super) mishaps: Vec<Doubt>,
    /// The successes that may still need their confirmation.
    pub(super) placed: Vec<Placed>,
}

pub(super) struct Client<'a> {
    pub(super) user: &'a User<'a>,
    pub(super) plan: &'a Plan,
    kind: RoundKind,
    pub(super) log: Log,
    /// Cleared if all retries of one buyer have failed, so that the next buyers make none.
    pub(super) retries_help: bool,
    /// The shortest time that a new purchase has taken alone.
    pub(super) purchase_time: Option<Duration>,
    pub(super) buyers_with_orders: HashSet<i64>,
    pub(super) first_order: Option<Placed>,
}

impl Buyer {
    pub(super) fn new(number: i64, seat: i64, quantity: i64) -> Self {
        let key = uuid::Uuid::new_v4().to_string();
        Self { order: Order { buyer: number, seat, quantity }, number, key, cookies: Cookies::default() }
    }

    /// Returns the same user with a new key and, if it chooses its seat, a lower one.
    pub(super) fn in_tab(&self, tab: i64) -> Self {
        let order = Order { buyer: -1 - tab, seat: self.order.seat - tab, ..self.order };
        Self { order, key: uuid::Uuid::new_v4().to_string(), ..self.clone() }
    }

    /// Returns the first arguments of a script's step.
    pub(super) fn for_script(&self, plan: &Plan) -> Vec<Argument> {
        let (Order { seat, quantity, .. }, url) = (self.order, self.url(plan, 0));
        let buyer = json!({
            "number": self.number, "seat": seat, "quantity": quantity, "key": self.key,
            "url": url, "origin": origin(&url),
        });
        vec![Argument::Json(buyer), Argument::Cookies(self.cookies.clone())]
    }

    /// Replaces the placeholders.
    pub(super) fn fill(&self, text: &str) -> String {
        let Order { seat, quantity, .. } = self.order;
        let numbers = [("{buyer}", self.number), ("{seat}", seat), ("{quantity}", quantity)];
        let filled =
            numbers.iter().fold(text.to_owned(), |text, (name, it)| text.replace(name, &it.to_string()));
        filled.replace("{key}", &self.key)
    }

    /// Each attempt goes to the next instance of the shop.
    pub(super) fn url(&self, plan: &Plan, attempt: usize) -> String {
        let urls = &plan.template.urls;
        self.fill(&urls[(self.order.buyer.unsigned_abs() as usize + attempt) % urls.len()])
    }
}

impl Retries {
    pub(super) fn usual(after_silence: bool) -> Self {
        Self { after_silence, max: RETRIES_MAX }
    }
}

impl Log {
    /// Records a step's error, after which the round continues.
    pub(super) fn attempt<T>(&mut self, result: anyhow::Result<T>) -> Option<T> {
        result.map_err(|error| self.mishaps.push(Doubt::StepFailed(script::summary(&error)))).ok()
    }
}

impl<'a> Client<'a> {
    pub(super) fn new(user: &'a User<'a>, plan: &'a Plan, kind: RoundKind) -> Self {
        Self {
            user,
            plan,
            kind,
            log: Log::default(),
            retries_help: true,
            purchase_time: None,
            buyers_with_orders: HashSet::new(),
            first_order: None,
        }
    }

    /// Builds the purchase, and lets the script take its earlier steps.
    pub(super) fn prepare(&mut self, buyer: Buyer) -> anyhow::Result<Purchase> {
        let template = &self.plan.template;
        let url = buyer.url(self.plan, 0);
        let body = buyer.fill(&template.body);
        let mut headers = IndexMap::from([("idempotency-key".to_owned(), buyer.key.clone())]);
        headers.extend(template.headers.iter().map(|(name, value)| (name.clone(), buyer.fill(value))));

        let request = if self.plan.script.prepare {
            self.run_script(
                &buyer,
                json!({ "method": template.method, "url": url, "body": body, "headers": headers }),
            )?
        } else {
            let json = ("content-type".to_owned(), "application/json".to_owned());
            let headers = [json].into_iter().chain(headers).collect();
            Ok(Outgoing {
                method: template.method.clone(),
                url,
                headers,
                body: body.into(),
                ..Outgoing::default()
            })
        };
        let request = request.map(|request| {
            // The last value of a header counts, and an empty one removes it.
            let headers = IndexMap::<_, _>::from_iter(
                request.headers.into_iter().map(|(name, it)| (name.to_lowercase(), it)),
            );
            let headers = headers.into_iter().filter(|(_, value)| !value.is_empty()).collect();
            Outgoing { headers, cookies: buyer.cookies.clone(), ..request }
        });
        Ok(Purchase { buyer, request, times_sent: Cell::new(0) })
    }

    fn run_script(
        &mut self,
        buyer: &Buyer,
        purchase: serde_json::Value,
    ) -> anyhow::Result<Result<Outgoing, Exchange>> {
        let url = buyer.url(self.plan, 0);
        let mut arguments = buyer.for_script(self.plan);
        arguments.push(Argument::Json(purchase));
        let returned = script::call(self.user, "prepare", arguments);

        let redirects: Vec<Vec<(u16, String)>> = script::ask(self.user, "takeRedirects", Vec::new())?;
        let moves = redirects
            .iter()
            .filter_map(|it| Move::in_redirects(it))
            .filter(|_| self.kind != RoundKind::ResetCheck);
        self.log.mishaps.extend(moves.map(|to| Doubt::Redirected(Redirected::TaggedSteps, to)));

        match returned? {
            Returned::Request(mut request) => {
                if request.url.starts_with('/') {
                    request.url.insert_str(0, &origin(&url));
                }
                Ok(Ok(request))
            }
            Returned::Response(rejection) => {
                let is_lost = self.read(buyer, &rejection, Step::First, ScriptSays::Nothing).is_lost();
                ensure!(!is_lost, "an earlier step got {}", describe(&rejection, 140));
                Ok(Err(*rejection))
            }
            Returned::Json(_) => {
                bail!("prepare() must return nothing, or the response that rejects the buyer")
            }
        }
    }

    /// Buys alone.
    pub(super) fn buy(&mut self, buyer: Buyer, step: Step, retries: Retries) -> anyhow::Result<Responses> {
        let purchase = self.prepare(buyer)?;
        self.send_retrying(&purchase, step, retries)
    }

    pub(super) fn send_retrying(
        &mut self,
        purchase: &Purchase,
        step: Step,
        retries: Retries,
    ) -> anyhow::Result<Responses> {
        let first = self.send(&[purchase], step, None)?;
        self.retry(purchase, first, retries)
    }

    /// Sends these purchases at once. With a meeting point, they also wait for those of the other threads.
    pub(super) fn send(
        &mut self,
        purchases: &[&Purchase],
        step: Step,
        meeting_point: Option<&'static str>,
    ) -> anyhow::Result<Responses> {
        let started_at = Instant::now();
        let mut requests = Vec::from_iter(purchases.iter().filter_map(|it| self.start(it, meeting_point)));
        self.user.wait(&mut requests, None)?;
        let time = started_at.elapsed();
        let responses = self.receive(purchases, requests, step)?;
        if let [response] = &responses[..]
            && response.is_success()
            && response.retry == 0
        {
            self.purchase_time = Some(self.purchase_time.map_or(time, |earlier| earlier.min(time)));
        }
        Ok(responses)
    }

    /// Sends a double click, and up to this many more copies at equal intervals while it is in flight.
    pub(super) fn send_spread(
        &mut self,
        purchase: &Purchase,
        copies: u32,
        meeting_point: Option<&'static str>,
    ) -> anyhow::Result<Responses> {
        let mut requests = Vec::from_iter((0..2).filter_map(|_| self.start(purchase, meeting_point)));
        let mut count = 2;
        for copy in 0..copies {
            if self.user.wait(&mut requests, self.purchase_time.map(|time| time / (copies + 1)))? && copy > 0
            {
                break;
            }
            requests.extend(self.start(purchase, None));
            count += 1;
        }
        self.user.wait(&mut requests, None)?;
        self.receive(&vec![purchase; count], requests, Step::First)
    }

    pub(super) fn send_while(
        &mut self,
        purchase: &Purchase,
        step: Step,
        meanwhile: Meanwhile,
    ) -> anyhow::Result<Responses> {
        let mut requests = Vec::from_iter(self.start(purchase, None));
        self.wait(&mut requests, meanwhile)?;
        self.receive(&[purchase], requests, step)
    }

    pub(super) fn wait(&self, requests: &mut [Pending], meanwhile: Meanwhile) -> anyhow::Result<()> {
        while !self.user.wait(requests, Some(POLL_INTERVAL))? {
            meanwhile()?;
        }
        Ok(())
    }

    /// Returns the responses `first`, and those of the retries that they need.
    pub(super) fn retry(
        &mut self,
        purchase: &Purchase,
        first: Responses,
        retries: Retries,
    ) -> anyhow::Result<Responses> {
        let step = first[0].step;
        self.retry_with(first, retries, |client, retry| {
            // The first retry is another burst. Later ones are spread out, so that a busy shop can respond.
            let meeting_point = (retry == 1 && step == Step::FinalBurst).then_some("the first retry");
            client.send(&[purchase], step, meeting_point)
        })
    }

    /// Like [`Self::retry`]. `resend` gets the number of the retry, and sends it.
    pub(super) fn retry_with(
        &mut self,
        mut responses: Responses,
        retries: Retries,
        mut resend: impl FnMut(&mut Self, usize) -> anyhow::Result<Responses>,
    ) -> anyhow::Result<Responses> {
        let needs_retry = |response: &Arc<Response>| match response.status {
            0 => retries.after_silence,
            status => !response.is_named && (status == 429 || status >= 500),
        };
        let step = responses[0].step;
        // An error after a lost payment reply concerns only that buyer.
        let is_own_problem = step == Step::LostReply;
        let mut may_retry = self.retries_help || is_own_problem;
        let mut retry = 0;
        while may_retry && responses.iter().all(needs_retry) {
            retry += 1;
            // The buyers of the first burst retry one by one, so their pauses would add up.
            if retry > 1 || step != Step::FirstBurst {
                self.user.sleep(Duration::from_millis(rand::random_range(150..250)) * retry as u32)?;
            }
            responses.extend(resend(self, retry)?);

            let last = &responses[responses.len() - 1];
            let max = if last.status == 500 { retries.max.min(RETRIES_AFTER_500_MAX) } else { retries.max };
            may_retry = !needs_retry(last) || retry < max;
            if !is_own_problem {
                self.retries_help = may_retry;
            }
        }
        Ok(responses)
    }

    fn start(&self, purchase: &Purchase, meeting_point: Option<&'static str>) -> Option<Pending> {
        let mut request = Outgoing { meeting_point, ..purchase.request.as_ref().ok()?.clone() };
        let attempt = purchase.times_sent.replace(purchase.times_sent.get() + 1);
        if request.url == purchase.buyer.url(self.plan, 0) {
            request.url = purchase.buyer.url(self.plan, attempt);
        }
        Some(self.user.start(&request))
    }

    /// `requests` has one for each purchase that was not rejected earlier.
    fn receive(
        &mut self,
        purchases: &[&Purchase],
        requests: Vec<Pending>,
        step: Step,
    ) -> anyhow::Result<Responses> {
        // All threads send the final burst at once.
        let batch = if step == Step::FinalBurst { usize::MAX } else { self.log.responses.len() };
        let mut requests = requests.into_iter();
        let mut responses = Vec::new();
        let has_follow_ups =
            (self.plan.confirms() || self.plan.cancels()) && !matches!(step, Step::LateRetry | Step::Return);
        for Purchase { buyer, request, times_sent } in purchases {
            let complete = |mut response: Response| {
                (response.retry, response.batch) = (times_sent.get().saturating_sub(1), batch);
                Arc::new(response)
            };
            responses.push(match request {
                Err(rejection) => {
                    complete(self.read(buyer, rejection, step, ScriptSays::EarlierStepRejected))
                }
                Ok(request) => {
                    let pending = requests.next().expect("a request was started");
                    let (exchange, received) = (pending.exchange(), pending.into_received());
                    let says = self.ask_script(&exchange, &received)?;
                    let response = complete(self.read(buyer, &exchange, step, says));
                    self.log.mishaps.extend(exchange.has_timed_out.then_some(Doubt::TimedOut));
                    if has_follow_ups && response.is_success() {
                        self.log.placed.push(Placed::new(
                            response.clone(),
                            buyer,
                            request,
                            received,
                            exchange,
                        ));
                    }
                    response
                }
            });
        }
        self.log.responses.extend(responses.iter().cloned());
        Ok(responses)
    }

    fn ask_script(&self, exchange: &Exchange, received: &Received) -> anyhow::Result<ScriptSays> {
        if !self.plan.script.is_sale || !(1..500).contains(&exchange.status) {
            return Ok(ScriptSays::Nothing);
        }
        let is_sale = script::ask(self.user, "isSale", vec![Argument::Response(Box::new(received.clone()))])?;
        Ok(if is_sale { ScriptSays::Sale } else { ScriptSays::NoSale })
    }

    fn read(&self, buyer: &Buyer, exchange: &Exchange, step: Step, says: ScriptSays) -> Response {
        Response::new(self.plan, exchange, buyer.order, &buyer.key, step, says)
    }
}
