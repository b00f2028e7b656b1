package tests

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast.example/holdfast"
)

// runElsewhere starts a run on the other client, which lasts until the returned function is called.
func (s *scene) runElsewhere(options ...holdfast.Option) (finish func()) {
	_, finish = startJob(s.ctx, s.T, s.others, s.name, options...)
	return finish
}

// startJob returns the hold of a running job, and a function that lets the job return.
func startJob(
	ctx context.Context, t *testing.T, locks *holdfast.Client, name string, options ...holdfast.Option,
) (hold *holdfast.Held, finish func()) {
	holds, finished := make(chan *holdfast.Held), make(chan struct{})
	result := later(func() (bool, error) {
		defer close(holds)
		return locks.Once(ctx, name, time.Hour, func(ctx context.Context, hold *holdfast.Held) error {
			holds <- hold
			select {
			case <-finished:
			case <-ctx.Done():
			}
			return nil
		}, options...)
	})
	if hold = <-holds; hold == nil {
		t.Fatalf("the job did not run: %v", errorOf(result()))
	}
	return hold, func() {
		close(finished)
		ok(t, errorOf(result()))
	}
}

func TestJobIsRetriedAfterTheLeaseAndDelayOfACrashedHolder(t *testing.T) {
	t.Parallel()
	s, delay := newScene(t, connect(t), connect(t)), holdfast.Delay(2500*time.Millisecond)
	must(must(s.others.Lock(s.ctx, s.name, hourly, holdfast.TTL(shortTTL), delay)).Export())
	same(t, s.runHourly(delay), true)
}

func TestJobIsSkippedBeforeTheFirstUsualRenewalWithoutJoiningTheQueue(t *testing.T) {
	t.Parallel()
	s := newScene(t, connect(t), connect(t))
	began := time.Now()
	finish := s.runElsewhere(holdfast.TTL(58 * time.Second))
	events := must(s.others.Watch(s.ctx, s.name))
	same(t, []bool{s.runHourly(), time.Since(began) < 19*time.Second}, "[false true]")
	finish()
	same(t, must(events.Next()).Kind, "released")
}

func TestJobIsSkippedWhenItsHoldersSessionIsRenewed(t *testing.T) {
	t.Parallel()
	s := newScene(t, connect(t), connect(t))
	defer s.runElsewhere(holdfast.InSession(must(s.others.OpenSession(s.ctx, holdfast.TTL(shortTTL)))))()
	same(t, s.runHourly(), false)
}

func TestJobTakesThePermitOfACrashedHolderBesideALiveOne(t *testing.T) {
	t.Parallel()
	s, permit := newScene(t, connect(t), connect(t)), holdfast.Permits(1, 2)
	defer s.runElsewhere(permit)()
	must(must(s.others.Lock(s.ctx, s.name, hourly, holdfast.TTL(shortTTL), permit)).Export())
	same(t, s.runHourly(permit), true)
}

// A scriptedNode has a reply for each kind of request. Its clients have a clock that only the test and requests move.
type scriptedNode struct {
	acquire, read, renew reply
	requestTime          time.Duration
	now                  atomic.Int64

	mu      sync.Mutex
	kinds   []string
	elapsed []string // The header Holdfast-Elapsed-Ms of each acquire.
}

// A reply returns a status and a body.
type reply func(ctx context.Context, token string) (int, string)

const blocker = `"holder":{"owner":"me","fence":7,"expires_in_ms":20000}`

var (
	free   = fixed(http.StatusOK, `{"name":"job","holders":[]}`)
	silent = fixed(http.StatusOK, `{"name":"job","holders":[{"fence":7,"expires_in_ms":20000}]}`)
)

func fixed(status int, body string) reply {
	return func(context.Context, string) (int, string) { return status, body }
}

func held(fields string) reply { return fixed(http.StatusConflict, `{"code":"held",`+fields+`}`) }

