package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"time"
)

const usage = `usage: scripts/bench fleet [OPTION...] [CASE...]

Measures reconnection storms and watchers, each on a new cluster in its own network namespace. Needs Go, Python,
ip, nft, two idle cores, and root or user namespaces. The exit status is 1 if a case could not be measured.

  --clients N                the size of the fleet (default: 840 if a connection costs 1.7 ms, and more if it costs less)
  --ttl DURATION             the fleet's TTL (default: 10s, or 30s for restart)
  --busy-loops N             how many busy loops share the nodes' core during a storm (default: 4)
  --recovery-limit DURATION  how long to wait for a storm to end (default: 1m)
  --watchers N               the number of watchers or subscribers (default: see the case)
  --log-level LEVEL          the level of the nodes' logs, which go to standard error (default: error)
  --quick                    small, short and by default without busy loops, as a smoke test

HOLDFAST_BIN  measure this binary
BENCH_CLIENT  use the Go client of this commit or tag instead of the working tree's

CASE is a case or a group of cases. By default, all of them run.
`

// options are the settings of a run. For Clients, TTL and Watchers, zero selects the case's default.
type options struct {
	Binary        string
	Directory     string
	Clients       int
	TTL           time.Duration
	BusyLoops     int
	RecoveryLimit time.Duration
	Watchers      int
	LogLevel      string
	Quick         bool

	GeneratorCore  int
	NodeCore       int
	ConnectionCost connectionCost
}

func parseOptions(args []string) (options, []benchCase, error) {
	var o options
	flags := flag.NewFlagSet("fleet", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&o.Binary, "holdfast", "holdfast", "")
	flags.StringVar(&o.Directory, "directory", "", "")
	flags.IntVar(&o.Clients, "clients", 0, "")
	flags.DurationVar(&o.TTL, "ttl", 0, "")
	flags.IntVar(&o.BusyLoops, "busy-loops", 4, "")
	flags.DurationVar(&o.RecoveryLimit, "recovery-limit", time.Minute, "")
	flags.IntVar(&o.Watchers, "watchers", 0, "")
	flags.StringVar(&o.LogLevel, "log-level", "error", "")
	flags.BoolVar(&o.Quick, "quick", false, "")
	var names []string
	for len(args) > 0 {
		if err := flags.Parse(args); err != nil {
			return o, nil, err
		}
		if args = flags.Args(); len(args) > 0 {
			names, args = append(names, args[0]), args[1:]
		}
	}
	isSet := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { isSet[f.Name] = true })
	if o.Quick && !isSet["busy-loops"] {
		o.BusyLoops = 0
	}
	if o.Quick {
		o.Clients, o.TTL = cmp.Or(o.Clients, 40), cmp.Or(o.TTL, 5*time.Second)
	}
	if min(o.Clients, o.BusyLoops, o.Watchers) < 0 || o.RecoveryLimit < 0 {
		return o, nil, errors.New("numbers and durations must not be negative")
	}
	if o.TTL != 0 && o.TTL < time.Second {
		return o, nil, errors.New("--ttl must be at least 1s")
	}
	selected, err := selectCases(names)
	return o, selected, err
}

func printUsage() {
	fmt.Print(usage)
	for i, c := range cases {
		if i == 0 || c.group != cases[i-1].group {
			fmt.Printf("\n%s\n", c.group)
		}
		fmt.Printf("  %-21s%s\n", c.name, c.about)
	}
}

// scaled reduces a count or a duration in a quick run.
func scaled[T int | time.Duration](o options, full T) T {
	if o.Quick {
		return full / 20
	}
	return full
}

func (o options) watcherCount(full int) int { return cmp.Or(o.Watchers, scaled(o, full)) }
