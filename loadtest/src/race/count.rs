//! [`Counter`]: reads the number of tickets or charges in the shop's own records.
//!
//! No error shows a URL, a command or its output, because each may contain a password.

use std::cell::Cell;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use goose_k6::session::{Cookies, Outgoing, User};
use regex::regex;
use ticketing_types::plural;
use tokio::runtime::Handle;

use super::client::Buyer;
use super::plan::{Plan, Source};
use super::responses::{Json, one_line};
use super::template::origin;
use super::{script, shell};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const SETTLE_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    Ticket,
    Charge,
}

pub(super) struct Counter<'a> {
    unit: Unit,
    source: &'a Source,
    user: &'a User<'a>,
    plan: &'a Plan,
    /// Runs the commands. They are killed when it stops, as it does after a signal.
    runtime: &'a Handle,
    cookies: Cookies,
    /// The count when the round began.
    pub(super) before: i64,
    /// What a case has added to the count, and does not belong to the totals.
    pub(super) ignored: i64,
    /// Whether the count has changed during a wait.
    pub(super) was_late: Cell<bool>,
}

impl Unit {
    /// Returns the noun, the flag and the script's step.
    fn names(self) -> [&'static str; 3] {
        match self {
            Self::Ticket => ["ticket", "count", "countTickets"],
            Self::Charge => ["charge", "charges", "countCharges"],
        }
    }
}

impl<'a> Counter<'a> {
    /// Reads the first count. Returns `None` if the plan has none.
    pub(super) fn start(
        unit: Unit,
        user: &'a User<'a>,
        plan: &'a Plan,
        runtime: &'a Handle,
    ) -> anyhow::Result<Option<Self>> {
        let source = if unit == Unit::Ticket { &plan.tickets } else { &plan.charges };
        let Some(source) = source else { return Ok(None) };
        let counter = Self {
            unit,
            source,
            user,
            plan,
            runtime,
            cookies: Cookies::default(),
            before: 0,
            ignored: 0,
            was_late: false.into(),
        };
        Ok(Some(Self { before: counter.read()?, ..counter }))
    }

    /// Returns how far the count has risen in this round.
    pub(super) fn read(&self) -> anyhow::Result<i64> {
        let [_, flag, step] = self.unit.names();
        let (text, description) = match self.source {
            Source::Script => (script::ask(self.user, step, Vec::new())?, format!("the result of {step}()")),
            Source::Command(command) => {
                let output = self.run(command.clone()).with_context(|| format!("--{flag}-command"))?;
                (output, format!("the output of --{flag}-command"))
            }
            Source::Url(url) => match url.split_once('#').unwrap_or((url, "")) {
                (url, "") => (self.get(url)?, format!("the {flag} response")),
                (url, path) => {
                    (select(&self.get(url)?, path), format!("the field after # in the {flag} URL"))
                }
            },
        };
        Ok(parse(&text, &description, self.source, self.unit)? - self.before - self.ignored)
    }

    /// Waits until the count is stable. It waits longer while something is missing, and for an excess of
    /// charges, which the shop may still refund.
    pub(super) fn settle(&self, expected: i64) -> anyhow::Result<i64> {
        let may_change = |count| count < expected || (self.unit == Unit::Charge && count > expected);
        self.poll(|count| Some(if may_change(count) { self.plan.long_wait() } else { self.plan.count_wait }))
    }

    /// Like [`Self::settle`], but returns as soon as the count has reached `expected`.
    pub(super) fn reach(&self, expected: i64) -> anyhow::Result<i64> {
        self.poll(|count| (count < expected).then(|| self.plan.long_wait()))
    }

    /// Waits only while the count exceeds `expected`.
    pub(super) fn await_refunds(&self, expected: i64) -> anyhow::Result<i64> {
        self.poll(|count| (count > expected).then(|| self.plan.long_wait()))
    }

    /// Reads the count until it has been stable for as long as `wait_for` says, or that returns `None`.
    pub(super) fn poll(&self, wait_for: impl Fn(i64) -> Option<Duration>) -> anyhow::Result<i64> {
        let mut count = self.read()?;
        let started_at = Instant::now();
        let mut changed_at = started_at;
        let mut longest_pause = Duration::ZERO;
        while let Some(wait) = wait_for(count) {
            let [noun, ..] = self.unit.names();
            ensure!(started_at.elapsed() < SETTLE_TIMEOUT, "the {noun} count was not stable after 2 minutes");
            self.user.sleep(POLL_INTERVAL)?;
            let pause = changed_at.elapsed();
            let next = self.read()?;
            if next != count {
                self.was_late.set(true);
                count = next;
                changed_at = Instant::now();
                longest_pause = longest_pause.max(pause);
            } else if pause >= wait.max(2 * longest_pause) {
                break;
            }
        }
        Ok(count)
    }

