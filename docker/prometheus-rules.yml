# Alerts for a Prometheus that reads one shop. docs/operations.md#alerts explains them.
#
#   promtool test rules docker/prometheus-rules.test.yml
#
# Write `{service="…"}` behind each metric of the shop. A test finds the metrics by it, and checks that they exist.
groups:
  - name: last-ticket
    rules:
      # Each box office reports the numbers of the whole shop. These two series continue if it restarts under another name, and
      # do not double while two box offices run.
      - record: shop:seats_oversold:max
        expr: max by (strategy) (seats_oversold{service="boxoffice"})
      - record: shop:cards_charged_twice:max
        expr: max by (strategy, payment_key) (cards_charged_twice{service="boxoffice"})

      # An oversold seat stays in the database, so `> 0` would fire for ever. This fires for ten minutes after the number has risen.
      # The second line finds a rise during a longer time in which the number could not be read.
      - alert: SeatOversold
        expr: |
          last_over_time(shop:seats_oversold:max[10m]) > min_over_time(shop:seats_oversold:max[10m])
          or last_over_time(shop:seats_oversold:max[10m]) > last_over_time(shop:seats_oversold:max[1d] offset 10m)
        annotations:
          summary: A seat was oversold with the strategy {{ $labels.strategy }}. GET /v1/audit names the event.

      - alert: CardChargedTwice
        expr: |
          last_over_time(shop:cards_charged_twice:max[10m]) > min_over_time(shop:cards_charged_twice:max[10m])
          or last_over_time(shop:cards_charged_twice:max[10m]) > last_over_time(shop:cards_charged_twice:max[1d] offset 10m)
        annotations:
          summary: A card was charged twice with the strategy {{ $labels.strategy }}. GET /v1/audit names the event.

      # A leader that is cut off can still call itself the leader, so a majority must know one. `absent` also fires if no member responds.
      - alert: NoLeader
        expr: absent(sum(raft_has_leader{service="lock-node"}) > max(raft_voters{service="lock-node"}) / 2)
        for: 30s
        annotations:
          summary: No majority of the lock cluster reports a leader. Check that its members run.

      - alert: PurchasesStuck
        expr: max(purchase_stalled_seconds{service="boxoffice"}) > 90
        annotations:
          summary: A purchase has made no progress for 90 seconds. GET /v1/topology shows which part is down.

      # Without this one, silence could also mean that the numbers are missing. There are three counts: seats, charges and pending.
      - alert: ShopNotCounted
        expr: absent(count(count by (count) (count_age_seconds{service="boxoffice"})) == 3)
        for: 2m
        annotations:
          summary: Some numbers of the shop cannot be read, so their alerts cannot fire.
