//! Gives each request a trace id, and exports spans as OpenTelemetry traces if a collector is configured.
//!
//! Each request is a span, and its parent is the span of the caller: [`crate::service::HttpService`]
//! reads the header `traceparent`, and [`crate::peer::Peer`] sends it. Work outside an HTTP request
//! joins its trace with [`join`].
//!
//! OpenTelemetry expects one service per process, but ours may run several. So [`join`] puts the service's
//! name into the span's context. The sampler, which sees each new span, copies the name into an attribute.
//! The exporter groups the spans by that attribute, and sends each group under its service's name.
//!
//! A slow collector delays no request: spans wait in a queue of 2048, and further ones are dropped.

mod client;

use std::collections::{BTreeMap, HashMap};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::Context as _;
use axum::http::{HeaderMap, HeaderValue};
use opentelemetry::propagation::TextMapPropagator as _;
use opentelemetry::trace::{
    Link, SpanKind, Status, TraceContextExt as _, TraceId, TraceState, TracerProvider as _,
};
use opentelemetry::{Context, KeyValue};
use opentelemetry_otlp::{Protocol, WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{
    Config, SamplingDecision, SamplingResult, SdkTracerProvider, ShouldSample, SpanData, SpanExporter,
};
use service_core::trace_context::{TRACEPARENT, new_traceparent, trace_id};
use tokio::runtime::Handle;
use tokio::time::timeout;
use tracing::{Span, Subscriber};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;
use tracing_subscriber::{Layer, filter::Targets, registry::LookupSpan};

use self::client::Client;
use kit_text::input::without_password;

/// The spans that are exported, with the log messages inside of them. The spans at `debug` are parts of a
/// request, which the logs leave out.
const EXPORT_FILTER: &str =
    "info,openraft=off,lock_node::service=debug,lock_node::cluster=off,lock_client::session=off";
/// The timeout for exporting one batch of spans.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the final flush may delay the program's exit.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
const SERVICE_NAME: &str = "service.name";

/// Set only if traces are exported.
static PROVIDER: OnceLock<SdkTracerProvider> = OnceLock::new();

/// Starts the exporter in the current runtime. `levels` adds to [`EXPORT_FILTER`].
pub(crate) fn layer<S>(url: String, levels: &[&str]) -> impl Layer<S> + use<S>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
{
    let exporter =
        Exporter { url, http: Client::new(), runtime: Handle::current(), is_failing: AtomicBool::new(false) };
    // The default configuration reads OTEL_TRACES_SAMPLER and its argument.
    let sampler = Sampler { configured: Config::default().sampler };
    let provider = SdkTracerProvider::builder().with_sampler(sampler).with_batch_exporter(exporter).build();
    let tracer = PROVIDER.get_or_init(|| provider).tracer("service-kit");

    let filter = [&[EXPORT_FILTER], levels].concat().join(",");
    tracing_opentelemetry::layer()
        .with_tracer(tracer)
        .with_context_activation(false)
        .with_location(false)
        .with_target(false)
        .with_threads(false)
        .with_tracked_inactivity(false)
        .with_filter(filter.parse::<Targets>().expect("the filter can be read"))
}

/// Exports the last spans, for at most two seconds. Call it when the services have stopped, outside of the
/// runtime.
pub fn flush() {
    if let Some(provider) = PROVIDER.get()
        && let Err(error) = provider.shutdown_with_timeout(FLUSH_TIMEOUT)
    {
        tracing::debug!(%error, "the last spans were not exported");
    }
}

/// Makes `span` a part of `service` and of the trace in `traceparent` (W3C Trace Context). Call it before the
/// span is entered.
pub fn join(span: &Span, service: &'static str, traceparent: Option<&str>) {
    if !is_exported() {
        return;
    }

    let mut headers = HashMap::new();
    if let Some(traceparent) = traceparent {
        headers.insert(TRACEPARENT.to_owned(), traceparent.to_owned());
    }
    let context = TraceContextPropagator::new().extract_with_context(&Context::new(), &headers);
    // It fails if the span is not exported.
    let _ = span.set_parent(context.with_value(Service { name: service }));
}

/// Returns the `traceparent` of a call that the current span makes, if traces are exported.
pub fn traceparent() -> Option<String> {
    if !is_exported() {
        return None;
    }
    let context = Span::current().context();
    let span = context.span();
    let id = span.span_context();
    id.is_valid().then(|| format!("00-{}-{}-{:02x}", id.trace_id(), id.span_id(), id.trace_flags()))
}

/// Returns the trace id of a request, if its `traceparent` is valid.
pub(crate) fn trace_id_in(headers: &HeaderMap) -> Option<&str> {
    trace_id(headers.get(TRACEPARENT)?.to_str().ok()?)
}

/// Whether this process exports traces.
pub(crate) fn is_exported() -> bool {
    PROVIDER.get().is_some()
}

/// Gives a request without a valid `traceparent` a new one, so that all services log the same trace id. If
/// traces are exported, this does nothing, because the request's span begins the trace.
pub(crate) fn begin_if_missing(headers: &mut HeaderMap) {
    if !is_exported() && trace_id_in(headers).is_none() {
        let value = HeaderValue::try_from(new_traceparent()).expect("hexadecimal digits and dashes");
        headers.insert(TRACEPARENT, value);
    }
}

/// Calls [`join`] for an incoming request's span.
pub(crate) fn join_request(span: &Span, service: &'static str, path: &str, headers: &HeaderMap) {
    if !is_exported() {
        return;
    }
    span.set_attribute("url.path", path.to_owned());
    let valid_traceparent = trace_id_in(headers).and(headers.get(TRACEPARENT));
    join(span, service, valid_traceparent.and_then(|value| value.to_str().ok()));
    if valid_traceparent.is_none() {
        // The span starts a new trace, whose id the logs need, too.
        let trace_id = span.context().span().span_context().trace_id();
        span.record("trace.id", trace_id.to_string());
    }
}

/// Makes the current span the parent of the request with these headers.
pub(crate) fn propagate(headers: &mut HeaderMap) {
    if let Some(value) = traceparent().and_then(|text| HeaderValue::try_from(text).ok()) {
        headers.insert(TRACEPARENT, value);
    }
}

/// The service to which the spans of a context belong.
struct Service {
    name: &'static str,
}

/// Decides which spans are exported, and adds the name of their service.
#[derive(Debug, Clone)]
struct Sampler {
    /// The sampler that OpenTelemetry's environment variables select.
    configured: Box<dyn ShouldSample>,
}

impl ShouldSample for Sampler {
    fn should_sample(
        &self,
        context: Option<&Context>,
        trace_id: TraceId,
        name: &str,
        kind: &SpanKind,
        attributes: &[KeyValue],
        links: &[Link],
    ) -> SamplingResult {
        let has_parent = context.is_some_and(|context| context.span().span_context().is_valid());
        // Only a write request starts a trace. Health checks and polling pages would drown out the purchases.
        let is_of_interest = has_parent || attributes.iter().any(is_write_method);

        let configured = self.configured.should_sample(context, trace_id, name, kind, attributes, links);
        let service = context.and_then(|context| context.get::<Service>());
        SamplingResult {
            decision: if is_of_interest { configured.decision } else { SamplingDecision::Drop },
            attributes: service
                .map(|service| KeyValue::new(SERVICE_NAME, service.name))
                .into_iter()
                .collect(),
            trace_state: TraceState::default(),
        }
    }
}

/// Whether this attribute is the HTTP method of a write request.
fn is_write_method(attribute: &KeyValue) -> bool {
    attribute.key.as_str() == "http.method" && !matches!(&*attribute.value.as_str(), "GET" | "HEAD")
}

/// Sends spans to the collector, as JSON over HTTP.
#[derive(Debug)]
struct Exporter {
    url: String,
    http: Client,
    runtime: Handle,
    /// Whether the last export failed. Only the first failure in a row is logged.
    is_failing: AtomicBool,
}

impl Exporter {
    /// Returns OpenTelemetry's own sender, set up for the spans of one service.
    fn sender_for(&self, service: String) -> anyhow::Result<opentelemetry_otlp::SpanExporter> {
        let mut exporter = opentelemetry_otlp::SpanExporter::builder()
            .with_http()
            .with_http_client(self.http.clone())
            .with_endpoint(&self.url)
            .with_protocol(Protocol::HttpJson)
            .build()?;
        exporter.set_resource(&Resource::builder().with_service_name(service).build());
        Ok(exporter)
    }

    fn log_failure(&self, error: &str) {
        tracing::warn!(
            url = without_password(&self.url),
            error = without_password(error),
            hint = "a collector usually accepts OTLP at http://HOST:4318; its port 4317 is for gRPC",
            "cannot export traces; spans are dropped until the collector responds"
        );
    }
}

impl SpanExporter for Exporter {
    async fn export(&self, spans: Vec<SpanData>) -> OTelSdkResult {
        let exports: Vec<_> = rename_and_group(spans)
            .into_iter()
            .map(|(service, spans)| (self.sender_for(service), spans))
            .collect();
        let exporting = async {
            for (exporter, spans) in exports {
                exporter?.export(spans).await?;
            }
            anyhow::Ok(())
        };

        // The SDK exports on its own thread, but the HTTP client needs a Tokio runtime.
        let with_timeout =
            async { timeout(EXPORT_TIMEOUT, exporting).await.context("it did not respond in time")? };
        let result = self.runtime.spawn(with_timeout).await;
        let result = result.unwrap_or_else(|join_error| Err(join_error.into()));

        let was_failing = self.is_failing.swap(result.is_err(), Relaxed);
        if let Err(error) = result
            && !was_failing
        {
            self.log_failure(&self.http.take_error().unwrap_or_else(|| error.to_string()));
        }
        Ok(())
    }
}

/// Gives each span the name that a viewer shows, and groups the spans by their service.
fn rename_and_group(spans: Vec<SpanData>) -> BTreeMap<String, Vec<SpanData>> {
    let mut services = BTreeMap::<String, Vec<SpanData>>::new();
    for mut span in spans {
        let attribute = |name| {
            let attribute = span.attributes.iter().find(|attribute| attribute.key.as_str() == name);
            attribute.map(|attribute| attribute.value.to_string())
        };
        let service = attribute(SERVICE_NAME).unwrap_or_default();
        if let (Some(method), Some(route)) = (attribute("http.method"), attribute("http.route")) {
            let status = attribute("http.status").and_then(|status| status.parse().ok());
            describe_request(&mut span, method, &route, status);
        } else if let Some(step) = attribute("step") {
            // A `tracing` span has a constant name, so the name of a saga step is in a field.
            span.name = step.into();
        }
        services.entry(service).or_default().push(span);
    }
    services
}

/// Adds what OpenTelemetry's semantic conventions define for the span of an HTTP server.
fn describe_request(span: &mut SpanData, method: String, route: &str, status: Option<i64>) {
    span.name = format!("{method} {route}").into();
    span.span_kind = SpanKind::Server;
    span.attributes
        .extend([KeyValue::new("http.request.method", method), KeyValue::new("url.scheme", "http")]);
    span.attributes.extend(status.map(|status| KeyValue::new("http.response.status_code", status)));
    if let Some(status @ 500..) = status {
        span.status = Status::error("");
        span.attributes.push(KeyValue::new("error.type", status.to_string()));
    }
}
