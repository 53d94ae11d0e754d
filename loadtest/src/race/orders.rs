//! What happens after a purchase: its order is confirmed, as by a webhook, or cancelled.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use goose_k6::session::{Argument, Cookies, Exchange, Outgoing, Pending, Received};
use indexmap::IndexMap;

use super::client::{Buyer, Client, Meanwhile, Responses};
use super::finding::{Doubt, Sent};
use super::follow_up::{FollowUp, Scripted};
use super::plan::Plan;
use super::responses::{Kind, Readings, Response, Step, describe, is_accepted};
use super::script;
use super::template::{content_type, is_key_header, origin};

/// How often a confirmation is sent after a 5xx or 429. That outlasts the replies that the proxy loses.
const DELIVERIES_MAX: u32 = 7;

/// A purchase that has succeeded.
pub(super) struct Placed {
    pub(super) response: Arc<Response>,
    pub(super) placed_at: Instant,
    buyer: Buyer,
    /// Those of the purchase.
    headers: Vec<(String, String)>,
    received: Received,
    exchange: Exchange,
    /// Empty until they are needed. A script builds them once, because it may pay for the order.
    confirmations: Vec<FollowUp>,
}

/// The response to a follow-up.
#[derive(Debug, Clone, Default)]
pub(super) struct Reply {
    /// The name of the request.
    pub(super) request: String,
    pub(super) status: u16,
    pub(super) is_accepted: bool,
    pub(super) text: String,
}

impl Reply {
    pub(super) fn rejection(&self) -> Doubt {
        Doubt::Rejected { request: self.request.clone(), text: self.text.clone() }
    }
}

/// Lists each request once.
pub(super) fn sent(replies: &[Reply]) -> Vec<Sent> {
    let by_request = |reply: &Reply| {
        let is_accepted = replies.iter().any(|it| it.request == reply.request && it.is_accepted);
        (reply.request.clone(), (!is_accepted).then_some(reply.status))
    };
    let requests = IndexMap::<_, _>::from_iter(replies.iter().map(by_request));
    Vec::from_iter(requests.into_iter().map(|(request, only_status)| Sent { request, only_status }))
}

impl Placed {
    pub(super) fn new(
        response: Arc<Response>,
        buyer: &Buyer,
        request: &Outgoing,
        received: Received,
        exchange: Exchange,
    ) -> Self {
        let (buyer, headers) = (buyer.clone(), request.headers.clone());
        Self {
            response,
            placed_at: Instant::now(),
            buyer,
            headers,
            received,
            exchange,
            confirmations: Vec::new(),
        }
    }

    pub(super) fn was_confirmed(&self) -> bool {
        !self.confirmations.is_empty()
    }

    /// Each copy goes to the next instance of the shop.
    fn outgoing(&self, plan: &Plan, request: &FollowUp, copy: usize) -> Outgoing {
        let mut url = request.url.clone();
        if url.starts_with('/') {
            url.insert_str(0, &origin(&self.buyer.url(plan, copy)));
        }
        // The user's headers and cookies are only for the shop.
        let is_shop = plan.template.urls.iter().any(|own| origin(&self.buyer.fill(own)) == origin(&url));
        let inherited = self.headers.iter().filter(|(name, _)| is_shop && !name.starts_with("content-"));
        // With the purchase's key, the shop might replay that response, and do nothing.
        let new_key = || uuid::Uuid::new_v4().to_string();
        let inherited = inherited
            .map(|(name, it)| (name.clone(), if is_key_header(name) { new_key() } else { it.clone() }));
        let kind = (!request.body.is_empty())
            .then(|| ("content-type".to_owned(), content_type(&request.body).to_owned()));
        Outgoing {
            method: request.method.clone(),
            url,
            headers: inherited.chain(kind).chain(request.headers.clone()).collect(),
            body: request.body.clone().into(),
            cookies: if is_shop { self.buyer.cookies.clone() } else { Cookies::default() },
            ..Outgoing::default()
        }
    }
}

