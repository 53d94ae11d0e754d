# Tests of prometheus-rules.yml. A series has one value per minute: `0x4` is five times 0, `_x4` is four minutes without a value,
# and `stale` is a scrape that has not found the series. A check without `exp_alerts` expects silence.
rule_files: [prometheus-rules.yml]
evaluation_interval: 1m
tests:
  - name: the first error fires for ten minutes, also during a restart, and the next error fires again
    interval: 1m
    input_series:
      - series: seats_oversold{service="boxoffice", instance="a", strategy="none"}
        values: 0 0 1 stale _ 1x14 2
      - series: seats_oversold{service="boxoffice", instance="a", strategy="raft"}
        values: 0x20
      - series: cards_charged_twice{service="boxoffice", instance="a", strategy="raft", payment_key="fresh"}
        values: 0 0 1 stale _ 1x14 2
    alert_rule_test:
      - {eval_time: 1m, alertname: SeatOversold}
      - eval_time: 2m
        alertname: SeatOversold
        exp_alerts: &oversold
          - exp_annotations:
              summary: A seat was oversold with the strategy none. GET /v1/audit names the event.
            exp_labels: {strategy: none}
      - {eval_time: 4m, alertname: SeatOversold, exp_alerts: *oversold}
      - {eval_time: 13m, alertname: SeatOversold}
      - {eval_time: 20m, alertname: SeatOversold, exp_alerts: *oversold}
      - {eval_time: 1m, alertname: CardChargedTwice}
      - eval_time: 2m
        alertname: CardChargedTwice
        exp_alerts: &charged
          - exp_annotations:
              summary: A card was charged twice with the strategy raft. GET /v1/audit names the event.
            exp_labels: {strategy: raft, payment_key: fresh}
      - {eval_time: 4m, alertname: CardChargedTwice, exp_alerts: *charged}
      - {eval_time: 13m, alertname: CardChargedTwice}
      - {eval_time: 20m, alertname: CardChargedTwice, exp_alerts: *charged}

  - name: old errors stay silent after a restart, and while a new box office runs beside the old one
    interval: 1m
    input_series:
      - series: seats_oversold{service="boxoffice", instance="a", strategy="none"}
        values: 5 5 stale _x12 5 5 5 stale
      - series: seats_oversold{service="boxoffice", instance="b", strategy="none"}
        values: _x16 5x5
      - series: cards_charged_twice{service="boxoffice", instance="a", strategy="raft", payment_key="fresh"}
        values: 5 5 stale _x12 5 5 5 stale
      - series: cards_charged_twice{service="boxoffice", instance="b", strategy="raft", payment_key="fresh"}
        values: _x16 5x5
    alert_rule_test:
      - {eval_time: 15m, alertname: SeatOversold}
      - {eval_time: 17m, alertname: SeatOversold}
      - {eval_time: 20m, alertname: SeatOversold}
      - {eval_time: 15m, alertname: CardChargedTwice}
      - {eval_time: 17m, alertname: CardChargedTwice}
      - {eval_time: 20m, alertname: CardChargedTwice}

  - name: an error during a long time without numbers fires afterwards
    interval: 1m
    input_series:
      - series: seats_oversold{service="boxoffice", instance="a", strategy="none"}
        values: 0 stale _x28 1x15
      - series: cards_charged_twice{service="boxoffice", instance="a", strategy="raft", payment_key="fresh"}
        values: 0 stale _x28 1x15
    alert_rule_test:
      - {eval_time: 30m, alertname: SeatOversold, exp_alerts: *oversold}
      - {eval_time: 41m, alertname: SeatOversold}
      - {eval_time: 30m, alertname: CardChargedTwice, exp_alerts: *charged}
      - {eval_time: 41m, alertname: CardChargedTwice}

  - name: counts that become slow are absent once and then a minute old, and only the error fires
    interval: 1m
    input_series:
      - series: seats_oversold{service="boxoffice", instance="a", strategy="none"}
        values: 0 stale 0 1
      - series: count_age_seconds{service="boxoffice", count="seats"}
        values: 0 stale 63 63
      - series: count_age_seconds{service="boxoffice", count="pending"}
        values: 0x3
      - series: count_age_seconds{service="boxoffice", count="charges"}
        values: 0x3
    alert_rule_test:
      - {eval_time: 1m, alertname: ShopNotCounted}
      - {eval_time: 3m, alertname: ShopNotCounted}
      - {eval_time: 3m, alertname: SeatOversold, exp_alerts: *oversold}

  - name: a cancellation that lowers the number stays silent
    interval: 1m
    input_series:
      - series: seats_oversold{service="boxoffice", instance="a", strategy="none"}
        values: 5x14 4x5
    alert_rule_test:
      - {eval_time: 16m, alertname: SeatOversold}

  - name: an election and one lost member stay silent, but a leader without its majority fires
    interval: 1m
    input_series:
      - series: raft_voters{service="lock-node", instance="1"}
        values: 3x9
      - series: raft_has_leader{service="lock-node", instance="1"}
        values: 1 0 1x7
      - series: raft_has_leader{service="lock-node", instance="2"}
        values: 1 0 1x3 stale
      - series: raft_has_leader{service="lock-node", instance="3"}
        values: 1 stale
    alert_rule_test:
      - {eval_time: 1m, alertname: NoLeader}
      - {eval_time: 5m, alertname: NoLeader}
      - eval_time: 7m
        alertname: NoLeader
        exp_alerts: &no-leader
          - exp_annotations:
              summary: No majority of the lock cluster reports a leader. Check that its members run.

  - name: members that know no leader fire, and so does a cluster whose members are all down
    interval: 1m
    input_series:
      - series: raft_voters{service="lock-node", instance="1"}
        values: 3x3 stale
      - series: raft_has_leader{service="lock-node", instance="1"}
        values: 0 0 1 1 stale
      - series: raft_has_leader{service="lock-node", instance="2"}
        values: 0 0 1 1 stale
    alert_rule_test:
      - {eval_time: 1m, alertname: NoLeader, exp_alerts: *no-leader}
      - {eval_time: 3m, alertname: NoLeader}
      - {eval_time: 5m, alertname: NoLeader, exp_alerts: *no-leader}

  - name: a purchase fires after 90 seconds without progress, until it ends
    interval: 1m
    input_series:
      - series: purchase_stalled_seconds{service="boxoffice"}
        values: 0 60 120 0
    alert_rule_test:
      - {eval_time: 1m, alertname: PurchasesStuck}
      - eval_time: 2m
        alertname: PurchasesStuck
        exp_alerts: &stuck
          - exp_annotations:
              summary: A purchase has made no progress for 90 seconds. GET /v1/topology shows which part is down.
      - {eval_time: 3m, alertname: PurchasesStuck}

  - name: a count that is missing for two minutes fires, and so does a box office that is down
    interval: 1m
    input_series:
      - series: count_age_seconds{service="boxoffice", count="seats"}
        values: 0x6 stale
      - series: count_age_seconds{service="boxoffice", count="pending"}
        values: 0x6 stale
      - series: count_age_seconds{service="boxoffice", count="charges"}
        values: 0 0 stale _x2 0 0 stale
    alert_rule_test:
      - {eval_time: 3m, alertname: ShopNotCounted}
      - eval_time: 4m
        alertname: ShopNotCounted
        exp_alerts: &not-counted
          - exp_annotations:
              summary: Some numbers of the shop cannot be read, so their alerts cannot fire.
      - {eval_time: 6m, alertname: ShopNotCounted}
      - {eval_time: 9m, alertname: ShopNotCounted, exp_alerts: *not-counted}
