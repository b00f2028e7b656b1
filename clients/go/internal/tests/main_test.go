// Package tests uses the client as a program does, against real nodes and against the fake.
// HOLDFAST_BINARY is the path of the server binary.
package tests

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

// Only a failing test waits this long.
const patience = time.Minute

var (
	binary    = must(filepath.Abs(cmp.Or(os.Getenv("HOLDFAST_BINARY"), "../../../../target/debug/holdfast")))
	endpoints []string // The cluster that the tests share.
	// This TTL outlasts every test, so a free lock must have been released.
	hour = holdfast.TTL(time.Hour)
	// nameCount keeps lock names unique when a test is repeated.
	nameCount atomic.Int64
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	if os.Getenv("PAUSED_HOLDER") != "" {
		pausedHolder()
		return
	}
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "HOLDFAST_") {
			_ = os.Unsetenv(name)
		}
	}
	dev := process(binary, "dev", "--base-port", "0", "--log-level", "error")
	lines := bufio.NewScanner(must(dev.StdoutPipe()))
	if err := dev.Start(); err != nil {
		log.New(os.Stderr, "", 0).Fatalf("%v; run `cargo build`, or set HOLDFAST_BINARY", err)
	}
	for lines.Scan() && lines.Text() != "ready" {
		endpoints = append(endpoints, lines.Text())
	}
	status := m.Run()
	_ = dev.Process.Signal(os.Interrupt)
	_ = dev.Wait()
	if status == 0 && !holdsSoon(func() bool { return clientGoroutines() == "" }) {
		fmt.Println("goroutines have leaked:\n" + clientGoroutines())
		status = 1
	}
	os.Exit(status)
}

// clientGoroutines returns the stacks of the goroutines that clients have started, including those of connections.
func clientGoroutines() (stacks string) {
	all := make([]byte, 16<<20)
	for stack := range strings.SplitSeq(string(all[:runtime.Stack(all, true)]), "\n\n") {
		if strings.Contains(stack, "holdfast.example/holdfast.") || strings.Contains(stack, "net/http.(*persistConn)") {
			stacks += stack + "\n\n"
		}
	}
	return stacks
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// same compares the printed forms.
func same(t *testing.T, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func is(t *testing.T, err error, targets ...error) {
	t.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) {
			t.Fatalf("got %v, want %v", err, target)
		}
	}
}

func as[T error](t *testing.T, err error) (target T) {
	t.Helper()
	if !errors.As(err, &target) {
		t.Fatalf("got %v, want a %T", err, target)
	}
	return target
}

func contains(t *testing.T, text any, part string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(text), part) {
		t.Fatalf("%q is not in: %v", part, text)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func holdsSoon(condition func() bool) bool {
	for deadline := time.Now().Add(patience); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

func eventually(t *testing.T, condition func() bool) {
	t.Helper()
	if !holdsSoon(condition) {
		t.Fatal("the condition never held")
	}
}

// later starts a call, and returns a function that waits for its result.
func later[T any](call func() (T, error)) func() (T, error) {
	var value T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		value, err = call()
	}()
	return func() (T, error) {
		<-done
		return value, err
	}
}

func connect(t *testing.T, options ...holdfast.ClientOption) *holdfast.Client {
	t.Helper()
	defaults := []holdfast.ClientOption{holdfast.WithEndpoints(endpoints...), holdfast.WithTimeout(patience)}
	locks, err := holdfast.New(append(defaults, options...)...)
	ok(t, err)
	t.Cleanup(func() { _ = locks.Close() })
	return locks
}

// A scene is what most tests need: two clients, and a lock that no other test uses.
type scene struct {
	*testing.T
	ctx           context.Context
	locks, others *holdfast.Client
	name          string
	force         func(*holdfast.Held)
}

func newScene(t *testing.T, locks, others *holdfast.Client) *scene {
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	t.Cleanup(cancel)
	s := &scene{T: t, ctx: ctx, locks: locks, others: others, name: fmt.Sprintf("%s/%d é?#%%+", t.Name(), nameCount.Add(1))}
	s.force = func(held *holdfast.Held) {
		run(t, "", binary, "force-release", held.Name(), "--fence", fmt.Sprint(held.Fence()), "--reason", "test", "--endpoints", endpoints[0])
		ok(t, locks.RenewAll(ctx))
	}
	return s
}

// onBoth runs a test against real nodes and against the fake, so that the two cannot drift apart.
func onBoth(t *testing.T, test func(*testing.T, *scene)) {
	t.Parallel()
	t.Run("nodes", func(t *testing.T) { test(t, newScene(t, connect(t), connect(t))) })
	t.Run("memory", func(t *testing.T) {
		cluster := holdfasttest.NewCluster()
		defer cluster.Close()
		s := newScene(t, cluster.Client(holdfast.WithTimeout(patience)), cluster.Client(holdfast.WithTimeout(patience)))
		s.force = func(held *holdfast.Held) { cluster.Lose(held.Name()) }
		test(t, s)
	})
}

func (s *scene) lock(options ...holdfast.Option) *holdfast.Held {
	s.Helper()
	held, err := s.locks.Lock(s.ctx, s.name, options...)
	ok(s.T, err)
	return held
}

func (s *scene) state() *holdfast.LockInfo { return must(s.others.Get(s.ctx, s.name)) }

func (s *scene) awaitQueue(length int) {
	s.Helper()
	eventually(s.T, func() bool { return s.state().QueueLength == length })
}

// waiter starts an acquire in the background, and returns once it has joined the queue.
func (s *scene) waiter(options ...holdfast.Option) func() (*holdfast.Held, error) {
	s.Helper()
	before := s.state().QueueLength
	result := later(func() (*holdfast.Held, error) { return s.locks.Lock(s.ctx, s.name, options...) })
	s.awaitQueue(before + 1)
	return result
}

// outlive waits until the hold has been renewed for longer than its TTL.
func outlive(t *testing.T, held *holdfast.Held, ttl time.Duration) {
	t.Helper()
	select {
	case <-held.Context().Done():
	case <-time.After(ttl):
	}
	ok(t, held.Err())
}

func run(t *testing.T, directory string, command ...string) string {
	t.Helper()
	cmd := process(command[0], command[1:]...)
	var errors strings.Builder
	cmd.Dir, cmd.Stderr = directory, &errors
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v\n%s%s", command, err, output, &errors)
	}
	return string(output)
}

// start runs a process until the end of the test, and returns its output.
func start(t *testing.T, cmd *exec.Cmd) (io.WriteCloser, *bufio.Reader) {
	t.Helper()
	input, output := must(cmd.StdinPipe()), must(cmd.StdoutPipe())
	ok(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return input, bufio.NewReader(output)
}

// process returns a command that ends with this process, even after a panic.
func process(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}
