// Command bench-fleet measures a cluster with thousands of clients: reconnection storms, and watchers that are idle,
// silent or busy. Run it with `scripts/bench fleet`. The method is described in README.md.
//
// Each case runs in a child process with its own network namespace and cluster. A case therefore does not close its
// clients or undo its network faults, and cannot affect the next one. The child sends its results back as JSON.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"syscall"
	"time"
)

// roleVariable tells a child process what to do.
const roleVariable = "BENCH_FLEET_ROLE"

// caseTimeout ends a case that hangs, so that the others still run. A storm's TTL and recovery limit are added to it.
const caseTimeout = 3 * time.Minute

func main() {
	log.SetFlags(0)
	log.SetPrefix("bench: ")
	var err error
	switch os.Getenv(roleVariable) {
	case "case":
		err = caseMain(os.Args[1], os.Args[2])
	case "renewer":
		err = renewerMain(os.Args[1])
	default:
		err = runAll(os.Args[1:])
	}
	if err != nil {
		log.Fatal(err)
	}
}

func runAll(args []string) error {
	o, selected, err := parseOptions(args)
	if errors.Is(err, flag.ErrHelp) {
		printUsage()
		return nil
	} else if err != nil {
		log.Printf("%v; see scripts/bench fleet --help", err)
		os.Exit(64)
	}
	if o.GeneratorCore, o.NodeCore, err = chooseCores(); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var rows []row
	var failures []error
	for _, c := range selected {
		began := time.Now()
		r, err := runInChild(ctx, c.name, o)
		if err != nil {
			failures = append(failures, fmt.Errorf("%s failed: %w", c.name, err))
		}
		if ctx.Err() != nil {
			break
		}
		for _, row := range r.Rows {
			log.Printf("%s (after %.0f s): %s", c.name, time.Since(began).Seconds(), row)
			row.Cells = slices.Insert(row.Cells, 0, text("Case", "%s", c.name))
			rows = append(rows, row)
		}
		if r.ConnectionCost.Node > 0 {
			o.ConnectionCost = r.ConnectionCost
		}
	}
	fmt.Print(markdown(rows))
	return errors.Join(failures...)
}

func runInChild(ctx context.Context, name string, o options) (r result, err error) {
	if o.Directory, err = os.MkdirTemp(o.Directory, name); err != nil {
		return r, err
	}
	defer os.RemoveAll(o.Directory)
	encoded, err := json.Marshal(o)
	if err != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, caseTimeout+2*o.TTL+o.RecoveryLimit)
	defer cancel()
	child := selfCommand(ctx, o.GeneratorCore, "case", name, string(encoded))
	isolateNetwork(child.SysProcAttr)
	output, err := child.Output()
	if err != nil {
		return r, errors.Join(err, ctx.Err())
	}
	err = json.Unmarshal(output, &r)
	return r, err
}

func caseMain(name, encodedOptions string) error {
	var o options
	if err := json.Unmarshal([]byte(encodedOptions), &o); err != nil {
		return err
	}
	// Each collection scans thousands of stacks, and the generator is shorter of CPU time than of memory.
	debug.SetGCPercent(400)
	if err := configureLoopback(); err != nil {
		return err
	}
	c := cases[slices.IndexFunc(cases, func(c benchCase) bool { return c.name == name })]
	cluster := newCluster(o, c.setup)
	defer cluster.close()
	if err := cluster.start(); err != nil {
		return fmt.Errorf("%s: cannot start the cluster: %w", name, err)
	}
	r, err := c.run(cluster, o)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return json.NewEncoder(os.Stdout).Encode(r)
}