impl Client<'_> {
    /// Returns the new orders since the last call. A response that repeats an order is not one.
    pub(super) fn take_orders(&mut self, examples: &Responses) -> Vec<Placed> {
        let mut orders = std::mem::take(&mut self.log.placed);
        if orders.is_empty() {
            return orders;
        }
        let is_example = |it: &Arc<Response>| examples.iter().any(|example| Arc::ptr_eq(example, it));
        // Without the last buyers' "sold out", a sale to one of them would be taken for it.
        let placed = HashSet::<_>::from_iter(orders.iter().map(|it| Arc::as_ptr(&it.response)));
        let is_needed = |it: &Arc<Response>| {
            placed.contains(&Arc::as_ptr(it)) || matches!(it.step, Step::LateCart | Step::LateBuyer)
        };
        let new = self.log.responses.iter().filter(|it| is_needed(it) && !is_example(it)).cloned();
        let responses = Vec::from_iter(examples.iter().cloned().chain(new));
        let readings = Readings::of(&responses);
        let addresses =
            |some: Readings| HashSet::<_>::from_iter(some.iter().map(|it| Arc::as_ptr(&responses[it.index])));
        let sales = addresses(readings.likely_sales(!self.plan.refused_text.is_empty()));
        let second_orders = addresses(readings.only(|it| it.kind == Kind::SecondTicket));

        orders.sort_by_key(|it| !sales.contains(&Arc::as_ptr(&it.response)));
        orders.retain(|Placed { response, .. }| {
            // A retry's response may look different, but an early buyer cannot have got "sold out".
            let is_early = matches!(response.step, Step::First | Step::Repeat | Step::LostReply);
            let may_be_order = is_early || sales.contains(&Arc::as_ptr(response));
            second_orders.contains(&Arc::as_ptr(response))
                || (may_be_order && self.buyers_with_orders.insert(response.order.buyer))
        });
        orders
    }

    /// Sends the first confirmation of each order, and repeats it after an error, as a gateway does.
    pub(super) fn confirm(&mut self, mut orders: Vec<Placed>, meanwhile: Meanwhile) -> anyhow::Result<()> {
        let mut firsts = Vec::new();
        for order in orders.iter_mut().filter(|_| self.plan.confirms()) {
            firsts.push(self.confirmations(order)?.remove(0));
        }
        let mut open = Vec::from_iter(orders.iter().zip(&firsts));
        for delivery in 1..=DELIVERIES_MAX {
            let mut replies = self.follow_up(&open, None, meanwhile)?.into_iter();
            open.retain(|_| {
                let Some(reply) = replies.next().filter(|reply| !reply.is_accepted) else { return false };
                // A later delivery may be rejected because an earlier one has worked, despite its error.
                let is_error = matches!(reply.status, 429 | 500..);
                let has_failed = delivery == if is_error { DELIVERIES_MAX } else { 1 };
                self.log.mishaps.extend(has_failed.then(|| reply.rejection()));
                is_error && !has_failed
            });
            if open.is_empty() {
                break;
            }
            self.user.sleep(Duration::from_millis(200) * delivery)?;
        }
        self.first_order = self.first_order.take().or(orders.into_iter().next());
        Ok(())
    }

    pub(super) fn confirmations(&self, order: &mut Placed) -> anyhow::Result<Vec<FollowUp>> {
        if order.confirmations.is_empty() {
            order.confirmations = self.requests(order, "confirm", &self.plan.confirmations)?;
        }
        Ok(order.confirmations.clone())
    }

    pub(super) fn cancellations(&self, order: &Placed) -> anyhow::Result<Vec<FollowUp>> {
        self.requests(order, "cancel", self.plan.cancellation.as_slice())
    }

    /// Sends these requests at once.
    pub(super) fn follow_up(
        &self,
        requests: &[(&Placed, &FollowUp)],
        meeting_point: Option<&'static str>,
        meanwhile: Meanwhile,
    ) -> anyhow::Result<Vec<Reply>> {
        let start = |(copy, (order, request)): (usize, &(&Placed, &FollowUp))| {
            self.user.start(&Outgoing { meeting_point, ..order.outgoing(self.plan, request, copy) })
        };
        let mut pending = Vec::from_iter(requests.iter().enumerate().map(start));
        self.wait(&mut pending, meanwhile)?;
        let replies =
            pending.iter().map(Pending::exchange).zip(requests).map(|(exchange, (_, request))| Reply {
                request: request.name.clone(),
                status: exchange.status,
                is_accepted: is_accepted(&exchange),
                text: describe(&exchange, 300),
            });
        Ok(replies.collect())
    }

    /// Sends each request `copies` times, all together.
    pub(super) fn follow_up_together(
        &self,
        order: &Placed,
        requests: &[FollowUp],
        copies: usize,
    ) -> anyhow::Result<Vec<Reply>> {
        let together = Vec::from_iter(requests.iter().flat_map(|request| vec![(order, request); copies]));
        self.follow_up(&together, Some("the same order again"), &mut || Ok(()))
    }

    pub(super) fn follow_up_in_turn(
        &self,
        order: &Placed,
        requests: &[FollowUp],
    ) -> anyhow::Result<Vec<Reply>> {
        let replies =
            requests.iter().map(|request| self.follow_up(&[(order, request)], None, &mut || Ok(())));
        Ok(replies.collect::<anyhow::Result<Vec<_>>>()?.concat())
    }

    /// Builds an order's requests. As for the counts, a flag takes precedence over the script's `step`.
    fn requests(&self, order: &Placed, step: &str, flags: &[FollowUp]) -> anyhow::Result<Vec<FollowUp>> {
        let exchange = &order.exchange;
        let fill = |request: &FollowUp| {
            let filled = request.fill(&order.buyer, &String::from_utf8_lossy(&exchange.body));
            filled.map_err(|error| anyhow::anyhow!("{error}: {}", describe(exchange, 140)))
        };
        if !flags.is_empty() {
            return flags.iter().map(fill).collect::<Result<_, _>>().with_context(|| format!("--{step}"));
        }

        let mut arguments = order.buyer.for_script(self.plan);
        arguments.push(Argument::Response(Box::new(order.received.clone())));
        let requests = script::ask::<Vec<Scripted>>(self.user, step, arguments).and_then(|requests| {
            ensure!(!requests.is_empty(), "it must return a request, or a list of them");
            let build = |request| match request {
                Scripted::Line(line) => fill(&FollowUp::parse(&line)?),
                Scripted::Exact(request) => request.checked(),
            };
            requests.into_iter().map(build).collect()
        });
        requests.with_context(|| format!("{step}()"))
    }
}