func granted(_ context.Context, token string) (int, string) {
	return http.StatusOK, fmt.Sprintf(`{"name":"job","id":"1","fence":9,"ttl_ms":30000,"token":%q}`, token)
}

func hang(ctx context.Context, _ string) (int, string) {
	<-ctx.Done()
	return http.StatusBadGateway, ""
}

// firstThen uses one reply for the first count requests, and another for the rest.
func firstThen(count int64, first, rest reply) reply {
	var requests atomic.Int64
	return func(ctx context.Context, token string) (int, string) {
		if requests.Add(1) <= count {
			return first(ctx, token)
		}
		return rest(ctx, token)
	}
}

func (n *scriptedNode) RoundTrip(request *http.Request) (*http.Response, error) {
	kind, body := "read", struct{ Token string }{}
	if request.Method == http.MethodPost {
		kind = path.Base(request.URL.Path)
		if err := json.NewDecoder(request.Body).Decode(&body); err != nil {
			return nil, err
		}
	}
	n.mu.Lock()
	n.kinds = append(n.kinds, kind)
	if kind == "acquire" || kind == "campaign" {
		n.elapsed = append(n.elapsed, request.Header.Get("Holdfast-Elapsed-Ms"))
	}
	n.mu.Unlock()
	n.now.Add(int64(n.requestTime))
	released := fixed(http.StatusOK, `{"released":true}`)
	status, text := map[string]reply{
		"acquire": n.acquire, "campaign": n.acquire, "read": n.read, "renew": n.renew,
		"sessions": granted, "release": released, "end": released,
	}[kind](request.Context(), body.Token)
	response := httptest.NewRecorder()
	response.WriteHeader(status)
	_, _ = response.WriteString(text)
	return response.Result(), nil
}

func (n *scriptedNode) connect(t *testing.T, options ...holdfast.ClientOption) *holdfast.Client {
	clock := holdfast.WithClock(func() time.Duration { return time.Duration(n.now.Load()) })
	return connect(t, append(options, holdfast.WithTransport(n), clock)...)
}

func (n *scriptedNode) requests() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.kinds)
}

func (n *scriptedNode) count(kind string) int {
	return len(slices.DeleteFunc(n.requests(), func(other string) bool { return other != kind }))
}

// advanceUntil moves the clock until the condition holds.
func (n *scriptedNode) advanceUntil(t *testing.T, step time.Duration, condition func() bool) {
	t.Helper()
	eventually(t, func() bool {
		n.now.Add(int64(step))
		return condition()
	})
}

func TestOnceWaitsOnlyForAHolderThatMayHaveCrashed(t *testing.T) {
	requestsOf := func(ctx context.Context, rejection string, options ...holdfast.Option) []string {
		node := &scriptedNode{acquire: held(rejection), read: free}
		same(t, must(node.connect(t).Once(ctx, "job", time.Hour, nil, options...)), false)
		return node.requests()
	}
	const waits, skips = "[acquire read acquire]", "[acquire]"
	ctx := t.Context()
	same(t, requestsOf(ctx, blocker, holdfast.Owner("me")), waits)
	same(t, requestsOf(ctx, blocker, holdfast.Delay(38*time.Second), holdfast.Strict()), waits)
	same(t, requestsOf(ctx, `"delay_ms":58000`, holdfast.Delay(90*time.Second)), waits)

	for _, option := range []holdfast.Option{holdfast.Wait(0), holdfast.MinHold(time.Second), holdfast.Delay(38001 * time.Millisecond)} {
		same(t, requestsOf(ctx, blocker, option), skips)
	}
	same(t, requestsOf(ctx, `"delay_ms":58001`), skips)
	same(t, requestsOf(ctx, `"holder":{"owner":"a key","fence":0,"expires_in_ms":20000}`), skips)
	limited, cancel := context.WithTimeout(ctx, 21*time.Second)
	defer cancel()
	same(t, requestsOf(limited, blocker), skips)
	t.Setenv("HOLDFAST_HOLDS", "7 job")
	same(t, requestsOf(ctx, blocker), skips)
}

