package main

import (
	"fmt"
	"slices"
	"time"
)

type benchCase struct {
	name  string
	group string
	setup setup
	run   func(*cluster, options) (result, error)
	about string
}

const (
	storms   = "storms"
	watchers = "watchers"
)

var (
	forwardedLoad = load{viaFollowers: true}
	redisLoad     = load{pipeline: 1}
)

// The first case measures the cost of a connection, which the other storms depend on.
var cases = []benchCase{
	{"connection", storms, mutualTLS, measureConnectionCost, "the CPU time of an mTLS connection; always runs before a storm"},
	{"kill", storms, mutualTLS, storm{fault: killNode}.run, "the leader, which has all clients, is killed"},
	{"freeze", storms, mutualTLS, storm{fault: freezeNode}.run, "the leader is frozen"},
	{"certificate", storms, mutualTLS, storm{fault: renewCertificate}.run, "the certificate that the clients share is renewed"},
	{"restart", storms, mutualTLS, storm{fault: restartNodes, ttl: 30 * time.Second}.run, "a rolling restart, with a TTL of 30 s"},
	{"redis", storms, mutualTLS, storm{fault: killNode, shape: redisPairs}.run, "kill, with clients of the Redis port"},
	{"distant", storms, mutualTLS, storm{fault: killNode, roundTrip: 100 * time.Millisecond}.run, "kill, with a 100 ms round trip to the clients"},
	{"many-locks", storms, mutualTLS, storm{fault: killNode, shape: manyLocks}.run, "kill, with a twentieth of the clients and 20 locks each"},
	{"crowd", storms, mutualTLS, storm{fault: runCrowd, shape: holdersOnly}.run, "a whole fleet of new clients starts beside the holders"},
	{"double", storms, mutualTLS, storm{fault: killNode, shape: doublePairs}.run, "kill, with twice the fleet"},

	{"idle-streams", watchers, plaintext, idleWatchers(openIdleStream).run, "throughput with 10,000 streams on unused prefixes"},
	{"idle-polls", watchers, plaintext, idleWatchers(openIdlePoll).run, "throughput with 10,000 long polls of unused locks"},
	{"silent-http1", watchers, plaintext, silentWatchers{httpVersion: 1}.run, "memory of 3,000 watchers, idle and then without a network"},
	{"silent-http1-tls", watchers, mutualTLS, silentWatchers{httpVersion: 1}.run, "the same with TLS"},
	{"silent-http2", watchers, plaintext, silentWatchers{httpVersion: 2}.run, "the same with HTTP/2"},
	{"silent-http2-tls", watchers, mutualTLS, silentWatchers{httpVersion: 2}.run, "the same with HTTP/2 and TLS"},
	{"burst", watchers, plaintext, burst{}.run, "renewal latency while 3,000 watchers read the revocation of 3,000 locks"},
	{"burst-http", watchers, plaintext, burst{load{clients: 256}}.run, "the same beside 256 busy HTTP clients"},
	{"burst-redis", watchers, plaintext, burst{load{clients: 64, pipeline: 16}}.run, "the same beside 64 Redis clients with pipelines of 16"},
	{"busy", watchers, slowElections, busyWatchers{}.run, "an election observer's delay while 1,000 busy clients watch their locks"},
	{"busy-forwarded", watchers, slowElections, busyWatchers{load: forwardedLoad}.run, "the same with requests sent to the followers"},
	{"busy-redis", watchers, slowElections, busyWatchers{load: redisLoad}.run, "the same with Redis commands"},
	{"all-locks", watchers, slowElections, busyWatchers{ofAllLocks: 10}.run, "busy, and the events that ten watchers of all locks lose"},
	{"all-locks-forwarded", watchers, slowElections, busyWatchers{forwardedLoad, 10}.run, "the same with requests sent to the followers"},
	{"all-locks-redis", watchers, slowElections, busyWatchers{redisLoad, 10}.run, "the same with Redis commands"},
	{"catch-up", watchers, slowElections, measureCatchUp, "recovery of 6,000 watchers at a follower that freezes for 5 s"},
	{"resume", watchers, singleNode, measureResume, "the CPU time to resume a watch from 24,000 unrelated events ago"},
	{"subscribers", watchers, plaintext, measureSubscribers, "memory of 3,000 silent Redis subscribers during 6,000 messages"},
}

// selectCases expands the names of cases and groups, in the given order. A name may be repeated.
func selectCases(names []string) ([]benchCase, error) {
	if len(names) == 0 {
		return cases, nil
	}
	var selected []benchCase
	for _, name := range names {
		matches := slices.DeleteFunc(slices.Clone(cases), func(c benchCase) bool { return c.name != name && c.group != name })
		if len(matches) == 0 {
			return nil, fmt.Errorf("there is no case %q", name)
		}
		selected = append(selected, matches...)
	}
	first := slices.IndexFunc(selected, func(c benchCase) bool { return c.group == storms })
	if first >= 0 && selected[first].name != cases[0].name {
		selected = slices.Insert(selected, first, cases[0])
	}
	return selected, nil
}
