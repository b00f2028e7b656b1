// The driver lets the conformance kit in clients/conformance run its cases against the client.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"holdfast.example/holdfast"
)

type command struct {
	Command, Name, Prefix, To     string
	Schedule                      string
	Names                         []string
	Shared, Session, Done, Strict bool
	Deaf                          bool
	Permits, Limit, Count, Locks  int
	Value                         any
	Ms                            int64
	TTL                           int64  `json:"ttl_ms"`
	Wait                          *int64 `json:"wait_ms"`
	MaxHold                       int64  `json:"max_hold_ms"`
	Timeout                       int64  `json:"timeout_ms"`
	Once                          int64  `json:"once_ms"`
	Hold                          int64  `json:"hold_ms"`
}

// Only OnSchedule and Once wait for a crashed holder, but they hide why they have skipped a job, which other cases need to know.
var usesOnce = flag.Bool("once", false, "acquire through OnSchedule or Once, and report every skipped job as busy")

type event map[string]any

type driver struct {
	locks   *holdfast.Client
	held    atomic.Pointer[holdfast.Held]
	lead    atomic.Pointer[holdfast.Leadership]
	session atomic.Pointer[holdfast.Session]
	finish  chan command
	output  sync.Mutex
}

func main() {
	flag.Parse()
	var offset atomic.Int64
	start := time.Now()
	locks, err := holdfast.New(
		holdfast.WithClock(func() time.Duration { return time.Since(start) + ms(offset.Load()) }),
		holdfast.WithLogger(slog.New(slog.DiscardHandler)),
	)
	if err != nil {
		log.Fatal(err)
	}
	d, input := &driver{locks: locks, finish: make(chan command, 1)}, json.NewDecoder(os.Stdin)
	var pending []context.CancelFunc
	for {
		var c command
		if input.Decode(&c) != nil {
			return
		}
		switch c.Command {
		case "advance":
			offset.Add(c.Ms)
			d.emit(event{"event": "advanced"})
		case "status":
			d.emit(status(d.held.Load()))
		case "finish":
			d.finish <- c
		case "cancel":
			pending[len(pending)-1]()
		default:
			ctx, cancel := context.WithCancel(context.Background())
			pending = append(pending, cancel)
			go func() {
				result, err := d.call(ctx, c)
				if err != nil {
					result = failure(err)
					result["event"] = "failed"
				}
				d.emit(result)
			}()
		}
	}
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func (d *driver) emit(e event) {
	d.output.Lock()
	defer d.output.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(e); err != nil {
		log.Fatal(err)
	}
}

func (d *driver) call(ctx context.Context, c command) (event, error) {
	switch {
	case c.Command == "acquire" && *usesOnce:
		return d.once(ctx, c)
	case c.Command == "acquire" && c.Names != nil:
		return d.acquired(d.locks.LockMany(ctx, c.Names, d.options(c)...))
	case c.Command == "acquire":
		return d.acquired(d.locks.Lock(ctx, c.Name, d.options(c)...))
	case c.Command == "campaign":
		lead, err := d.locks.Campaign(ctx, c.Name, c.Value, holdfast.TTL(ms(c.TTL)))
		if err != nil {
			return nil, err
		}
		d.lead.Store(lead)
		return d.acquired(lead.Held, nil)
	case c.Command == "open_session":
		session, err := d.locks.OpenSession(ctx, holdfast.TTL(ms(c.TTL)))
		d.session.Store(session)
		return event{"event": "opened"}, err
	case c.Command == "release" && c.Done:
		return event{"event": "released"}, d.held.Load().Complete(ctx)
	case c.Command == "release":
		return event{"event": "released"}, d.held.Load().Release(ctx)
	case c.Command == "hand_over":
		return event{"event": "released"}, d.lead.Load().HandOver(ctx, c.To)
	case c.Command == "crowd":
		for i := range c.Count {
			go func() {
				if _, err := d.locks.Lock(ctx, fmt.Sprint("crowd/", i%c.Locks), d.options(c)...); err != nil {
					d.emit(event{"event": "crowd_failed", "error": err.Error()})
				}
			}()
		}
		return event{"event": "crowded"}, nil
	case c.Command == "burst":
		d.burst(ctx, c)
		return event{"event": "burst"}, nil
	case c.Command == "work" && c.Deaf:
		return event{"event": "released"}, d.locks.Do(ctx, c.Name, d.deafWork, d.options(c)...)
	case c.Command == "work":
		return event{"event": "released"}, d.locks.Do(ctx, c.Name, d.work, d.options(c)...)
	case c.Command == "close":
		limited, cancel := context.WithTimeout(ctx, ms(c.Timeout))
		defer cancel()
		_ = d.locks.Shutdown(limited)
		return event{"event": "closed"}, nil
	case c.Command == "watch":
		return nil, d.watch(ctx, c.Prefix)
	}
	return nil, errors.New("unknown command " + c.Command)
}

func (d *driver) once(ctx context.Context, c command) (_ event, err error) {
	var ran bool
	if c.Schedule != "" {
		ran, err = d.locks.OnSchedule(ctx, c.Name, c.Schedule, d.work, d.options(c)...)
	} else {
		ran, err = d.locks.Once(ctx, c.Name, ms(c.Once), d.work, d.options(c)...)
	}
	if !ran {
		return event{"event": "failed", "error": "busy"}, err
	}
	return event{"event": "released"}, err
}

func (d *driver) burst(ctx context.Context, c command) {
	hold := func(_ context.Context, held *holdfast.Held) error {
		time.Sleep(ms(c.Hold))
		return held.Err()
	}
	ended := make(chan error)
	for i := range c.Count {
		go func() { ended <- d.locks.Do(ctx, fmt.Sprint(c.Name, "/", i), hold, d.options(c)...) }()
	}
	for range c.Count {
		<-ended //nolint:errcheck // A burst reports only its end, also after failures.
	}
}

func (d *driver) work(ctx context.Context, held *holdfast.Held) error {
	defer context.AfterFunc(ctx, func() { d.emit(event{"event": "lost"}) })()
	return d.deafWork(ctx, held)
}

func (d *driver) deafWork(ctx context.Context, held *holdfast.Held) error {
	d.held.Store(held)
	d.emit(event{"event": "acquired", "fence": held.Fence()})
	if finish := <-d.finish; finish.Done {
		return held.Complete(ctx)
	}
	return nil
}

func (d *driver) options(c command) []holdfast.Option {
	var options []holdfast.Option
	if c.Wait != nil {
		options = append(options, holdfast.Wait(ms(*c.Wait)))
	} else if !*usesOnce {
		options = append(options, holdfast.Wait(0))
	}
	add := func(given bool, option holdfast.Option) {
		if given {
			options = append(options, option)
		}
	}
	add(c.TTL > 0, holdfast.TTL(ms(c.TTL)))
	add(c.Shared, holdfast.Shared())
	add(c.Permits > 0, holdfast.Permits(c.Permits, c.Limit))
	add(c.MaxHold > 0, holdfast.MaxHold(ms(c.MaxHold)))
	add(c.Once > 0, holdfast.Every(ms(c.Once)))
	add(c.Schedule != "", holdfast.Schedule(c.Schedule))
	add(c.Strict, holdfast.Strict())
	add(c.Session, holdfast.InSession(d.session.Load()))
	return options
}

func (d *driver) acquired(held *holdfast.Held, err error) (event, error) {
	if err != nil {
		return nil, err
	}
	d.held.Store(held)
	ctx := held.Context()
	context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), holdfast.ErrLost) {
			d.emit(event{"event": "lost"})
		}
	})
	return event{"event": "acquired", "fence": held.Fence(), "slots": append([]int{}, held.Slots()...)}, nil
}

