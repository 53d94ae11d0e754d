//! Runs the goose "attack" (its term for a load test), with one goose user for each k6 virtual user (VU).
//!
//! A user runs one transaction, which sends the requests of its VU until the test ends. `GooseUser::request`
//! can send only one request at a time, and starts its timer as soon as it is called. So a request bypasses
//! it and uses the HTTP client directly if it may overlap with others (`http.batch`, `http.asyncRequest`), if
//! it waits for other VUs (the tag `together`), or if goose does not support its method.
//!
//! goose would treat every non-2xx status as an error, and count requests that k6 does not count. So its
//! automatic metrics are disabled. If a report or its dashboard needs them, the VU reports each request that
//! it counted for the summary.

use std::io::ErrorKind;
use std::pin::pin;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use goose::client::GooseClientBuilder;
use goose::config::GooseConfiguration;
use goose::prelude::*;
use reqwest::{Client, Method, Request, RequestBuilder};
use tokio::runtime::Builder;
use tokio::sync::mpsc;

use crate::args::RunArgs;
use crate::failure::{Exit, Failure};
use crate::http::{BodyPolicy, Caller, Job, Message, Queue, Reply, RequestError, SyncHandle, Users};
use crate::recording::Group;
use crate::test::{self, Test, Worker};

/// The methods that `GooseUser::request` accepts.
const GOOSE_METHODS: [Method; 6] =
    [Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE, Method::HEAD];

/// Starts goose on separate threads, and waits until all users are ready.
pub(crate) fn start_goose(test: &Arc<Test>, user_count: usize) -> Result<(Users, Worker), Failure> {
    let goose_failure = |why: String| Exit::Other.because(format!("goose: {why}"));

    // Each user signals that it is ready by sending back its queue.
    let (queue_tx, queue_rx) = std::sync::mpsc::channel();
    let transaction = Transaction::new(Arc::new(move |user| {
        // goose would log each failed request a second time.
        log::set_max_level(log::LevelFilter::Off);
        let (queue, messages) = mpsc::unbounded_channel();
        let _ = queue_tx.send(queue);
        Box::pin(serve(user, messages))
    }));

    let goose = test.spawn(move |test| {
        run_attack(user_count, &test.args, transaction).map_err(|error| match error {
            GooseError::InvalidOption { value, detail, .. } => goose_failure(format!("{value}: {detail}")),
            GooseError::Io(error) if error.kind() == ErrorKind::AddrInUse => Exit::Other.because(format!(
                "the dashboard port {} is in use: choose another one with --dashboard-port",
                test.args.dashboard_port
            )),
            GooseError::Io(error) => goose_failure(error.to_string()),
            error => goose_failure(error.to_string()),
        })
    })?;

    let queues: Vec<Queue> = queue_rx.iter().take(user_count).collect();
    if queues.len() < user_count {
        test::join(goose)?;
        return Err(goose_failure("not all users have started".to_owned()));
    }
    if test.args.dashboard {
        test.print(&format!("the dashboard is at http://127.0.0.1:{}\n", test.args.dashboard_port));
    }
    Ok((Users::new(queues), goose))
}

/// Runs `transaction` once on each goose user, and blocks until all have finished.
fn run_attack(users: usize, args: &RunArgs, transaction: Transaction) -> Result<(), GooseError> {
    let mut config = base_config(users, args);

    // The dashboard always saves goose's own report, which lacks the verdict of the test. So that report
    // goes to a temporary folder.
    let dashboard_folder = if args.dashboard { Some(tempfile::tempdir()?) } else { None };
    if let Some(folder) = &dashboard_folder {
        config.dashboard = true;
        config.dashboard_port = Some(args.dashboard_port);
        config.output_dir = Some(folder.path().join("run").to_string_lossy().into_owned());
    }

    // Each request replaces this client, so it need not load CA certificates.
    let placeholder_client = GooseClientBuilder::new().without_cookies().accept_invalid_certs(true);

    // Leave the other half of the CPUs to the JavaScript threads.
    let threads = thread::available_parallelism().map_or(1, |cpus| cpus.get().div_ceil(2));
    let mut builder = if threads == 1 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    let runtime = builder.worker_threads(threads).enable_all().build()?;
    runtime.block_on(async {
        let attack = GooseAttack::initialize_with_config(config)?
            .set_client_builder_without_cookies(placeholder_client)?;
        let scenario = scenario!("script").register_transaction(transaction);
        attack.register_scenario(scenario).execute().await?;
        Ok(())
    })
}

