package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"holdfast.example/holdfast"
)

// A goLocker uses Holdfast's Go client with its default settings.
type goLocker struct {
	client *holdfast.Client
	ttl    time.Duration
}

func newGoLocker(f *fleet, h *health) (locker, error) {
	client, err := f.newGoClient(holdfast.WithTransportWrapper(func(inner http.RoundTripper) http.RoundTripper {
		return observedTransport{inner, h}
	}))
	return goLocker{client, f.ttl}, err
}

func (f *fleet) newGoClient(options ...holdfast.ClientOption) (*holdfast.Client, error) {
	var endpoints []string
	for _, n := range f.cluster.nodes {
		endpoints = append(endpoints, f.cluster.url(n, f.host))
	}
	return holdfast.New(append(options,
		holdfast.WithEndpoints(endpoints...), holdfast.WithCerts(f.cluster.path(fleetName)),
		holdfast.WithLogger(slog.New(slog.DiscardHandler)),
	)...)
}

func (g goLocker) lock(name string) (lease, error) {
	held, err := g.client.Lock(context.Background(), name, holdfast.TTL(g.ttl))
	if err != nil {
		return nil, err
	}
	return goLease{held.Detach()}, nil
}

func (g goLocker) warmUp() error { return g.client.RenewAll(context.Background()) }

type goLease struct{ held *holdfast.Held }

func (l goLease) keep() {
	<-l.held.Context().Done()
	_ = l.held.Release(context.Background())
}

func (l goLease) timeLeft() time.Duration { return l.held.TimeLeft() }

// slowRequest is when the Go client tries the next node as well, so a request that takes this long counts as failed.
const slowRequest = time.Second

// An observedTransport records the outcome of each request, including those that the client retries.
type observedTransport struct {
	inner  http.RoundTripper
	health *health
}

func (t observedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	if mayWait := strings.HasSuffix(request.URL.Path, "/acquire"); !mayWait {
		defer time.AfterFunc(slowRequest, t.health.fail).Stop()
	}
	response, err := t.inner.RoundTrip(request)
	switch {
	case err == nil && response.StatusCode < http.StatusInternalServerError:
		t.health.succeed(time.Now())
	case errors.Is(context.Cause(request.Context()), context.Canceled):
		// The client no longer needs the response. A timeout has a different cause.
	default:
		t.health.fail()
	}
	return response, err
}