func (d *driver) watch(ctx context.Context, prefix string) error {
	watcher, err := d.locks.Watch(ctx, prefix)
	for err == nil {
		var e holdfast.Event
		if e, err = watcher.Next(); err == nil {
			d.emit(event{"event": "watched", "kind": e.Kind, "seq": e.Seq})
		}
	}
	return err
}

func status(held *holdfast.Held) event {
	var lost *holdfast.LostError
	switch err := held.Err(); {
	case err == nil:
		return event{"event": "status", "state": "held", "time_left_ms": held.TimeLeft().Milliseconds()}
	case errors.As(err, &lost):
		return event{"event": "status", "state": "lost", "reason": lost.Reason}
	default:
		return event{"event": "status", "state": "released"}
	}
}

func failure(err error) event {
	var (
		busy     *holdfast.BusyError
		deadlock *holdfast.DeadlockError
		refused  *holdfast.RefusedError
	)
	switch {
	case errors.Is(err, holdfast.ErrWaitTimeout):
		return event{"error": "wait_timeout"}
	case errors.As(err, &busy):
		return event{"error": "busy", "holder": busy.Holder.Owner}
	case errors.As(err, &deadlock):
		return event{"error": "deadlock", "cycle": deadlock.Cycle}
	case errors.Is(err, holdfast.ErrAlreadyDone):
		return event{"error": "already_done"}
	case errors.Is(err, holdfast.ErrLost):
		return event{"error": "lost"}
	case errors.Is(err, context.Canceled):
		return event{"error": "cancelled"}
	case errors.Is(err, holdfast.ErrUnreachable):
		return event{"error": "unreachable"}
	case errors.As(err, &refused):
		return event{"error": "refused", "code": refused.Code}
	}
	return event{"error": err.Error()}
}