func TestJobThatThisClientIsRunningIsSkippedWithoutAWait(t *testing.T) {
	t.Parallel()
	node := &scriptedNode{acquire: firstThen(1, granted, held(`"holder":{"fence":9,"expires_in_ms":20000}`)), read: free}
	locks := node.connect(t)
	must(locks.Lock(t.Context(), "job", hourly)).Detach()
	same(t, []any{must(locks.Once(t.Context(), "job", time.Hour, nil)), node.requests()}, "[false [acquire acquire]]")
}

func TestOnceTriesAgainIfALockDelayBlockedItBesideALiveHolder(t *testing.T) {
	t.Parallel()
	renewed := fixed(http.StatusOK, `{"name":"job","holders":[{"fence":7,"expires_in_ms":20001}]}`)
	node := &scriptedNode{acquire: firstThen(1, held(blocker+`,"delay_ms":50`), granted), read: firstThen(1, silent, renewed), renew: granted}
	ran := later(func() (bool, error) { return node.connect(t).Once(t.Context(), "job", time.Hour, succeed) })
	node.advanceUntil(t, 10*time.Millisecond, func() bool { return node.count("acquire") > 1 })
	same(t, must(ran()), true)
}

func TestOnceKeepsWaitingWhileItsReadsAreRateLimited(t *testing.T) {
	t.Parallel()
	limited := fixed(http.StatusTooManyRequests, `{"code":"rate_limited","retry_after_ms":100000}`)
	node := &scriptedNode{acquire: held(blocker), read: firstThen(2, limited, free)}
	ran := later(func() (bool, error) { return node.connect(t).Once(t.Context(), "job", time.Hour, nil) })
	node.advanceUntil(t, time.Second, func() bool { return node.count("acquire") > 1 })
	same(t, must(ran()), false)
}

func TestOutageDuringTheWaitIsAnErrorThatChangedNothing(t *testing.T) {
	t.Parallel()
	limited := fixed(http.StatusTooManyRequests, `{"code":"rate_limited","retry_after_ms":1}`)
	node := &scriptedNode{acquire: held(blocker), read: firstThen(1, limited, hang)}
	var hasReturned atomic.Bool
	ran := later(func() (bool, error) {
		defer hasReturned.Store(true)
		return node.connect(t).Once(t.Context(), "job", time.Hour, nil)
	})
	eventually(t, func() bool { return node.count("read") > 0 })
	node.advanceUntil(t, time.Second, hasReturned.Load)
	same(t, []any{as[*holdfast.UnreachableError](t, errorOf(ran())).MayHaveHappened, node.count("release")}, "[false 0]")
}

func TestInterruptedWaitIsAnErrorAndHasNothingToRelease(t *testing.T) {
	t.Parallel()
	for _, read := range []reply{silent, hang} {
		for _, want := range []error{context.Canceled, holdfast.ErrClosed, holdfast.ErrLost} {
			node := &scriptedNode{acquire: held(blocker), read: read}
			locks := node.connect(t)
			ctx, cancel := context.WithCancel(t.Context())
			session := must(locks.OpenSession(ctx))
			ran := later(func() (bool, error) { return locks.Once(ctx, "job", time.Hour, nil, holdfast.InSession(session)) })
			eventually(t, func() bool { return node.count("read") > 0 })
			map[error]func(){
				context.Canceled:   cancel,
				holdfast.ErrClosed: func() { ok(t, locks.Close()) },
				holdfast.ErrLost:   func() { ok(t, session.End(ctx)) },
			}[want]()
			is(t, errorOf(ran()), want)
			ok(t, locks.Close())
			same(t, node.requests(), "[sessions acquire read end]")
		}
	}
}

