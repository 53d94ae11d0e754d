//! [`Recording`]: each request of a test with its time, for a report.
//!
//! The summary and the recording get a request at the same place, so they have the same requests. A request
//! takes 16 bytes here, because requests with the same name and answer share one [`Group`].

use std::collections::HashSet;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use reqwest::{Method, Url};

use crate::limits;
use crate::metrics::ms;

/// Stands for the names and the errors beyond their limits.
const OTHER: &str = "(other)";

/// The requests and the VUs of a test over time. Times count from the start of `setup`.
#[derive(Debug, Default)]
pub struct Recording {
    /// How long the test took. The rates of the summary are per this time.
    pub took: Duration,
    /// The requests, in the order of their answers.
    pub requests: Vec<Sample>,
    /// The seconds at which the number of working VUs has changed, and the new number.
    pub vus: Vec<(f64, usize)>,
    groups: IndexMap<String, Arc<Group>>,
    names: HashSet<String>,
    hosts: Vec<Url>,
    /// The key of the last group. It is kept to save an allocation for each request.
    key: String,
}

/// One request.
#[derive(Debug, Clone, Copy)]
pub struct Sample {
    /// When it was answered, in seconds.
    pub at_s: f32,
    /// Its position in [`Recording::groups`].
    pub group: u32,
    /// Its `http_req_duration`.
    pub ms: f64,
}

/// What several requests have in common.
#[derive(Debug)]
#[non_exhaustive]
pub struct Group {
    /// The HTTP method.
    pub method: String,
    /// The tag `name`, or the path.
    pub name: String,
    /// 0 if there was no response.
    pub status: u16,
    /// Why the requests count in `http_req_failed`.
    pub error: Option<String>,
}

/// A request that has ended.
pub(crate) struct Ended<'a> {
    pub(crate) method: &'a str,
    pub(crate) name: Option<&'a str>,
    /// `None` if the request could not be sent.
    pub(crate) url: Option<&'a Url>,
    pub(crate) status: u16,
    pub(crate) error: Option<&'a str>,
    pub(crate) time: Duration,
}

impl Recording {
    /// Returns the groups that the requests refer to.
    pub fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.values().map(Arc::as_ref)
    }

    /// Returns the first servers that have got a request, such as `http://127.0.0.1:8080`.
    pub fn hosts(&self) -> Vec<String> {
        self.hosts.iter().map(|url| url.origin().ascii_serialization()).collect()
    }

    /// Adds a request, and returns its group.
    pub(crate) fn add(&mut self, at: Duration, request: &Ended) -> &Arc<Group> {
        let Ended { url, status, time, .. } = *request;
        self.add_host(url);
        let name = self.limited(request.name.or(url.map(Url::path)).unwrap_or("(not sent)"));
        let method = if Method::from_bytes(request.method.as_bytes()).is_ok() { request.method } else { "?" };
        let group = self.group(method, name, status, request.error);
        self.requests.push(Sample { at_s: at.as_secs_f32(), group: group as u32, ms: ms(time) });
        &self.groups[group]
    }

    pub(crate) fn change_vus(&mut self, at: Duration, change: isize) {
        let vus = self.vus.last().map_or(0, |last| last.1).saturating_add_signed(change);
        self.vus.push((at.as_secs_f64(), vus));
    }

    /// Returns the position of a group, and creates it if it is new.
    fn group(&mut self, method: &str, name: &str, status: u16, error: Option<&str>) -> usize {
        self.key.clear();
        let _ = write!(self.key, "{method} {status} {error:?} {name}");
        match self.groups.get_index_of(&self.key) {
            Some(position) => position,
            // The text of an error can differ for each request.
            None if self.groups.len() >= limits::REPORT_GROUPS && error.is_some_and(|it| it != OTHER) => {
                self.group(method, name, status, Some(OTHER))
            }
            None => {
                let method = method.into();
                let name = name.into();
                let error = error.map(Into::into);
                self.groups.insert_full(self.key.clone(), Arc::new(Group { method, name, status, error })).0
            }
        }
    }

    /// A script can have an id in each URL, so the names have a limit.
    fn limited<'a>(&mut self, name: &'a str) -> &'a str {
        if self.names.contains(name) {
            return name;
        }
        if self.names.len() >= limits::REPORT_NAMES || name.trim().is_empty() {
            return OTHER;
        }
        self.names.insert(name.to_owned());
        name
    }

    fn add_host(&mut self, url: Option<&Url>) {
        let is_new = |url: &&Url| {
            self.hosts.iter().all(|seen| (seen.host_str(), seen.port()) != (url.host_str(), url.port()))
        };
        if let Some(url) = url.filter(is_new)
            && self.hosts.len() < limits::REPORT_HOSTS
        {
            self.hosts.push(url.clone());
        }
    }
}
