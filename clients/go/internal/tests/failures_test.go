package tests

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast.example/holdfast"
)

const shortTTL = 6 * time.Second

// freeAddress returns a free port on a random loopback address, so that other tests do not take it.
func freeAddress() string {
	listener := must(net.Listen("tcp", fmt.Sprintf("127.%d.%d.%d:0", 1+rand.N(254), 1+rand.N(254), 1+rand.N(254))))
	defer listener.Close()
	return listener.Addr().String()
}

type node struct {
	*exec.Cmd
	url string
}

// startCluster starts three processes, and returns the leader first.
func startCluster(t *testing.T) []node {
	peers := []string{freeAddress(), freeAddress(), freeAddress()}
	var nodes []node
	for i, peer := range peers {
		address := freeAddress()
		cmd := process(binary, "serve", "--node-id", fmt.Sprint(i+1), "--listen", address, "--peer-listen", peer,
			"--data-dir", t.TempDir(), "--log-level", "error",
			"--initial-cluster", fmt.Sprintf("1=%s,2=%s,3=%s", peers[0], peers[1], peers[2]))
		start(t, cmd)
		nodes = append(nodes, node{cmd, "http://" + address})
	}
	var status struct {
		Leader int `json:"leader_id"`
	}
	for _, n := range nodes {
		must(connect(t, holdfast.WithEndpoints(n.url)).Get(t.Context(), "ready"))
	}
	eventually(t, func() bool {
		ok(t, json.Unmarshal([]byte(run(t, "", "curl", "-s", "--noproxy", "*", nodes[0].url+"/v1/cluster")), &status))
		return status.Leader > 0
	})
	return slices.Concat(nodes[status.Leader-1:], nodes[:status.Leader-1])
}

// survive fails the node that the client uses. Holder, session, waiters and watcher must not notice.
func survive(t *testing.T, nodes []node, signal syscall.Signal) {
	s := newScene(t,
		connect(t, holdfast.WithEndpoints(nodes[0].url, nodes[1].url, nodes[2].url)),
		connect(t, holdfast.WithEndpoints(nodes[1].url, nodes[2].url)))
	events := must(s.locks.Watch(s.ctx, s.name, holdfast.Exact()))
	defer events.Close()
	held := s.lock(holdfast.TTL(shortTTL))
	member := must(s.locks.Lock(s.ctx, s.name+"/in", holdfast.InSession(must(s.locks.OpenSession(s.ctx, holdfast.TTL(shortTTL))))))
	waiter := s.waiter(holdfast.Owner("next"))
	granted := later(func() (fences []int64, _ error) {
		for event, err := range events.All() {
			if event.Kind == "acquired" {
				fences = append(fences, event.Fence)
			}
			if err != nil || len(fences) == 2 {
				return fences, err
			}
		}
		return fences, nil
	})

	ok(t, nodes[0].Process.Signal(signal))
	outlive(t, held, shortTTL+time.Second)
	ok(t, member.Err())
	same(t, s.state().Holders[0].Fence, held.Fence())
	ok(t, held.Release(s.ctx))
	same(t, must(granted()), []int64{held.Fence(), must(waiter()).Fence()})
}

func TestKilledLeaderCostsNoLock(t *testing.T) {
	t.Parallel()
	survive(t, startCluster(t), syscall.SIGKILL)
}

func TestFrozenFollowerCostsNoLock(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	slices.Reverse(nodes)
	survive(t, nodes, syscall.SIGSTOP)
}

func TestLostQuorumEndsTheHoldAtItsDeadlineAndIsLogged(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	var logged bytes.Buffer
	locks := connect(t, holdfast.WithEndpoints(nodes[0].url), holdfast.WithTimeout(3*time.Second),
		holdfast.WithLogger(slog.New(slog.NewTextHandler(&logged, nil))))
	held := must(locks.Lock(t.Context(), "job", holdfast.TTL(shortTTL)))
	done := held.Context().Done()
	for _, n := range nodes {
		ok(t, n.Process.Kill())
	}
	<-done
	same(t, as[*holdfast.LostError](t, held.Err()).Reason, holdfast.LostDeadline)
	contains(t, held.Err(), nodes[0].url)

	ran, err := locks.Once(t.Context(), "report", time.Hour, nil)
	same(t, []bool{ran, as[*holdfast.UnreachableError](t, err).MayHaveHappened}, "[false false]")
	ok(t, locks.Close())
	contains(t, logged.String(), fmt.Sprintf("lock=job fence=%d reason=deadline", held.Fence()))
}

// pausedHolder runs in a child process. It prints its fence, waits for a line of input, and prints the state of the
// hold's context.
func pausedHolder() {
	held := must(must(holdfast.New()).Lock(context.Background(), os.Getenv("PAUSED_HOLDER"), holdfast.TTL(3*time.Second)))
	fmt.Println(held.Fence())
	_, _ = fmt.Scanln()
	fmt.Println(held.Context().Err(), context.Cause(held.Context()))
}

func TestPausedHolderSeesItsLossBeforeItsNextStep(t *testing.T) {
	t.Parallel()
	s := newScene(t, connect(t), connect(t))
	holder := process(must(os.Executable()))
	holder.Env = append(os.Environ(), "PAUSED_HOLDER="+s.name, "HOLDFAST_ENDPOINTS="+strings.Join(endpoints, ","))
	input, output := start(t, holder)
	var fence int64
	must(fmt.Fscanln(output, &fence))
	ok(t, holder.Process.Signal(syscall.SIGSTOP))
	same(t, s.lock().Fence() > fence, true)

	must(fmt.Fprintln(input))
	ok(t, holder.Process.Signal(syscall.SIGCONT))
	contains(t, must(output.ReadString('\n')), "is lost: no renewal was confirmed before the deadline")
}

func TestContextReadsTheClockAfterASuspension(t *testing.T) {
	t.Parallel()
	var now atomic.Int64
	s := newScene(t, connect(t, holdfast.WithClock(func() time.Duration { return time.Duration(now.Load()) })), connect(t))
	err := s.locks.Do(s.ctx, s.name, func(ctx context.Context, _ *holdfast.Held) error {
		ok(t, ctx.Err())
		now.Store(int64(2 * time.Hour))
		is(t, ctx.Err(), context.Canceled)
		return nil
	}, hour, holdfast.Every(time.Hour))
	is(t, err, holdfast.ErrLost)
	// The run is not completed, and its lock is released.
	ok(t, errorOf(s.others.Lock(s.ctx, s.name, holdfast.Every(time.Hour))))
}

func TestLongWaitKeepsItsPlaceAndGetsAFullLease(t *testing.T) {
	t.Parallel()
	s := newScene(t, connect(t, holdfast.WithLongPoll(time.Second)), connect(t))
	held := must(s.others.Lock(s.ctx, s.name, holdfast.TTL(shortTTL)))
	first := s.waiter(holdfast.TTL(shortTTL))
	later(func() (*holdfast.Held, error) { return s.others.Lock(s.ctx, s.name) })
	outlive(t, held, shortTTL)
	ok(t, held.Release(s.ctx))
	outlive(t, must(first()), time.Second)
}
