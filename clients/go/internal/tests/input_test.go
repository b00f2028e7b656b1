package tests

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

func TestBadSettingsAreNamedWithoutTheirSecrets(t *testing.T) {
	for want, option := range map[string]holdfast.ClientOption{
		"at least one node":     holdfast.WithEndpoints(),
		"not a valid endpoint":  holdfast.WithEndpoints("ftp://user:secret@n1"),
		"is a peer address":     holdfast.WithEndpoints("1=127.0.0.1:7201"),
		"ca.crt":                holdfast.WithCerts(t.TempDir()),
		"begins with hfk_":      holdfast.WithAPIKey("secret"),
		"a key, not a path":     holdfast.WithAPIKeyFile("hfk_secret"),
		"WithTimeout must be":   holdfast.WithTimeout(0),
		"from 1s to 9m30s, not": holdfast.WithLongPoll(25),
	} {
		_, err := holdfast.New(option)
		is(t, err, holdfast.ErrInvalid)
		contains(t, err, want)
		same(t, strings.Contains(err.Error(), "secret"), false)
	}
}

func TestKeyFileThatIsNotUTF8IsRejectedWithTheRemedy(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	for _, text := range []string{"\xff\xfeh\x00f\x00k\x00_\x00a\x00", "hfk_a\xe9"} {
		ok(t, os.WriteFile(file, []byte(text), 0o600))
		contains(t, errorOf(holdfast.New(holdfast.WithAPIKeyFile(file))), file+" is not UTF-8 text; save it as UTF-8")
	}
}

func TestBadArgumentsNameTheirLimit(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		lock := func(options ...holdfast.Option) error { return errorOf(s.locks.Lock(s.ctx, s.name, options...)) }
		in := holdfast.InSession(must(s.locks.OpenSession(s.ctx)))
		for want, err := range map[string]error{
			"1 to 512 bytes, not 0":             errorOf(s.locks.Lock(s.ctx, "")),
			"UTF-8":                             errorOf(s.locks.LockMany(s.ctx, []string{"\xff"})),
			"control characters":                lock(holdfast.Owner("a\r")),
			"TTL must be from 100ms to 24h":     lock(holdfast.TTL(60)),
			"not 3 of 2":                        lock(holdfast.Permits(3, 2)),
			"either Shared or Permits":          lock(holdfast.Shared(), holdfast.Permits(1, 2)),
			"Metadata must be JSON":             lock(holdfast.Metadata(func() {})),
			"do not set TTL":                    lock(in, hour),
			"not nil":                           lock(holdfast.InSession(nil)),
			"one of the call's locks":           lock(holdfast.For("other", holdfast.Shared())),
			"1 to 64 distinct names, but got 0": errorOf(s.locks.LockMany(s.ctx, nil)),
			"but got 2 (1 distinct)":            errorOf(s.locks.LockMany(s.ctx, []string{"a", "a"})),
			"LockMany takes only":               errorOf(s.locks.LockMany(s.ctx, []string{"a"}, in)),
			"OpenSession takes only":            errorOf(s.locks.OpenSession(s.ctx, holdfast.Shared())),
			"one leader":                        errorOf(s.locks.Campaign(s.ctx, s.name, nil, holdfast.Shared())),
			"the schedule is empty":             errorOf(s.locks.OnSchedule(s.ctx, s.name, "", nil)),
			"either a schedule or an interval":  errorOf(s.locks.OnSchedule(s.ctx, s.name, yearly, nil, hourly)),
			"Strict needs an interval":          errorOf(s.locks.OnSchedule(s.ctx, s.name, yearly, nil, holdfast.Strict())),
			"LockMany takes only TTL":           errorOf(s.locks.LockMany(s.ctx, []string{"a"}, holdfast.Schedule(yearly))),
			"election cannot have a schedule":   errorOf(s.locks.Campaign(s.ctx, s.name, nil, holdfast.Schedule(yearly))),
		} {
			is(t, err, holdfast.ErrInvalid)
			contains(t, err, want)
		}
	})
}

func TestEndpointKeepsItsPathAndPassword(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		w.WriteHeader(http.StatusForbidden)
		_, _ = fmt.Fprintf(w, `{"code":"forbidden","detail":"%s %s %s"}`, r.URL.Path, user, password)
	}))
	defer proxy.Close()
	locks := connect(t, holdfast.WithEndpoints(strings.Replace(proxy.URL, "//", "//me:p%40ss@", 1)+"/locks/"))
	contains(t, errorOf(locks.Get(t.Context(), "a")), "/locks/v1/locks/a me p@ss")
}

func TestDeadlineOfTheContextNamesTheHolder(t *testing.T) {
	t.Parallel()
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	cluster.Hold("job", "bob")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := cluster.Client().Lock(ctx, "job")
	is(t, err, context.DeadlineExceeded, holdfast.ErrWaitTimeout)
	contains(t, err, `held by "bob"`)
}

func TestStandInIgnoresTheEnvironmentAndControlsTimeAndOutages(t *testing.T) {
	t.Setenv("HOLDFAST_CERTS", t.TempDir())
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	s := newScene(t, cluster.Client(), cluster.Client())
	ok(t, s.lock(holdfast.Every(time.Hour)).Complete(s.ctx))
	is(t, errorOf(s.locks.TryLock(s.ctx, s.name, holdfast.Every(time.Hour))), holdfast.ErrAlreadyDone)
	cluster.Advance(time.Hour)
	held := s.lock(holdfast.Every(time.Hour), holdfast.MaxHold(time.Hour))
	cluster.Advance(time.Hour)
	is(t, held.Err(), holdfast.ErrLost)

	cluster.SetReachable(false)
	is(t, errorOf(s.locks.Lock(s.ctx, s.name)), holdfast.ErrUnreachable)
	cluster.SetReachable(true)
	s.lock()
}
