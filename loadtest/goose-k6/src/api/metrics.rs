//! The module `k6/metrics`, with which a script declares custom metrics and adds samples to them.

use rquickjs::{Object, Result, Value};

use super::call::{Call, is_truthy, tags, text};
use crate::metrics::{Id, Kind, Unit};

pub(super) fn module<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    call.object(&[
        ("Counter", |call| declare(call, Kind::Counter)),
        ("Gauge", |call| declare(call, Kind::Gauge)),
        ("Rate", |call| declare(call, Kind::Rate)),
        ("Trend", |call| declare(call, Kind::Trend)),
    ])
}

/// A constructor such as `new Trend(name, isTime)`.
fn declare<'js>(call: &Call<'js>, kind: Kind) -> Result<Value<'js>> {
    call.only_in_init("declaring a metric")?;
    let name = call.text(0)?;
    let unit = if is_truthy(&call.arg(1))? { Unit::Time } else { Unit::Default };
    let declared = call.vu.test.metrics.lock().declare(&name, kind, unit);
    let id = declared.map_err(|why| call.error(why))?;

    let metric = Object::new(call.ctx.clone())?;
    metric.set("name", &name)?;
    let add = call.function(move |call| add_sample(call, id, &name))?;
    metric.set("add", add)?;
    call.to_js(metric)
}

/// `metric.add(value, tags)`. An invalid value throws if the `throw` option is set. Otherwise it logs a
/// warning and returns false.
fn add_sample<'js>(call: &Call<'js>, id: Id, name: &str) -> Result<Value<'js>> {
    call.not_in_init("adding to a metric")?;
    let value = call.number(0)?;
    if value.is_nan() || call.arg(0).is_null() {
        let message =
            format!("the metric `{name}` needs a number or a boolean, not {:.60}", text(&call.arg(0))?);
        if call.vu.test.options().http.throws {
            return Err(call.error(message));
        }
        call.warn(message);
        return call.to_js(false);
    }

    call.vu.record_with(&tags(&call.arg(1))?, |metrics, tags| metrics.add(id, value, tags));
    call.to_js(true)
}
