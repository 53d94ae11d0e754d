//! The goose attack of a test: one goose user for each VU.
//!
//! A user runs one transaction, which sends the requests of its VU until the test ends. `GooseUser::request` can send only
//! one request at a time, and measures from its call. So the user sends those of `http.batch`, of `http.asyncRequest` and of a
//! meeting point with their own client, and then reports them to goose as custom requests.

use std::pin::pin;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use goose::client::GooseClientBuilder;
use goose::config::GooseConfiguration;
use goose::goose::GooseResponse;
use goose::prelude::*;
use reqwest::{Client, Method, Request, RequestBuilder};
use tokio::runtime::Builder;
use tokio::sync::mpsc;

use crate::failure::{Exit, Failure};
use crate::http::{Caller, Departure, Expected, Job, NoResponse, Queue, Reading, Reply, Users, is_expected};
use crate::test::{self, Test, Worker};

/// The methods that `GooseUser::request` accepts.
const METHODS: [Method; 6] =
    [Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE, Method::HEAD];

/// Starts goose on separate threads, and waits until all users are ready.
pub(crate) fn start_goose(test: &Arc<Test>, count: usize) -> Result<(Users, Worker), Failure> {
    let failed = |why: String| Exit::Other.because(format!("goose: {why}"));
    let (ready, queues) = std::sync::mpsc::channel();
    let transaction = Transaction::new(Arc::new(move |user| {
        // goose would log each failed request a second time.
        log::set_max_level(log::LevelFilter::Off);
        let (queue, jobs) = mpsc::unbounded_channel();
        let _ = ready.send(queue);
        Box::pin(serve(user, jobs))
    }));
    let goose = test.spawn(move |test| {
        attack(count, &test.args.report_file, transaction).map_err(|error| match error {
            GooseError::InvalidOption { value, detail, .. } => failed(format!("{value}: {detail}")),
            GooseError::Io(error) => failed(error.to_string()),
            error => failed(error.to_string()),
        })
    })?;
    let queues: Vec<Queue> = queues.iter().take(count).collect();
    if queues.len() < count {
        return test::join(goose).and(Err(failed("not all users have started".to_owned())));
    }
    Ok((Users::new(queues, !test.args.report_file.is_empty()), goose))
}

fn attack(users: usize, report_files: &[String], transaction: Transaction) -> Result<(), GooseError> {
    let mut config = GooseConfiguration::default();
    // goose requires a host, but each request has a whole URL.
    config.host = Some("http://k6-script.invalid".to_owned());
    config.users = Some(users);
    config.iterations = Some(1);
    config.increase_rate = Some("1000000".to_owned());
    config.report_file = report_files.to_vec();
    // A page that is rendered from the JSON report needs this data for its charts.
    config.report_graph_data = !report_files.is_empty();
    config.no_metrics = report_files.is_empty();
    config.no_transaction_metrics = true;
    config.no_scenario_metrics = true;
    config.no_print_metrics = true;
    config.no_telnet = true;
    config.quiet = 1;
    // Each request replaces this client, so it need not load CA certificates.
    let unused = GooseClientBuilder::new().without_cookies().accept_invalid_certs(true);
    // The other half of the processors is for the JavaScript.
    let threads = thread::available_parallelism().map_or(1, |count| count.get().div_ceil(2));
    let mut runtime = if threads == 1 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    runtime.worker_threads(threads).enable_all().build()?.block_on(async {
        let attack =
            GooseAttack::initialize_with_config(config)?.set_client_builder_without_cookies(unused)?;
        attack
            .register_scenario(scenario!("script").register_transaction(transaction))
            .execute()
            .await
            .map(drop)
    })
}

async fn serve(
    user: &mut GooseUser,
    mut jobs: mpsc::UnboundedReceiver<Option<Box<Job>>>,
) -> TransactionResult {
    let mut open = FuturesUnordered::new();
    loop {
        tokio::select! {
            job = jobs.recv() => {
                let Some(job) = job.flatten() else { return Ok(()) };
                let is_alone = job.is_blocking && job.departure.is_none() && open.is_empty();
                if is_alone && METHODS.contains(job.request.method()) {
                    send_alone(user, *job).await?;
                } else {
                    open.push(Box::pin(send_concurrently(*job)));
                }
            }
            Some(sent) = open.next() => {
                if let Some((method, name, Sent { time, status, is_expected })) = sent {
                    user.record_custom_request_duration(method.as_str(), &name, time, is_expected, Some(status), None)
                        .await?;
                }
            }
        }
    }
}

