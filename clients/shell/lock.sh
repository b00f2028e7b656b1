#!/usr/bin/env bash
# lock.sh NAME TTL_SECONDS COMMAND...   Exits with 75 if the lock is busy, 76 if it is lost, 69 after other errors.
[[ $# -ge 3 && $2 =~ ^[1-9][0-9]*$ && $2 -ge 3 ]] || { echo "usage: $0 NAME TTL_SECONDS(3+) COMMAND..." >&2; exit 64; }
name=$(jq -rn --arg name "$1" '$name | @uri') ttl=$(($2 * 1000)) node=0; shift 2
token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ') lease=$((ttl - 1000 - ttl / 1000))
IFS=', ' read -ra nodes <<<"${HOLDFAST_ENDPOINTS:-http://127.0.0.1:7101}"
clock() { read -r now _ </proc/uptime; now=$((10#${now/./} * 10)); } # Milliseconds. It counts during a suspension.
call() { # ACTION DEADLINE [FIELDS]: repeats with the same token, node after node, until the answer is definite.
  clock; try=$((($2 - now) / 4 + 1)); ((try < 1000)) || try=1000 # A frozen node gets only a part of the time.
  while clock; sent=$now code=unreachable; left=$(($2 - now)); ((left > 0)); do
    answer=$(timeout "$((left < try ? left : try))e-3" curl -s -H 'content-type: application/json' -d @- \
      --path-as-is "${nodes[node]%/}/v1/locks/$name/$1" <<<"{\"token\":\"$token\"$3}") || (($? != 124 || (try *= 2)))
    code=$(T=$token jq -r 'if .token == env.T or .released then "ok"
      else select(.status < 500 and .status != 408 and .status != 429).code // empty end' <<<"$answer" 2>/dev/null)
    case $code in ok) return 0 ;; ?*) echo "$answer" >&2; return 1 ;; esac
    node=$(((node + 1) % ${#nodes[@]})); sleep "0.1$((RANDOM % 10))"
  done; echo "$1: no node answered in time" >&2; return 1
}
finish() { trap - EXIT; [[ -z $! ]] || kill -KILL -- "$!" "-$!" 2>/dev/null; clock; call release $((now + $1)); }
trap 'finish 1000 2>/dev/null' EXIT # Bash can skip this trap after a signal that has none of its own.
for it in HUP INT TERM; do trap 'finish 1000 2>/dev/null; trap - '$it'; kill -'$it' $$' $it; done; clock
call acquire $((now + 10000)) ",\"ttl_ms\":$ttl,\"owner\":\"$HOSTNAME:$$\"" || { [[ $code == held ]] && exit 75; exit 69; }
fence=$(jq .fence <<<"$answer") deadline=$((sent + lease)) # The lease counts from when the request was sent.
clock; ((now < deadline)) || exit 76
HOLDFAST_FENCE=$fence setsid "$@" <&0 & # A process group of its own, so that its children are stopped too.
while clock; ((now < deadline)) || exit 76; kill -0 "$!" 2>/dev/null; do
  if ((now < sent + ttl / 3)); then sleep 0.1; continue; fi
  call renew "$deadline" && clock && ((now < deadline)) || exit 76; deadline=$((sent + lease))
done
wait "$!"; status=$?; finish 10000 || [[ $code == unreachable ]] || exit 76; exit "$status"
