package tests

import (
	"context"
	"errors"
	"net/http"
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
			shutdown = later(func() (any, error) { return nil, s.locks.Shutdown(s.ctx) })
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
		_ = s.locks.Do(s.ctx, s.name, func(ctx context.Context, _ *holdfast.Held) error {
			is(t, s.locks.Shutdown(ctx), context.Canceled)
			ok(t, s.locks.Close())
			is(t, errorOf(s.others.TryLock(s.ctx, s.name)), holdfast.ErrBusy)
			return nil
		}, hour)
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

func TestAHandOverWithTheContextOfItsLeadReachesTheCluster(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		err := s.locks.Lead(s.ctx, s.name, func(ctx context.Context, lead *holdfast.Leadership) error {
			return lead.HandOver(ctx, "nobody")
		}, hour)
		var refused *holdfast.RefusedError
		same(t, errors.As(err, &refused), true)
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(request *http.Request) (*http.Response, error) { return f(request) }

func beforeEachRequest(visit func()) holdfast.ClientOption {
	return holdfast.WithTransportWrapper(func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(request *http.Request) (*http.Response, error) {
			visit()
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
	locks := cluster.Client(holdfast.WithTimeout(20*time.Millisecond), beforeEachRequest(func() {
		cluster.SetReachable(time.Now().UnixMilli() > outageEnd.Load())
	}))
	is(t, errorOf(locks.Campaign(t.Context(), "manager", nil)), holdfast.ErrUnreachable)
	outageEnd.Store(time.Now().Add(time.Second).UnixMilli())
	ok(t, locks.Lead(t.Context(), "manager", func(_ context.Context, lead *holdfast.Leadership) error { return lead.Err() }))
}

func TestWrappedTransportKeepsTheCertificates(t *testing.T) {
	var requests atomic.Int64
	locks := startSecured(t).connect("olga", beforeEachRequest(func() { requests.Add(1) }))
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
