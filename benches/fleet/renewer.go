package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"
)

const (
	renewingHolders = 16
	renewalPause    = 10 * time.Millisecond
)

// A renewer measures renewals from a separate process, where they do not queue behind the goroutines of the watchers.
//
// The process prints one JSON value when it holds its locks. It renews them from the first byte of its input to the end
// of the input, and then prints the result.
type renewer struct {
	command *exec.Cmd
	input   io.WriteCloser
	output  *json.Decoder
}

type renewals struct {
	Completed int
	Slowest   time.Duration // Including retries.
}

func startRenewer(c *cluster) (*renewer, error) {
	command := selfCommand(context.Background(), c.options.GeneratorCore, "renewer", c.nodes[0].address(localHost, clientPort))
	input, inputErr := command.StdinPipe()
	output, outputErr := command.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, command.Start()); err != nil {
		return nil, err
	}
	r := &renewer{command, input, json.NewDecoder(output)}
	return r, r.output.Decode(new(renewals))
}

func (r *renewer) during(work func() error) (measured renewals, err error) {
	if _, err := fmt.Fprintln(r.input); err != nil {
		return measured, err
	}
	err = errors.Join(work(), r.input.Close(), r.output.Decode(&measured), r.command.Wait())
	return measured, err
}

func renewerMain(address string) error {
	var holders []func() error
	for i := range renewingHolders {
		c, err := dial(localDialer, address, nil)
		if err != nil {
			return err
		}
		name := fmt.Sprint("renewed-", i)
		tokenBody, err := c.acquire(name, "renewer")
		if err != nil {
			return err
		}
		holders = append(holders, func() error { return c.post("/v1/locks/"+name+"/renew", tokenBody) })
	}
	fmt.Println("{}")
	if _, err := os.Stdin.Read(make([]byte, 1)); err != nil {
		return err
	}
	var stopped atomic.Bool
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stopped.Store(true)
	}()
	var mu sync.Mutex
	var measured renewals
	err := forEach(len(holders), len(holders), func(i int) error {
		for ; !stopped.Load(); time.Sleep(renewalPause) {
			began := time.Now()
			if err := waitFor(holders[i]); err != nil {
				return err
			}
			mu.Lock()
			measured = renewals{measured.Completed + 1, max(measured.Slowest, time.Since(began))}
			mu.Unlock()
		}
		return nil
	})
	return errors.Join(err, json.NewEncoder(os.Stdout).Encode(measured))
}