func TestDeadlineDuringTheWaitIsAnError(t *testing.T) {
	t.Parallel()
	node := &scriptedNode{acquire: held(`"holder":{"fence":7,"expires_in_ms":1}`), read: silent}
	locks := node.connect(t)
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	defer cancel()
	is(t, errorOf(locks.Once(ctx, "job", time.Hour, nil)), context.DeadlineExceeded)
}

// renewEarly starts a job, and returns when its first early renewal has arrived.
func (n *scriptedNode) renewEarly(t *testing.T, locks *holdfast.Client) (hold *holdfast.Held, finish func()) {
	hold, finish = startJob(t.Context(), t, locks, "job")
	n.now.Store(int64(250 * time.Millisecond))
	eventually(t, func() bool { return n.count("renew") > 0 })
	return hold, finish
}

func TestFailedEarlyRenewalCostsNoLockAndIsNotLogged(t *testing.T) {
	t.Parallel()
	unavailable, denied := fixed(http.StatusServiceUnavailable, `{"code":"no_leader"}`), fixed(http.StatusForbidden, `{"code":"forbidden"}`)
	for _, failure := range []reply{unavailable, denied, hang} {
		var logged bytes.Buffer
		node := &scriptedNode{acquire: granted, renew: firstThen(1, failure, granted)}
		locks := node.connect(t, holdfast.WithLogger(slog.New(slog.NewTextHandler(&logged, nil))))
		_, finish := node.renewEarly(t, locks)
		node.advanceUntil(t, 50*time.Millisecond, func() bool { return node.count("renew") > 2 })
		finish()
		ok(t, locks.Close())
		same(t, &logged, "")
	}
}

func TestEarlyRenewalThatTheReleaseOvertakesIsIgnored(t *testing.T) {
	t.Parallel()
	var logged bytes.Buffer
	node := &scriptedNode{acquire: granted, renew: func(ctx context.Context, _ string) (int, string) {
		<-ctx.Done()
		return http.StatusGone, `{"code":"lease_released"}`
	}}
	locks := node.connect(t, holdfast.WithLogger(slog.New(slog.NewTextHandler(&logged, nil))))
	hold, finish := node.renewEarly(t, locks)
	finish()
	ok(t, locks.Close())
	is(t, hold.Err(), holdfast.ErrReleased)
	same(t, &logged, "")
}

func TestEarlyRenewalCanProveALoss(t *testing.T) {
	t.Parallel()
	node := &scriptedNode{acquire: granted, renew: fixed(http.StatusGone, `{"code":"lease_forced"}`)}
	hold, _ := node.renewEarly(t, node.connect(t))
	<-hold.Context().Done()
	same(t, as[*holdfast.LostError](t, hold.Err()).Reason, holdfast.LostForced)
}

func TestHolderRenewsEarlyOnlyIfItsOwnCallCouldHaveWaitedForIt(t *testing.T) {
	t.Parallel()
	var renewed sync.Map
	node := &scriptedNode{acquire: granted, renew: func(ctx context.Context, token string) (int, string) {
		renewed.Store(token, true)
		return granted(ctx, token)
	}}
	locks := node.connect(t)
	countRenewed := func() (count int) {
		for range renewed.Range {
			count++
		}
		return count
	}
	session := holdfast.InSession(must(locks.OpenSession(t.Context())))
	for _, option := range []holdfast.Option{
		holdfast.Wait(0), holdfast.Wait(time.Second), holdfast.MinHold(time.Second), holdfast.Delay(28001 * time.Millisecond), session,
	} {
		startJob(t.Context(), t, locks, "job", option)
	}
	limited, cancel := context.WithTimeout(t.Context(), 31*time.Second)
	defer cancel()
	startJob(limited, t, locks, "job")
	must(locks.TryLock(t.Context(), "job", hourly))
	startJob(t.Context(), t, locks, "job", holdfast.Delay(28*time.Second))
	node.advanceUntil(t, 10*time.Millisecond, func() bool { return node.count("renew") > 1 })
	same(t, countRenewed(), 1)
}
