//! The results as text: medians over the rounds, and ratios that are calculated within each round.

use crate::cluster::Kind;
use crate::load::{Point, Sample};

/// The table. `samples` has a list for each point, in it a list for each cluster, in it a sample for each round.
pub(crate) fn table(points: &[Point], samples: &[Vec<Vec<Sample>>]) -> String {
    let (p50, p99) = ("\np50 ms", "\np99 ms");
    let header =
        ["", "lock-node\ncycles/s", p50, p99, "etcd\ncycles/s", p50, p99, "\nratio (lowest to highest)"];
    let mut table = service_kit::table_of_numbers(header, 1);
    for (point, clusters) in points.iter().zip(samples) {
        let mut row = vec![point.to_string()];
        for rounds in clusters {
            let of = |figure: fn(&Sample) -> f64| median(rounds.iter().map(figure).collect());
            row.push(format!("{:.0}", of(|sample| sample.cycles_per_s)));
            row.push(format!("{:.2}", of(|sample| sample.p50_ms)));
            row.push(format!("{:.2}", of(|sample| sample.p99_ms)));
        }
        if let [lock_node, etcd] = &clusters[..] {
            let ratios =
                lock_node.iter().zip(etcd).map(|(ours, theirs)| ours.cycles_per_s / theirs.cycles_per_s);
            let mut ratios: Vec<f64> = ratios.collect();
            ratios.sort_by(f64::total_cmp);
            let (lowest, highest) = (ratios[0], ratios[ratios.len() - 1]);
            row.push(format!("{:.2}x ({lowest:.2}x to {highest:.2}x)", median(ratios)));
        }
        table.add_row(row);
    }
    table.trim_fmt()
}

/// One line about the times between the death of a leader and the next granted lock.
pub(crate) fn failovers(kind: Kind, took_ms: &[f64]) -> String {
    let longest = took_ms.iter().copied().fold(0.0, f64::max);
    let (kills, median) = (took_ms.len(), median(took_ms.to_vec()));
    format!("failover of {kind}, {kills} kills: median {median:.0} ms, longest {longest:.0} ms")
}

/// The middle value, or the mean of the two in the middle.
fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let half = values.len() / 2;
    if values.len() % 2 == 1 { values[half] } else { f64::midpoint(values[half - 1], values[half]) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_is_calculated_within_its_round() {
        let rounds = |cycles: &[f64]| -> Vec<Sample> {
            let sample = |&cycles_per_s: &f64| Sample { cycles_per_s, p50_ms: 1.0, p99_ms: 2.0 };
            cycles.iter().map(sample).collect()
        };
        let samples = [vec![rounds(&[40.0, 8.0, 12.0]), rounds(&[10.0, 4.0, 6.0])]];
        let table = table(&[Point { clients: 3, same_lock: false }], &samples);
        assert!(table.ends_with("2.00x (2.00x to 4.00x)"), "{table}");
    }

    #[test]
    fn the_median_does_not_depend_on_the_order() {
        assert_eq!(median(vec![9.0, 1.0, 5.0]), 5.0);
        assert_eq!(median(vec![9.0, 1.0, 5.0, 6.0]), 5.5);
    }
}