fn base_config(users: usize, args: &RunArgs) -> GooseConfiguration {
    let mut config = GooseConfiguration::default();
    // goose requires a host, which its dashboard shows. Each request has an absolute URL.
    config.host = Some(format!("script:{}", args.script.file_name().unwrap_or_default().display()));
    config.users = Some(users);
    config.iterations = Some(1);

    // The rate is in users per second, so all users start practically at once.
    config.increase_rate = Some("1000000".to_owned());
    config.report_file.clone_from(&args.report_file);
    config.no_metrics = !args.needs_goose_metrics();
    config.no_transaction_metrics = true;
    config.no_scenario_metrics = true;
    config.no_print_metrics = true;
    config.no_telnet = true;
    config.quiet = 1;
    config
}

/// A goose user's only transaction: it handles its VU's messages until the test ends.
async fn serve(user: &mut GooseUser, mut messages: mpsc::UnboundedReceiver<Message>) -> TransactionResult {
    let mut in_flight = FuturesUnordered::new();
    // goose must not count requests by itself. `record_request` enables the metrics for one record at a time.
    user.config.no_metrics = true;
    loop {
        tokio::select! {
            message = messages.recv() => match message.unwrap_or(Message::End) {
                Message::Send(job) => {
                    let is_alone = job.is_only_request && job.sync_handle.is_none() && in_flight.is_empty();
                    if is_alone && GOOSE_METHODS.contains(job.request.method()) {
                        send_through_goose(user, *job).await;
                    } else {
                        in_flight.push(Box::pin(send_directly(*job)));
                    }
                }
                Message::Record(group, time) => record_request(user, &group, time).await?,
                Message::End => return Ok(()),
            },
            Some(()) = in_flight.next() => {}
        }
    }
}

/// Adds a finished request to goose's metrics.
async fn record_request(user: &mut GooseUser, group: &Group, time: Duration) -> TransactionResult {
    let Group { method, name, status, error } = group;
    user.config.no_metrics = false;
    let result = user
        .record_custom_request_duration(method, name, time, error.is_none(), Some(*status), error.as_deref())
        .await;
    user.config.no_metrics = true;
    result
}

/// Temporarily gives the goose user the VU's client, so that the request uses the VU's own connection.
async fn send_through_goose(user: &mut GooseUser, job: Job) {
    let placeholder_client = std::mem::replace(&mut user.client, job.client);
    let request = GooseRequest::builder()
        .set_request_builder(RequestBuilder::from_parts(user.client.clone(), job.request))
        .build();
    {
        // These futures take kilobytes, so pin them here and pass references instead of moving them.
        let send = pin!(async { Ok(user.request(request).await.map_err(RequestError::other)?.response?) });
        let reply = pin!(Reply::receive(send, job.body_policy));
        deliver_reply(job.caller, job.not_before, reply).await;
    }
    // Drop this handle of the VU's client, so that the connection closes when the VU drops its own.
    user.client = placeholder_client;
}

/// Sends a request directly with the HTTP client, so that others can be in flight at the same time.
async fn send_directly(job: Job) {
    let Job { request, client, body_policy, sync_handle, .. } = job;
    let reply = pin!(async {
        let Some(sync_handle) = sync_handle else {
            return Reply::receive(async { Ok(client.execute(request).await?) }, body_policy).await;
        };
        // Boxed, so that other requests do not need its memory.
        Box::pin(send_in_group(sync_handle, &client, request, body_policy)).await
    });
    deliver_reply(job.caller, job.not_before, reply).await;
}

/// Sends a request in sync with its group. The reply's timings exclude waiting for the other requests.
async fn send_in_group(
    sync_handle: SyncHandle,
    client: &Client,
    mut request: Request,
    body_policy: BodyPolicy,
) -> Reply {
    let (connect_time, open_request) = sync_handle.prepare(client, &mut request).await;
    let mut since_last_byte = None;
    let send = async {
        let response = client.execute(request).await;
        since_last_byte = open_request.end();
        Ok(response?)
    };
    let reply = Reply::receive(send, body_policy).await;

    let waiting = since_last_byte.unwrap_or(reply.waiting);
    // A connection opened for this request cannot be stale, so its failure must not trigger a retry.
    let had_stale_connection = reply.had_stale_connection && connect_time.is_none();
    let connecting = reply.connecting + connect_time.unwrap_or_default();
    Reply { had_stale_connection, connecting, waiting, ..reply }
}

/// Waits for the reply and passes it to the VU, unless the VU cancels the request.
async fn deliver_reply(
    Caller { mut reply_tx, thread }: Caller,
    not_before: Option<Instant>,
    reply: impl Future<Output = Reply>,
) {
    if let Some(time) = not_before {
        // Sleep until that time, but wake up if the VU cancels the request.
        let is_cancelled = tokio::time::timeout_at(time.into(), reply_tx.closed()).await.is_ok();
        if is_cancelled {
            return;
        }
    }
    let reply = tokio::select! {
        reply = reply => reply,
        () = reply_tx.closed() => return,
    };

    // The woken VU may preempt this thread, so first read and time the responses that have already arrived.
    tokio::task::yield_now().await;
    let _ = reply_tx.send(reply);
    thread.unpark();
}
