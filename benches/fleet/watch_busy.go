package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"syscall"
	"time"
)

const (
	// busyPeriod is long enough for the load to replace the node's event history several times.
	busyPeriod = 15 * time.Second

	catchUpRate  = 2400 // Each request causes one event.
	beforeFreeze = 2 * time.Second
	freezePeriod = 5 * time.Second
	// afterFreeze is long enough for the events from the time of the freeze to leave the node's history.
	afterFreeze = 15 * time.Second

	electionName  = "quiet"
	proclaimPause = 100 * time.Millisecond
)

// busyWatchers connect to the leader, and each watches the lock of one client that runs as fast as it can.
type busyWatchers struct {
	load       load
	ofAllLocks int // The number of additional watchers that read every event.
}

func (b busyWatchers) run(c *cluster, o options) (result, error) {
	b.load.clients = o.watcherCount(1000)
	w, err := b.watch(c, c.nodes[0], scaled(o, busyPeriod), func() error { return nil })
	if err != nil {
		return result{}, err
	}
	lost := text("Events lost by watchers of all locks", "")
	if b.ofAllLocks > 0 {
		lost.Text = fmt.Sprintf("%.1f%% in %d resets", 100*float64(w.all.skipped)/float64(w.all.skipped+w.all.delivered), w.all.resets)
	}
	return oneRow("Watchers of a busy leader", append([]cell{lost}, w.cells...)...), nil
}

// measureCatchUp freezes a follower with many watchers once, under a steady load.
func measureCatchUp(c *cluster, o options) (result, error) {
	follower := c.nodes[len(c.nodes)-1]
	b := busyWatchers{load: load{clients: 64, locks: o.watcherCount(6000), rate: scaled(o, catchUpRate)}}
	var thawedAt time.Time
	w, err := b.watch(c, follower, scaled(o, beforeFreeze+freezePeriod+afterFreeze), func() error {
		time.Sleep(scaled(o, beforeFreeze))
		err := follower.command.Process.Signal(syscall.SIGSTOP)
		time.Sleep(scaled(o, freezePeriod))
		thawedAt = time.Now()
		return errors.Join(err, follower.command.Process.Signal(syscall.SIGCONT))
	})
	if err != nil {
		return result{}, err
	}
	late := max(0, w.own.lastLateAt.Sub(thawedAt), w.observer.lastLateAt.Sub(thawedAt))
	recovery := text("Recovery (s)", "%.1f", late.Seconds())
	if late >= scaled(o, afterFreeze) {
		recovery.Text = "not before the load ended"
	}
	return oneRow("Watchers of a follower that freezes", append([]cell{recovery}, w.cells...)...), nil
}

// watched is what the watchers of single locks, those of all locks and the election's observer have received.
type watched struct {
	own, all, observer tally
	cells              []cell
}

// watch runs the load and a fault while the watchers are connected to n, and checks all events.
func (b busyWatchers) watch(c *cluster, n *node, period time.Duration, fault func() error) (w watched, err error) {
	clients, err := b.load.connect(c)
	if err != nil {
		return w, err
	}
	proclaim, err := campaign(c)
	if err != nil {
		return w, err
	}
	own, ownErr := startReaders(n, clients.locks, func(i int) *eventReader { return newLockReader(loadLock(i), "acquired", "released") })
	all, allErr := startReaders(n, b.ofAllLocks, func(int) *eventReader { return &eventReader{seesAll: true, bufferBytes: 32 * kib} })
	observer, observerErr := startReaders(n, 1, func(int) *eventReader { return newLockReader(electionName, "changed") })
	before, err := c.counters()
	if err := errors.Join(ownErr, allErr, observerErr, err); err != nil {
		return w, err
	}

	generator, proclaimed := monitorCore(c.options.GeneratorCore), 0
	var proclaimErr error
	stopProclaiming := every(proclaimPause, func() { proclaimed, proclaimErr = proclaimed+1, errors.Join(proclaimErr, proclaim()) })
	rate, err := clients.runBeside(period, fault)
	stopProclaiming()
	generatorCell := generator()
	if err := errors.Join(err, proclaimErr); err != nil {
		return w, err
	}

	events := proclaimed
	for lock := range clients.locks {
		events += clients.events(lock)
	}
	w.own, ownErr = own.finish(clients.events)
	w.all, allErr = all.finish(func(int) int { return events })
	w.observer, observerErr = observer.finish(func(int) int { return proclaimed })
	after, err := c.counters()
	ownDelay := text("Lock watchers' longest delay (s)", "%.2f", w.own.longestDelay.Seconds())
	if b.load.pipeline > 0 {
		ownDelay.Text = "" // The events of a Redis lock have no timestamp.
	}
	w.cells = []cell{
		text("Observer's longest delay (s)", "%.2f", w.observer.longestDelay.Seconds()),
		text("Observer's resets", "%d", w.observer.resets),
		text("Lock watchers", "%d", len(own)),
		ownDelay,
		text("Lock watchers' resets", "%d", w.own.resets),
		text("Streams resumed", "%d", w.own.resumed+w.all.resumed+w.observer.resumed),
		text("Load (requests/s)", "%.0f", rate),
		text("Elections", "%d", after.term-before.term),
		generatorCell,
	}
	return w, errors.Join(ownErr, allErr, observerErr, err)
}

// campaign wins the quiet election. The returned function changes its value, which causes one event.
func campaign(c *cluster) (proclaim func() error, err error) {
	connection, err := c.dialLeader(clientPort)
	if err != nil {
		return nil, err
	}
	token := rand.Text()
	post := func(action, fields string) error {
		body := fmt.Sprintf(`{"token":%q,%s}`, token, fields)
		return waitFor(func() error { return connection.post("/v1/elections/"+electionName+"/"+action, body) })
	}
	proclaim = func() error { return post("proclaim", fmt.Sprintf(`"value":%q`, timestamp())) }
	return proclaim, post("campaign", fmt.Sprintf(`"owner":"bench","ttl_ms":%d`, time.Hour.Milliseconds()))
}
