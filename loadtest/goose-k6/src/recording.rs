//! [`Recording`]: each request of a test with its time, for a report.
//!
//! `Transfer::record` adds a request to both the metrics and the recording, so they agree. A request takes
//! 16 bytes here, because requests with the same name and result share one [`Group`].

use std::collections::HashSet;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use reqwest::{Method, Url};

use crate::limits;
use crate::metrics::ms;

/// Replaces new request names and error messages once their limit is reached.
const OTHER: &str = "(other)";

/// The requests and the virtual users (VUs) of a test over time. Times count from the start of `setup`.
#[derive(Debug, Default)]
pub struct Recording {
    /// The test duration, which is also the denominator of the summary's rates.
    pub took: Duration,
    /// The requests, in order of completion.
    pub requests: Vec<Sample>,
    /// Each change in the number of active VUs: the time in seconds, and the new number.
    pub vus: Vec<(f64, usize)>,
    groups: IndexMap<String, Arc<Group>>,
    /// The distinct request names so far.
    names: HashSet<String>,
    /// The first URL requested from each server, up to [`limits::REPORT_HOSTS`].
    hosts: Vec<Url>,
    /// A reusable buffer for the group key, which saves an allocation per request.
    key: String,
}

/// One request.
#[derive(Debug, Clone, Copy)]
pub struct Sample {
    /// When it finished, in seconds.
    pub at_s: f32,
    /// Its position in [`Recording::groups`].
    pub group: u32,
    /// Its `http_req_duration`.
    pub ms: f64,
}

/// The method, name and result that several requests share.
#[derive(Debug)]
pub struct Group {
    /// The HTTP method.
    pub method: String,
    /// The tag `name`, or the path.
    pub name: String,
    /// 0 if there was no response.
    pub status: u16,
    /// Why the requests failed, or `None` if they succeeded.
    pub error: Option<String>,
}

/// A request to be added to the recording.
pub(crate) struct FinishedRequest<'a> {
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

    /// Returns the first few origins that requests went to, such as `http://127.0.0.1:8080`.
    pub fn hosts(&self) -> Vec<String> {
        self.hosts.iter().map(|url| url.origin().ascii_serialization()).collect()
    }

    /// Adds a request, and returns its group.
    pub(crate) fn add(&mut self, at: Duration, request: &FinishedRequest) -> &Arc<Group> {
        let FinishedRequest { url, status, time, .. } = *request;
        if let Some(url) = url {
            self.add_host(url);
        }

        let name = request.name.or(url.map(Url::path)).unwrap_or("(not sent)");
        let name = self.limit_name(name);
        let method = if Method::from_bytes(request.method.as_bytes()).is_ok() { request.method } else { "?" };
        let group = self.group_index(method, name, status, request.error);
        self.requests.push(Sample { at_s: at.as_secs_f32(), group: group as u32, ms: ms(time) });
        &self.groups[group]
    }

    /// Records that the number of active VUs rose or fell by `change`.
    pub(crate) fn change_vus(&mut self, at: Duration, change: isize) {
        let vus = self.vus.last().map_or(0, |&(_, count)| count).saturating_add_signed(change);
        self.vus.push((at.as_secs_f64(), vus));
    }

    /// Returns the position of a group, and creates it if it is new.
    fn group_index(&mut self, method: &str, name: &str, status: u16, error: Option<&str>) -> usize {
        self.key.clear();
        let _ = write!(self.key, "{method} {status} {error:?} {name}");
        match self.groups.get_index_of(&self.key) {
            Some(position) => position,
            // Error texts can be unique to a request, so beyond the limit they are merged.
            None if self.groups.len() >= limits::REPORT_GROUPS && error.is_some_and(|text| text != OTHER) => {
                self.group_index(method, name, status, Some(OTHER))
            }
            None => {
                let group =
                    Group { method: method.into(), name: name.into(), status, error: error.map(Into::into) };
                let (position, _) = self.groups.insert_full(self.key.clone(), Arc::new(group));
                position
            }
        }
    }

    /// Limits the number of distinct names, because a script may put an id in each URL.
    fn limit_name<'a>(&mut self, name: &'a str) -> &'a str {
        if self.names.contains(name) {
            return name;
        }
        if self.names.len() >= limits::REPORT_NAMES || name.trim().is_empty() {
            return OTHER;
        }
        self.names.insert(name.to_owned());
        name
    }

    fn add_host(&mut self, url: &Url) {
        let is_known =
            self.hosts.iter().any(|host| host.host_str() == url.host_str() && host.port() == url.port());
        if !is_known && self.hosts.len() < limits::REPORT_HOSTS {
            self.hosts.push(url.clone());
        }
    }
}
