package tests

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

func TestShutdownEndsASessionOnlyAfterTheWorkInIt(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		var shutdown func() (any, error)
		err := s.locks.Do(s.ctx, s.name, func(ctx context.Context, _ *holdfast.Held) error {
			shutdown = s.startShutdown(s.ctx)
			<-ctx.Done()
			is(t, errorOf(s.others.Lock(s.ctx, s.name, holdfast.Wait(300*time.Millisecond))), holdfast.ErrBusy)
			return nil
		}, holdfast.InSession(must(s.locks.OpenSession(s.ctx, hour))))
		is(t, err, holdfast.ErrLost)
		ok(t, errorOf(shutdown()))
		ok(t, errorOf(s.others.Lock(s.ctx, s.name)))
	})
}

func TestShutdownReportsWorkThatOutlastsIt(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		ended, cancel := context.WithCancel(s.ctx)
		cancel()
		_ = s.locks.Do(s.ctx, s.name, func(context.Context, *holdfast.Held) error {
			is(t, errorOf(s.startShutdown(ended)()), context.Canceled)
			ok(t, s.locks.Close())
			is(t, errorOf(s.others.TryLock(s.ctx, s.name)), holdfast.ErrBusy)
			return nil
		}, hour)
	})
}

func (s *scene) startShutdown(ctx context.Context) (result func() (any, error)) {
	return later(func() (any, error) { return nil, s.locks.Shutdown(ctx) })
}

func TestClosingInsideTheWorkReleasesEverythingAfterIt(t *testing.T) {
	for name, closeClient := range map[string]func(context.Context, *scene) error{
		"goroutine": func(_ context.Context, s *scene) error { return s.locks.Close() },
		"context":   func(ctx context.Context, s *scene) error { return errorOf(s.startShutdown(ctx)()) },
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, s *scene) {
				plain := must(s.locks.Lock(s.ctx, s.name+"/plain", hour))
				is(t, s.locks.Do(s.ctx, s.name, func(ctx context.Context, _ *holdfast.Held) error {
					ok(t, closeClient(ctx, s))
					is(t, ctx.Err(), context.Canceled)
					same(t, len(s.state().Holders), 1)
					return nil
				}, hour), holdfast.ErrLost)
				ok(t, errorOf(s.others.LockMany(s.ctx, []string{s.name, plain.Name()}, holdfast.Wait(0))))
			})
		})
	}
}

func TestAJobThatSucceedsDuringAShutdownIsCompletedBeforeItsSessionEnds(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		_, err := s.locks.Once(s.ctx, s.name, time.Hour, func(ctx context.Context, held *holdfast.Held) error {
			s.startShutdown(s.ctx)
			<-ctx.Done()
			return held.Complete(ctx)
		}, holdfast.InSession(must(s.locks.OpenSession(s.ctx, hour))))
		is(t, err, holdfast.ErrLost)
		is(t, errorOf(s.others.Lock(s.ctx, s.name, holdfast.Every(time.Hour))), holdfast.ErrAlreadyDone)
	})
}

func TestLeadCampaignsAgainAfterALossAndResignsAfterItsWork(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		ctx, terminate := context.WithCancel(s.ctx)
		defer terminate()
		terms, stopped := 0, errors.New("stopped")
		err := s.locks.Lead(ctx, s.name, func(ctx context.Context, lead *holdfast.Leadership) error {
			if terms++; terms == 1 {
				s.force(lead.Held)
				return ctx.Err()
			}
			terminate()
			<-ctx.Done()
			same(t, s.state().Holders[0].Fence, lead.Fence())
			return stopped
		}, hour)
		is(t, err, stopped)
		ok(t, errorOf(s.others.Lock(s.ctx, s.name)))
	})
}

func TestLeadReturnsWhenItsContextEndsWithTheLossOfAnotherLock(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(&holdfast.LostError{Name: "outer", Reason: holdfast.LostDeadline})
	is(t, connect(t).Lead(ctx, t.Name(), nil), context.Canceled, holdfast.ErrLost)
}

func TestTheWorkOfLeadOutlastsAHandOverToNobodyAndEndsWithOneToACandidate(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		ok(t, s.locks.Lead(s.ctx, s.name, func(ctx context.Context, lead *holdfast.Leadership) error {
			same(t, as[*holdfast.RefusedError](t, lead.HandOver(ctx, "b")).Code, "no_such_candidate")
			next := s.waiter(holdfast.Owner("b"))
			ok(t, ctx.Err())
			ok(t, lead.HandOver(ctx, "b"))
			<-ctx.Done()
			return errorOf(next())
		}, hour))
	})
}

