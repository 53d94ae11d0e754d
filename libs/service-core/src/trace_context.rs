//! W3C Trace Context: the header that gives a request one trace id in all services.

/// The header of W3C Trace Context.
pub const TRACEPARENT: &str = "traceparent";

/// Creates the `traceparent` of a new trace.
pub fn new_traceparent() -> String {
    // The lowest bit is set, because an id of all zeros is invalid.
    let trace_id = rand::random::<u128>() | 1;
    let span_id = rand::random::<u64>() | 1;
    // The version is 00, and the flags 01 mean "sampled".
    format!("00-{trace_id:032x}-{span_id:016x}-01")
}

/// Returns the trace id in a `traceparent`, if that is valid: `00-<32 hex>-<16 hex>-<2 hex>` in lower case,
/// with ids that are not all zero.
pub fn trace_id(traceparent: &str) -> Option<&str> {
    let mut parts = traceparent.split('-');
    let mut next_hex = |len: usize| {
        let is_hex = |part: &str| part.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        parts.next().filter(|part| part.len() == len && is_hex(part))
    };
    let version = next_hex(2)?;
    let trace = next_hex(32)?;
    let span = next_hex(16)?;
    let _flags = next_hex(2)?;
    // The standard forbids the version ff.
    if parts.next().is_some() || version == "ff" {
        return None;
    }

    let is_zero = |id: &str| id.bytes().all(|byte| byte == b'0');
    if is_zero(trace) || is_zero(span) { None } else { Some(trace) }
}
