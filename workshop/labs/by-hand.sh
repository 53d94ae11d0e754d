# shellcheck shell=bash
# The functions of the labs' "By hand" blocks. Each block runs in ( ), so an error ends the block and not your shell.
set -eo pipefail
shop=${LAB_TARGET:-http://127.0.0.1:8080}
# The address may have been copied from a browser. A page's path stays only if the API responds under it, behind a reverse proxy.
shop=$(sed -E 's,[?#].*,,; s,/(index\.html)?$,,' <<<"$shop")
without_page=$(sed -E 's,([^/])/(explore|notes|buy|docs|docs/services)$,\1,' <<<"$shop")
[[ $shop == "$without_page" || $(curl -sf --noproxy '*' --max-time 40 "$shop/v1/events?limit=1") == '{'* ]] || shop=$without_page
token=${PRESENTER_TOKEN-}

send() { # send URL [OPTIONS]: curl with JSON and the token; other users could read a token in an argument
  curl -s --noproxy '*' --max-time 40 -H 'Content-Type: application/json' -H @<(echo "Authorization: Bearer $token") "$@"
}
must() { # must URL [OPTIONS]: puts the response into $response, or prints the error and stops
  response=$(send -S --fail-with-body "$@") && return
  echo "$response" >&2
  case $response in *unauthorized*) echo "Set PRESENTER_TOKEN and LOCK_CLIENT_TOKEN as the shop has them." >&2 ;; esac
  exit 1
}
try() { # try LABEL URL [OPTIONS]: prints the status and the time of a request that may be refused
  send -o /dev/null -w "$1: %{http_code}, %{time_total} s\n" "${@:2}" || true
}
field() { # field NAME [N]: the first value of this name in $response, or the Nth
  grep -oE "\"$1\":(\"[^\"]*\"|[0-9]+)" <<<"$response" | sed -n "${2:-1}p" | cut -d: -f2- | tr -d '"'
}
random_id() { od -An -N16 -tx1 /dev/urandom | tr -d ' \n'; }

new_event() { # new_event SEATS: puts its id into $event
  event=lab-$(random_id) key=$(random_id)
  must "$shop/v1/events" \
    -d '{"id": "'"$event"'", "name": "Gala", "capacity": '"$1"', "price": {"amount_minor": 4900, "currency": "EUR"}}'
}
buy() { # buy BUYER [OPTIONS]: one ticket of $event; the same buyer again is the same purchase
  try "$1" "$shop/v1/purchases" -H "Idempotency-Key: $key" "${@:2}" \
    -d '{"buyer": "'"$1"'", "items": [{"event_id": "'"$event"'", "quantity": 1}], "card": "'"${card:-card_ok}"'"}'
}
audit() { # audit LABEL: waits until the purchases of $event have ended, and counts
  must "$shop/v1/audit/$event?wait=20s"
  echo "$1: sold $(field sold), double_charged $(field double_charged)"
}
round() { # round STRATEGY SEATS BUYERS [CHARGE_STRATEGY]: the shop sends all buyers at the same moment
  must "$shop/v1/rounds" \
    -d '{"strategy": "'"$1"'", "charge_strategy": "'"${4:-unique}"'", "capacity": '"$2"', "buyers": '"$3"', "retry_storm": false}'
  while [ "$(field status)" = running ]; do sleep 0.5; must "$shop/v1/rounds/$(field id)"; done
  echo "$1: $(field reason || field detail)"
}
speed() { # speed STRATEGY CHARGE_STRATEGY BUYERS: all buyers come at the same moment, and there is a seat for each
  round "$1" "$3" "$3" "$2" >/dev/null
  echo "$1: sold $(field sold), $(field purchases_per_s) per second"
}

find_parts() { # exports the URLs of the shop's parts, whose ports differ if several shops share a computer
  must "$shop/v1/topology"
  INVENTORY_URLS=$(urls_after '"name":"inventory"') BILLING_URLS=$(urls_after '"name":"billing"')
  LOCK_URLS=$(urls_after '"nodes":')
  export INVENTORY_URLS BILLING_URLS LOCK_URLS
}
urls_after() { # urls_after TEXT: the URLs in $response from this text to the next service, comma-separated
  local rest=${response#*"$1"}
  grep -oE '"url":"[^"]*"' <<<"${rest%%\"name\":*}" | cut -d'"' -f4 | paste -sd, -
}
find_service() { # find_service LOG: waits for the service that was started last, and puts its URL into $service
  until sleep 1; service=$(sed -n 's/^ready //p' "$1"); [ -n "$service" ]; do kill -0 $! || exit 1; done
  must "$service/readyz" --retry 20 --retry-delay 1
}

find_leader() { # puts the number of the lock cluster's leader into $leader, and its URL into $node
  must "$shop/v1/cluster"
  leader=$(field leader) || { echo "The lock cluster has no leader. Try again." >&2; exit 1; }
  node=$(field client_url "$leader")
}
isolate() { # isolate MEMBER: until reconnect, or until the block ends
  trap reconnect EXIT
  must "$shop/v1/faults/raft.peer/$1" -X PUT -d '{"effect": "error=503"}'
}
reconnect() { for id in 1 2 3; do must "$shop/v1/faults/raft.peer/$id" -X DELETE; done; }
distance() { # distance MILLISECONDS: adds this to each round trip between the members, until the block ends
  trap 'must "$shop/v1/faults/raft.round-trip" -X DELETE' EXIT
  must "$shop/v1/faults/raft.round-trip" -X PUT -d '{"effect": "delay='"$1"'ms"}'
}

open_session() { # open_session ID MILLISECONDS
  token=${LOCK_CLIENT_TOKEN-} must "$node/v1/sessions/$1" -X PUT -d '{"ttl_ms": '"$2"'}'
}
lock() { # lock LABEL SESSION NUMBER NAME MILLISECONDS: the Nth request of a session, which waits this long at most
  token=${LOCK_CLIENT_TOKEN-} try "$1" "$node/v1/sessions/$2/acquisitions" \
    -d '{"acquire_id": '"$3"', "names": ["'"$4"'"], "wait_ms": '"$5"'}'
}
close_session() { token=${LOCK_CLIENT_TOKEN-} must "$node/v1/sessions/$1" -X DELETE; }