func TestLeadCampaignsAgainIfTheCandidateLeavesDuringAHandOver(t *testing.T) {
	t.Parallel()
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	others := cluster.Client()
	s := newScene(t, cluster.Client(beforeHandOver(func() { _ = others.Close() })), others)
	terms := 0
	ok(t, s.locks.Lead(s.ctx, s.name, func(ctx context.Context, lead *holdfast.Leadership) error {
		if terms++; terms == 1 {
			later(func() (*holdfast.Held, error) { return others.Lock(s.ctx, s.name, holdfast.Owner("b")) })
			s.awaitQueue(1)
			same(t, as[*holdfast.RefusedError](t, lead.HandOver(ctx, "b")).Code, "no_such_candidate")
			<-ctx.Done()
		}
		return ctx.Err()
	}))
	same(t, terms, 2)
}

func TestAHandOverKeepsTheDeadlineOfAContextFromItsLead(t *testing.T) {
	t.Parallel()
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	locks := cluster.Client(beforeHandOver(func() { cluster.SetReachable(false) }))
	lead := must(locks.Campaign(t.Context(), "manager", nil))
	ctx, cancel := context.WithTimeout(lead.Context(), 50*time.Millisecond)
	defer cancel()
	is(t, lead.HandOver(ctx, "b"), context.DeadlineExceeded)
	cluster.SetReachable(true)
}

func beforeHandOver(visit func()) holdfast.ClientOption {
	return beforeEachRequest(func(request *http.Request) {
		if strings.HasSuffix(request.URL.Path, "/hand-over") {
			visit()
		}
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(request *http.Request) (*http.Response, error) { return f(request) }

func beforeEachRequest(visit func(*http.Request)) holdfast.ClientOption {
	return holdfast.WithTransportWrapper(func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(request *http.Request) (*http.Response, error) {
			visit(request)
			return next.RoundTrip(request)
		})
	})
}

func TestLeadOutlastsAnOutageThatEndsACampaign(t *testing.T) {
	t.Parallel()
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	var outageEnd atomic.Int64
	outageEnd.Store(time.Now().Add(time.Hour).UnixMilli())
	locks := cluster.Client(holdfast.WithTimeout(20*time.Millisecond), beforeEachRequest(func(*http.Request) {
		cluster.SetReachable(time.Now().UnixMilli() > outageEnd.Load())
	}))
	is(t, errorOf(locks.Campaign(t.Context(), "manager", nil)), holdfast.ErrUnreachable)
	outageEnd.Store(time.Now().Add(time.Second).UnixMilli())
	ok(t, locks.Lead(t.Context(), "manager", func(_ context.Context, lead *holdfast.Leadership) error { return lead.Err() }))
}

func TestWrappedTransportKeepsTheCertificates(t *testing.T) {
	var requests atomic.Int64
	locks := startSecured(t).connect("olga", beforeEachRequest(func(*http.Request) { requests.Add(1) }))
	ok(t, must(locks.TryLock(t.Context(), "traced")).Release(t.Context()))
	same(t, requests.Load() >= 2, true)
}

func TestExportedHoldIsAdoptedWithItsFenceAndItsRun(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		held := s.lock(hour, holdfast.Every(time.Hour))
		ticket := must(held.Export())
		is(t, held.Context().Err(), context.Canceled)
		ok(t, errors.Join(held.Release(s.ctx), s.locks.Close()))

		is(t, errorOf(s.others.Adopt(s.ctx, ticket[:len(ticket)/2])), holdfast.ErrInvalid)
		adopted := must(s.others.Adopt(s.ctx, ticket+"\r\n"))
		same(t, []any{adopted.Fence(), adopted.Owner()}, []any{held.Fence(), held.Owner()})
		ok(t, adopted.Complete(s.ctx))
		is(t, errorOf(s.others.Lock(s.ctx, s.name, holdfast.Every(time.Hour))), holdfast.ErrAlreadyDone)
		is(t, errorOf(s.others.Adopt(s.ctx, ticket)), holdfast.ErrLost)
	})
}

func TestSeveralLocksAreExportedButNoneOfASession(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		held := must(s.locks.LockMany(s.ctx, []string{s.name + "/b", s.name + "/a"}, hour, holdfast.Permits(1, 2)))
		same(t, must(s.others.Adopt(s.ctx, must(held.Export()))).Grants(), held.Grants())
		is(t, errorOf(s.lock(holdfast.InSession(must(s.locks.OpenSession(s.ctx)))).Export()), holdfast.ErrInvalid)
	})
}