async fn send_alone(user: &mut GooseUser, job: Job) -> TransactionResult {
    let unused = std::mem::replace(&mut user.client, job.client);
    let request = GooseRequest::builder()
        .name(job.name.as_deref().unwrap_or_default())
        .set_request_builder(RequestBuilder::from_parts(user.client.clone(), job.request))
        .build();
    let mut metric = None;
    let sent = {
        // A future that is passed by value is copied into each caller, and these have kilobytes.
        let send = pin!(async {
            let GooseResponse { request, response, .. } =
                user.request(request).await.map_err(NoResponse::other)?;
            metric = Some(request);
            Ok(response?)
        });
        let reply = pin!(Reply::receive(send, job.reading));
        answer(job.caller, job.not_before, reply, job.expected).await
    };
    // The VU decides when its connection closes.
    user.client = unused;
    // goose takes only 2xx for a success, and the script may expect other statuses.
    if let (Some(sent), Some(mut metric), Some(_)) = (sent, metric, &job.name) {
        if sent.is_expected {
            user.set_success(&mut metric)?;
        } else {
            // This always returns an error, to end the transaction.
            let _ = user.set_failure("unexpected status", &mut metric, None, None);
        }
    }
    Ok(())
}

async fn send_concurrently(job: Job) -> Option<(Method, String, Sent)> {
    let Job { request, client, reading, departure, .. } = job;
    let method = request.method().clone();
    let reply = pin!(async {
        let Some(departure) = departure else {
            return Reply::receive(async { Ok(client.execute(request).await?) }, reading).await;
        };
        // Boxed, so that other requests do not need its memory.
        Box::pin(send_in_group(departure, &client, request, reading)).await
    });
    let sent = answer(job.caller, job.not_before, reply, job.expected).await?;
    Some((method, job.name?, sent))
}

/// The times of the reply leave out the waits for the rest of the group.
async fn send_in_group(
    departure: Departure,
    client: &Client,
    mut request: Request,
    reading: Reading,
) -> Reply {
    let (connecting, open) = departure.prepare(client, &mut request).await;
    let mut since_last_byte = None;
    let send = async {
        let response = client.execute(request).await;
        since_last_byte = open.end();
        Ok(response?)
    };
    let reply = Reply::receive(send, reading).await;
    let waiting = since_last_byte.unwrap_or(reply.waiting);
    // A connection that was opened for this request is not a kept-alive one, so the request must not be repeated.
    let had_stale_connection = reply.had_stale_connection && connecting.is_none();
    let connecting = reply.connecting + connecting.unwrap_or_default();
    Reply { had_stale_connection, connecting, waiting, ..reply }
}

/// What goose's report needs of a reply.
struct Sent {
    /// Until the headers, as goose measures it.
    time: Duration,
    status: u16,
    is_expected: bool,
}

/// Waits for the reply and passes it to the VU. Returns `None` if the VU has cancelled the request.
async fn answer(
    Caller(mut sender, thread): Caller,
    not_before: Option<Instant>,
    reply: impl Future<Output = Reply>,
    expected: Option<Expected>,
) -> Option<Sent> {
    if let Some(time) = not_before {
        tokio::time::timeout_at(time.into(), sender.closed()).await.err()?;
    }
    let reply = tokio::select! {
        reply = reply => reply,
        () = sender.closed() => return None,
    };
    let is_expected = expected.map_or(reply.status != 0, |expected| is_expected(&expected, reply.status));
    let sent = Sent { time: reply.connecting + reply.waiting, status: reply.status, is_expected };
    // A woken VU may take the processor. Responses that have already arrived are read and timed before that.
    tokio::task::yield_now().await;
    let _ = sender.send(reply);
    thread.unpark();
    Some(sent)
}
