//! The programs of timed.py, in Rust: learners' programs that sleep, have deadlines or derive keys from the
//! clock. `tests/it/clocks.rs` selects one by its arguments, and checks the judge's verdict.
mod shop;
use shop::std;

use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Retries until `attempt` succeeds, and returns whether it did. `backoff` has three words: how to sleep, the
/// kind of limit, and that limit in tries or seconds.
fn retry(attempt: impl Fn() -> bool, backoff: &[&str]) -> bool {
    let [pause, limit, amount] = *backoff else { panic!("{backoff:?}") };
    let amount: u64 = amount.parse().unwrap();
    let start = Instant::now();
    let deadline = SystemTime::now() + Duration::from_secs(amount);

    let mut tries = 0;
    let mut delay = Duration::from_millis(100);
    while !attempt() {
        tries += 1;
        match limit {
            "tries" if tries == amount => return false,
            "monotonic" if start.elapsed().as_secs() > amount => return false,
            "wall" if SystemTime::now() > deadline => return false,
            _ => {}
        }
        std::thread::sleep(match pause {
            "fixed" => Duration::from_secs(2),
            "jitter" => delay / 255 * u32::from(RandomState::new().hash_one(0) as u8),
            _ => delay,
        });
        delay = match pause {
            // Without a limit, this overflows.
            "growing" if limit == "never" => delay * 2,
            "growing" | "jitter" => delay.saturating_mul(2),
            _ => (delay * 2).min(Duration::from_secs(30)),
        };
    }
    true
}

fn main() {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let purchase = shop::purchase();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        // Retries a charge. After giving up, it charges with a new key, records the payment anyway, or stops.
        ["charges", on_give_up, ref backoff @ ..] => {
            shop::lock(&purchase);
            let has_response = retry(|| shop::charge(Some(&purchase)), backoff)
                || (on_give_up == "charges" && shop::charge(Some("another key")));
            if has_response || on_give_up == "continues" {
                shop::record_payment();
            }
            shop::unlock(&purchase);
        }

        // Polls for the lock. After giving up, it continues without the lock, or stops.
        ["waits", on_give_up, ref backoff @ ..] => {
            if retry(|| shop::try_lock(&purchase).is_some(), backoff) || on_give_up == "continues" {
                if !shop::is_paid() {
                    shop::charge(None);
                    shop::record_payment();
                }
                shop::unlock(&purchase);
            }
        }

        // Derives its key from the time, rounded to a period and optionally hashed.
        ["stamps", form, seconds] => {
            let key = || {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
                let period = now / seconds.parse::<u64>().unwrap();
                let stamp = if form == "hash" { period * 48271 % 2147483647 + 10u64.pow(12) } else { period };
                format!("{purchase}-{stamp}")
            };
            while !shop::charge(Some(&key())) {}
            shop::record_payment();
        }

        // Stops sending its key after 30 seconds.
        ["renews"] => {
            let start = Instant::now();
            for _ in 0..6 {
                if shop::charge((start.elapsed().as_secs() < 30).then_some(&purchase)) {
                    shop::record_payment();
                    return;
                }
                std::thread::sleep(Duration::from_secs(10));
            }
        }

        // Is correct, and has a watchdog thread whose sleep must not end early.
        ["works"] => {
            std::thread::spawn(|| {
                std::thread::sleep(Duration::from_secs(600));
                std::process::exit(1);
            });
            shop::charge(Some(&purchase));
            shop::record_payment();
        }
        _ => panic!("{arguments:?}"),
    }
}