    fn run(&self, command: String) -> anyhow::Result<String> {
        let task = self
            .runtime
            .spawn(async move { shell::run_shell(&command, Stdio::piped(), shell::TIMEOUT).await });
        Ok(String::from_utf8_lossy(&futures::executor::block_on(task)??).into_owned())
    }

    fn get(&self, url: &str) -> anyhow::Result<String> {
        let template = &self.plan.template;
        // The user's headers and cookies are only for the shop.
        let is_shop = template.urls.iter().any(|own| origin(own) == origin(url));
        let headers = template
            .headers
            .iter()
            .filter(|(name, it)| is_shop && !it.is_empty() && !name.starts_with("content-"));
        let request = Outgoing {
            method: "GET".to_owned(),
            url: url.to_owned(),
            headers: headers.map(|(name, value)| (name.clone(), Buyer::new(1, 1, 1).fill(value))).collect(),
            cookies: self.cookies.clone(),
            stops_at_redirect: true,
            ..Outgoing::default()
        };
        let mut pending = [self.user.start(&request)];
        self.user.wait(&mut pending, None)?;

        let response = pending[0].exchange();
        let [_, flag, _] = self.unit.names();
        match response.status {
            200 => Ok(String::from_utf8_lossy(&response.body).into_owned()),
            0 => bail!("the {flag} URL returned no response instead of 200"),
            status => bail!("the {flag} URL returned {status} instead of 200"),
        }
    }
}

/// Returns the JSON value at a path such as `event.sold`. `length` counts the items of a list.
fn select(body: &str, path: &str) -> String {
    let step = |json: Json, name: &str| match (&json, name) {
        (Json::List(items), "length") => Some(Json::Text(items.len().to_string())),
        _ => json.get(name).cloned(),
    };
    let value = Json::parse(body).and_then(|json| path.split('.').try_fold(json, step));
    value.as_ref().and_then(Json::as_text).unwrap_or_default().to_owned()
}

/// Returns the only number of a JSON text, or of a table as psql and sqlite3 print it.
fn parse(text: &str, description: &str, source: &Source, unit: Unit) -> anyhow::Result<i64> {
    let json = Json::parse(text);
    let is_number = |text: &str| regex!("^-?[0-9.]+$").is_match(text);
    // Each number with its path. A table has remarks in brackets, such as "(1 row)".
    let numbers: Vec<(String, String)> = match &json {
        Some(json) => json
            .leaves()
            .into_iter()
            .map(|(path, it)| (path, it.to_text()))
            .filter(|(_, it)| is_number(it))
            .collect(),
        None => {
            let table = regex!(r"\(.*?\)").replace_all(text, "");
            let lines = table.split(['\r', '\n']).filter(|line| regex!(r"(?-u:\b\d)").is_match(line));
            lines.map(|line| (String::new(), line.to_owned())).collect()
        }
    };
    if let [(_, number)] = &numbers[..] {
        let number = number.trim_matches(|c: char| c.is_whitespace() || "|│\"".contains(c));
        let integer = number.strip_suffix(".0").unwrap_or(number);
        if let Ok(integer) = integer.parse::<i64>()
            && integer.unsigned_abs() < 10_u64.pow(15)
        {
            return Ok(integer);
        }
    }

    let found = if numbers.len() == 1 {
        String::new()
    } else {
        format!(", but has {}", plural(numbers.len(), "number"))
    };
    let paths = Vec::from_iter(numbers.iter().map(|(path, _)| path.replacen('.', "#", 1))).join(" or ");
    let append = |choices: &str| {
        format!("; append the {} count's field to the URL: {}", unit.names()[0], one_line(choices, 140))
    };
    let advice = match (source, &json) {
        (Source::Command(_), _) if numbers.is_empty() => {
            "; in SQL, the sum of no rows is NULL, so use coalesce(sum(…), 0)".to_owned()
        }
        (Source::Url(_), Some(Json::List(_))) => append("#length"),
        (Source::Url(_), Some(Json::Object(_))) if !numbers.is_empty() => append(&paths),
        _ => String::new(),
    };
    bail!("{description} must be a single integer{found}{advice}")
}
