#!/usr/bin/env bash
# Functions for the checks that run the manual's backups, restores and upgrades. The caller defines `fail`, and sets `token` if the
# shop needs the presenter's token. Purchases are remembered in the folder `$work`.

page_block() { # page_block PAGE TEXT: prints the one shell block of the page that contains this text
  awk -v text="$2" '/^```/ { if (ours && index(code, text)) { printf "%s", code; found++ }; ours = /by=/; code = ""; next }
    { code = code $0 "\n" } END { exit found != 1 }' "$1" || fail "$1 does not have exactly one block with: $2"
}

request() { curl --silent --show-error --noproxy '*' --max-time 120 ${token:+--header "Authorization: Bearer $token"} "$@"; }

buy() { # buy URL BUYER
  request --fail --retry 5 "$1/v1/purchases" -H 'Content-Type: application/json' -H 'Idempotency-Key: backups' \
    -d '{"buyer": "'"$2"'", "card": "card_ok", "items": [{"event_id": "example-gala", "quantity": 2}]}' |
    jq -er 'select(.status == "completed").id' >>"${work:?}/purchases" || fail "$2 got no tickets at $1"
}

sales() { # sales URL: prints each event's stock, and the tickets from `buy` that this shop has. Fails unless its audit passes.
  local audit id
  audit=$(request "$1/v1/audit?wait=1m")
  [ "$(jq -r .verdict <<<"$audit")" = pass ] || fail "the audit of $1 says: $audit"
  request "$1/v1/events" | jq -c '.events[] | {id, sold, available}'
  while read -r id; do
    request "$1/v1/purchases/$id" | jq -c 'select(.status != 404) | {buyer, status, tickets}'
  done <"$work/purchases"
}

expect_sales() { # expect_sales SHOP URL SALES: the last is an earlier output of `sales`
  diff <(echo "$3") <(sales "$2") || fail "$1 has other sales than expected"
  echo "$1 passes its audit, with the expected $(jq -s '[.[].tickets[]?] | length' <<<"$3") tickets"
}
