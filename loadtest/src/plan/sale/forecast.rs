//! Predicts from a sale's schedule whether any event can sell out. If none can, the sale cannot test the last
//! seat, and the user should learn that at the start.
//!
//! The prediction assumes instant responses, because a slower shop only gets fewer buyers.

use buyers::Plan;
use ticketing_types::plural;

use super::advice::{Advice, Load};
use super::schedule::{Schedule, THINK_TIME_MAX, THINK_TIME_MIN};

/// The number of buyers that a sale will send.
struct Forecast {
    expected: u64,
    /// Includes a margin for the random think times, and for the time that goose takes to stop its users.
    at_most: u64,
}

/// Returns a warning with better flags if there are too few buyers to reach any event's last seat.
pub(crate) fn warning(schedule: &Schedule, plan: &Plan, load: Load) -> Option<Advice> {
    let buyers = Forecast::from_schedule(schedule)?;
    let can_buy_twice = load.double_clicks > 0 && !plan.charge_strategy().never_charges_twice();
    let tickets_per_buyer = u64::from(load.carts.max) * if can_buy_twice { 2 } else { 1 };
    // Buyers are assigned to the events round-robin.
    let buyers_per_event = buyers.at_most.div_ceil(plan.events.into());
    if buyers_per_event.saturating_mul(tickets_per_buyer) >= plan.capacity.into() {
        return None;
    }

    let reason = format!(
        "about {} cannot sell out {}, so this sale will not test the last seat",
        plural(buyers.expected, "buyer"),
        plural(plan.events * plan.capacity, "seat")
    );
    let mut advice = Advice::fewer_seats(load, buyers.expected).unwrap_or_else(|| Advice::more_rivals(load));
    advice.reason = reason;
    Some(advice)
}

impl Forecast {
    /// Returns `None` for a sale without a planned end.
    fn from_schedule(schedule: &Schedule) -> Option<Self> {
        if let Some(buyers) = schedule.buyers {
            return Some(Self { expected: buyers as u64, at_most: buyers as u64 });
        }

        let length_s = schedule.time?.as_secs_f64();
        if let Some(rate) = schedule.rate {
            let expected = f64::from(rate) * length_s;
            return Some(Self {
                expected: expected as u64,
                at_most: (expected + 7.0 * expected.sqrt()) as u64,
            });
        }
        let think_time_s = (THINK_TIME_MIN + THINK_TIME_MAX).as_secs_f64() / 2.0;
        let mut expected = 0.0;
        let mut margin = 0.0;
        let mut running = 0;
        for &(users, ms) in &schedule.steps {
            let purchases_per_user = ms as f64 / 1000.0 / think_time_s;
            let mean_users = (running + users) as f64 / 2.0;
            expected += mean_users * purchases_per_user;
            // A user buys as soon as it starts, which adds half a purchase on average. The margin covers the
            // other half, and one more purchase while the user is being stopped.
            let started = users.saturating_sub(running) as f64;
            expected += 0.5 * started;
            margin += 1.5 * started;
            // A ramp moves in whole users, so it can be one user above the straight line.
            if users != running {
                margin += purchases_per_user;
            }
            running = users;
        }

        // Every user buys at least once, unless the throttle prevents it.
        expected = expected.max(schedule.users_max as f64);
        if let Some(per_s) = schedule.throttle_per_s {
            expected = expected.min(per_s as f64 * length_s.max(1.0));
        }
        // About seven standard deviations of the count, for uniformly distributed think times.
        margin += 2.0 * expected.sqrt();
        Some(Self { expected: expected as u64, at_most: (expected + margin).ceil() as u64 })
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use crate::cli::SaleArgs;

    fn warning(flags: &str) -> Option<String> {
        let args = testkit::parse_flags::<SaleArgs>(format!("sale {flags}").split_whitespace());
        let settings = super::super::merge_settings(&args, None).unwrap();
        super::warning(&settings.schedule, &settings.plan, settings.load).map(|advice| advice.text())
    }

    #[test]
    fn the_default_and_the_quick_load_sell_out_even_at_half_their_speed() {
        for flags in ["", "--users 25", "--quick", "--quick --users 10"] {
            assert_eq!(warning(flags), None, "{flags}");
        }
        let text = warning("--capacity 100").unwrap();
        assert!(text.starts_with("about 1650 buyers cannot sell out 2000 seats"), "{text}");
    }

    #[test]
    fn a_custom_size_keeps_its_load_and_gets_fewer_seats() {
        for (load, seats) in [("--users 10", ""), ("", "--events 90"), ("--quick", "--capacity 100")] {
            let text = warning(&format!("{load} {seats}")).unwrap();
            let (_, suggested_flags) = text.split_once("offer fewer seats: ").expect(&text);
            assert_eq!(warning(&format!("{load} {suggested_flags}")), None);
        }
    }

    #[test]
    fn only_a_load_that_cannot_reach_a_last_seat_gets_a_warning() {
        // (flags, whether they get a warning)
        let cases = [
            ("--events 1 --capacity 500", false),
            ("--events 1 --capacity 500 --throttle-requests 2", true),
            ("--users 6 --iterations 1 --events 5 --capacity 2", false),
            ("--users 5 --iterations 1 --events 5 --capacity 2", true),
            ("--capacity 100 --double-clicks 50", true),
            ("--capacity 100 --double-clicks 50 --charge-strategy none", false),
            ("--test-plan 1,1s", false),
            ("--test-plan 1,60s;0,0s --events 1 --capacity 60", false),
        ];
        for (flags, warns) in cases {
            assert_eq!(warning(flags).is_some(), warns, "{flags}");
        }
    }

    #[test]
    fn simulated_users_never_sell_out_after_a_warning() {
        for seed in 0..100 {
            let mut rng = StdRng::seed_from_u64(seed);
            let users = rng.random_range(1..100);
            let ramp_s = rng.random_range(1..20);
            let run_s = rng.random_range(1..60);

            // Users start evenly over the ramp-up, and then buy with random think times until the end.
            let mut buyers = 0;
            for user in 0..users {
                let mut now_s = f64::from(user * ramp_s) / f64::from(users);
                while now_s < f64::from(ramp_s + run_s) {
                    buyers += 1;
                    now_s += rng.random_range(0.5..1.5);
                }
            }

            // There is no warning if these buyers can take all seats. Far more seats cause one.
            let load = format!("--users {users} --increase-time {ramp_s} --run-time {run_s} --events 1");
            assert_eq!(warning(&format!("{load} --capacity {buyers}")), None, "{load}");
            assert!(warning(&format!("{load} --capacity {}", 3 * buyers + 10)).is_some(), "{load}");
        }
    }
}
