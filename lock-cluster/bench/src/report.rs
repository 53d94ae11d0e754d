//! Renders the benchmark's results: medians over the rounds, and ratios calculated within each round.

use crate::load::{Sample, Workload};

// Indexes into the clusters: `lock-node`, and the one that it is compared with, if any.
const OUR_CLUSTER: usize = 0;
const OTHER_CLUSTER: usize = 1;

/// Renders the results table. `samples` is indexed by workload, then cluster, then round.
pub(crate) fn table(names: &[&str], workloads: &[Workload], samples: &[Vec<Vec<Sample>>]) -> String {
    // The header has two lines. Only a cluster's first column uses the upper one, for the cluster's name.
    let p50 = "\np50 ms";
    let p99 = "\np99 ms";
    let other_throughput = format!("{}\ncycles/s", names.get(OTHER_CLUSTER).unwrap_or(&"etcd"));
    let header = [
        "",
        "lock-node\ncycles/s",
        p50,
        p99,
        other_throughput.as_str(),
        p50,
        p99,
        "\nratio (lowest to highest)",
    ];
    let text_columns = 1;
    let mut table = kit_text::table_of_numbers(header, text_columns);

    for (workload, clusters) in workloads.iter().zip(samples) {
        let mut row = vec![workload.to_string()];
        for rounds in clusters {
            let median_of = |metric: fn(&Sample) -> f64| median(rounds.iter().map(metric).collect());
            row.push(format!("{:.0}", median_of(|sample| sample.cycles_per_s)));
            row.push(format!("{:.2}", median_of(|sample| sample.p50_ms)));
            row.push(format!("{:.2}", median_of(|sample| sample.p99_ms)));
        }
        // An open workload's rate is an input, so a throughput ratio would be meaningless.
        if let [ours, theirs] = &clusters[..]
            && !matches!(workload, Workload::Open { .. })
        {
            row.push(ratio(ours, theirs, |sample| sample.cycles_per_s));
        }
        table.add_row(row);
    }
    table.trim_fmt()
}

/// Renders the lines below the table: p50 latency ratios for the open workloads, and election counts.
pub(crate) fn notes(names: &[&str], workloads: &[Workload], samples: &[Vec<Vec<Sample>>]) -> String {
    let mut lines = Vec::new();
    let single_client_row =
        workloads.iter().position(|workload| *workload == Workload::OwnLocks { clients: 1 });
    for (workload, clusters) in workloads.iter().zip(samples) {
        let Workload::Open { per_s } = workload else { continue };
        let mut add_comparison = |cluster: usize, base_name: &str, base: &[Sample]| {
            let ratio = ratio(&clusters[cluster], base, |sample| sample.p50_ms);
            lines.push(format!(
                "p50 of {} at {per_s} per second, relative to {base_name}: {ratio}",
                names[cluster]
            ));
        };

        // A single client meets no other load, so this ratio shows how much the load adds to the latency.
        if let Some(single_client_row) = single_client_row {
            for (cluster, base) in samples[single_client_row].iter().enumerate() {
                add_comparison(cluster, "its single client", base);
            }
        }
        if let Some(base) = clusters.get(OTHER_CLUSTER) {
            add_comparison(OUR_CLUSTER, names[OTHER_CLUSTER], base);
        }
    }

    for (cluster, name) in names.iter().enumerate() {
        let elections: u64 =
            samples.iter().flat_map(|clusters| &clusters[cluster]).map(|sample| sample.elections).sum();
        lines.push(format!("elections of {name} under load: {elections}"));
    }
    lines.join("\n")
}

/// Summarizes failover times, each measured from killing the leader to the next grant.
pub(crate) fn failovers(name: &str, failovers_ms: &[f64]) -> String {
    let longest = failovers_ms.iter().copied().fold(0.0, f64::max);
    let kills = failovers_ms.len();
    let median = median(failovers_ms.to_vec());
    format!("failover of {name}, {kills} kills: median {median:.0} ms, longest {longest:.0} ms")
}

/// Divides a metric by that of `base` in each round, and formats the median ratio and the range.
fn ratio(rounds: &[Sample], base: &[Sample], metric: fn(&Sample) -> f64) -> String {
    let mut ratios: Vec<f64> =
        rounds.iter().zip(base).map(|(sample, base)| metric(sample) / metric(base)).collect();
    ratios.sort_by(f64::total_cmp);
    let lowest = ratios[0];
    let highest = ratios[ratios.len() - 1];
    format!("{:.2}x ({lowest:.2}x to {highest:.2}x)", median(ratios))
}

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
            let sample =
                |&cycles_per_s: &f64| Sample { cycles_per_s, p50_ms: 1.0, p99_ms: 2.0, elections: 0 };
            cycles.iter().map(sample).collect()
        };
        let samples = [vec![rounds(&[40.0, 8.0, 12.0]), rounds(&[10.0, 4.0, 6.0])]];
        let table = table(&["lock-node", "etcd"], &[Workload::OwnLocks { clients: 3 }], &samples);

        // The rounds' ratios are 4, 2 and 2.
        assert!(table.ends_with("2.00x (2.00x to 4.00x)"), "{table}");
    }

    #[test]
    fn the_median_does_not_depend_on_the_order() {
        assert_eq!(median(vec![9.0, 1.0, 5.0]), 5.0);
        assert_eq!(median(vec![9.0, 1.0, 5.0, 6.0]), 5.5);
    }
}
