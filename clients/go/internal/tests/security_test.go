package tests

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast.example/holdfast"
)

func TestSharedCertificateCases(t *testing.T) {
	t.Parallel()
	server := process("python3", "../../../conformance/certificates/serve.py")
	server.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
	_, output := start(t, server)
	var cases []struct{ Name, Certs, Endpoint, Refusal string }
	ok(t, json.NewDecoder(output).Decode(&cases))
	same(t, len(cases) > 50, true)
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			// With this timeout, retries of a refusal would outlast the test.
			locks, err := holdfast.New(holdfast.WithEndpoints(c.Endpoint), holdfast.WithCerts(c.Certs), holdfast.WithTimeout(time.Hour))
			if err == nil {
				defer locks.Close()
				if _, _, err = locks.List(newScene(t, locks, nil).ctx, ""); err != nil {
					is(t, err, holdfast.ErrAccessDenied)
				}
			}
			if (err == nil) != (c.Refusal == "") || !regexp.MustCompile("(?i)"+c.Refusal).MatchString(fmt.Sprint(err)) {
				t.Fatalf("got %v, want %q", err, c.Refusal)
			}
		})
	}
}

// urlEcho rejects each request with its URL, and opens no connection.
type urlEcho struct{}

func (urlEcho) RoundTrip(request *http.Request) (*http.Response, error) {
	response := httptest.NewRecorder()
	response.WriteHeader(http.StatusForbidden)
	_, _ = fmt.Fprintf(response, `{"code":"forbidden","detail":%q}`, request.URL)
	return response.Result(), nil
}

func TestKeyMakesAnEndpointWithoutASchemeUseHTTPSUnlessItIsOnLoopback(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "token")
	ok(t, os.WriteFile(file, []byte("eyJa.b.c"), 0o600))
	urlOf := func(endpoint string, credential holdfast.ClientOption) string {
		locks := connect(t, holdfast.WithEndpoints(endpoint), holdfast.WithTransport(urlEcho{}), credential)
		return strings.TrimSuffix(as[*holdfast.RefusedError](t, errorOf(locks.Get(t.Context(), "a"))).Detail, "/v1/locks/a")
	}
	for _, credential := range []holdfast.ClientOption{holdfast.WithAPIKey("hfk_a"), holdfast.WithAPIKeyFile(file)} {
		for _, remote := range []string{"n1:7101", "192.0.2.1:7101", "[2001:db8::1]:7101", "127.0.0.1.test:1", "localhost.test:1"} {
			same(t, urlOf(remote, credential), "https://"+remote)
		}
		for _, local := range []string{"localhost:7101", "LOCALHOST:1", "127.8.9.1:7101", "[::1]:7101", "[::ffff:7f00:1]:7101"} {
			same(t, urlOf(local, credential), "http://"+local)
		}
		same(t, urlOf("http://n1:7101", credential), "http://n1:7101")
	}
	same(t, urlOf("n1:7101", holdfast.WithAPIKey("")), "http://n1:7101")
}

func TestErrorForANodeWithoutTLSMentionsHTTP(t *testing.T) {
	t.Parallel()
	locks := connect(t, holdfast.WithEndpoints(strings.Replace(endpoints[0], "http:", "https:", 1)), holdfast.WithAPIKey("hfk_a"))
	contains(t, as[*holdfast.CertificateError](t, errorOf(locks.Get(t.Context(), "a"))), "write it with http://")
}

// A secured is a node with TLS, and the directory of its CA.
type secured struct {
	*testing.T
	directory, address string
}

func startSecured(t *testing.T) secured {
	t.Parallel()
	s := secured{t, t.TempDir(), freeAddress()}
	host, _, _ := net.SplitHostPort(s.address)
	s.holdfast("certs", "ca")
	s.holdfast("certs", "node", "n1", "--host", host)
	s.holdfast("certs", "operator", "olga")
	start(t, process(binary, "serve", "--node-id", "1", "--listen", s.address, "--peer-listen", freeAddress(),
		"--data-dir", s.path("data"), "--certs", s.path("n1"), "--log-level", "error", "--audit-file", s.path("audit")))
	must(s.connect("olga").Get(t.Context(), "ready"))
	return s
}

func (s secured) path(name string) string { return filepath.Join(s.directory, name) }

func (s secured) holdfast(args ...string) string {
	return run(s.T, s.directory, append([]string{binary}, args...)...)
}

func (s secured) connect(certs string, options ...holdfast.ClientOption) *holdfast.Client {
	return connect(s.T, append(options, holdfast.WithEndpoints(s.address), holdfast.WithCerts(s.path(certs)))...)
}

func (s secured) write(name, text string) {
	ok(s.T, os.MkdirAll(filepath.Dir(s.path(name)), 0o700))
	ok(s.T, os.WriteFile(s.path(name), []byte(text), 0o600))
}

func TestHolderWhoseCertificateWasRenewedKeepsItsLock(t *testing.T) {
	s := startSecured(t)
	s.holdfast("certs", "operator", "brief", "--valid-for", "8s")
	held := must(s.connect("brief").Lock(t.Context(), "job", holdfast.TTL(shortTTL)))
	s.holdfast("certs", "operator", "brief")
	outlive(t, held, 8*time.Second+shortTTL)
	ok(t, held.Release(t.Context()))
}

func TestHalfCopiedDirectoryLeavesTheLastGoodFilesInUse(t *testing.T) {
	s := startSecured(t)
	locks := s.connect("olga")
	s.write("olga/tls.key", "-----BEGIN PRIVATE")
	ok(t, errorOf(locks.TryLock(t.Context(), "job")))
}

func TestNewRevocationListClosesOpenConnections(t *testing.T) {
	s := startSecured(t)
	locks := s.connect("olga")
	must(locks.Get(t.Context(), "job"))
	s.holdfast("certs", "revoke", "n1")
	s.write("olga/revoked.crl", string(must(os.ReadFile(s.path("revoked.crl")))))
	contains(t, as[*holdfast.CertificateError](t, errorOf(locks.Get(t.Context(), "job"))), "is revoked")
}

func TestNodesRefusalNamesTheCertificate(t *testing.T) {
	s := startSecured(t)
	s.holdfast("certs", "client", "billing")
	s.holdfast("certs", "revoke", "billing")
	s.write("n1/revoked.crl", string(must(os.ReadFile(s.path("revoked.crl")))))
	var err error
	eventually(t, func() bool {
		_, err = s.connect("billing").Get(t.Context(), "job")
		return err != nil
	})
	_, err = s.connect("billing").TryLock(t.Context(), "job")
	is(t, err, holdfast.ErrAccessDenied)
	contains(t, err, s.path("billing/tls.crt")+": it is revoked")
}

func TestAPIKeyFileIsReadAgain(t *testing.T) {
	s := startSecured(t)
	s.write("trust/ca.crt", string(must(os.ReadFile(s.path("ca.crt")))))
	rotate := func() string {
		key := strings.Fields(s.holdfast("access", "key", "billing"))
		s.write("access.toml", fmt.Sprintf("[billing]\nkeys = [%q]\nhold = [\"invoices/*\"]\n", key[1]))
		s.holdfast("access", "apply", "access.toml", "--certs", "olga", "--endpoints", "https://"+s.address)
		s.write("next", "\ufeff"+key[0]+"\r\n")
		ok(t, os.Rename(s.path("next"), s.path("key")))
		return key[0]
	}
	first := rotate()
	locks := s.connect("trust", holdfast.WithAPIKeyFile(s.path("key")))
	held := must(locks.Lock(t.Context(), "invoices/7", hour))
	is(t, errorOf(locks.Lock(t.Context(), "payroll")), holdfast.ErrAccessDenied)
	rotate()
	ok(t, held.Release(t.Context()))
	is(t, errorOf(s.connect("trust", holdfast.WithAPIKey(first)).Lock(t.Context(), "invoices/7")), holdfast.ErrAccessDenied)
}

func TestHolderKeepsItsLockWhenItsIdentityTokenRotates(t *testing.T) {
	s := startSecured(t)
	s.write("trust/ca.crt", string(must(os.ReadFile(s.path("ca.crt")))))
	_, output := start(t, process("python3", "../../../conformance/issuer.py", "first", "second"))
	var url, first, second string
	must(fmt.Fscan(output, &url, &first, &second))
	rotate := func(subject, token string) {
		s.write("token", token)
		entry := fmt.Sprintf(`issuer = %q, audience = "holdfast", claims.sub = %q`, url, subject)
		s.write("access.toml", "[pods]\ntokens = [{ "+entry+" }]\nhold = [\"*\"]\n")
		s.holdfast("access", "apply", "access.toml", "--certs", "olga", "--endpoints", "https://"+s.address)
	}
	rotate("first", first)
	held := must(s.connect("trust", holdfast.WithAPIKeyFile(s.path("token"))).Lock(t.Context(), "job", holdfast.TTL(shortTTL)))
	rotate("second", second)
	outlive(t, held, 2*shortTTL)
	ok(t, held.Release(t.Context()))
	is(t, errorOf(s.connect("trust", holdfast.WithAPIKey(first)).Get(t.Context(), "job")), holdfast.ErrAccessDenied)
}

func TestNameOfAnotherClusterHasItsOwnError(t *testing.T) {
	s := startSecured(t)
	s.holdfast("prefixes", "set", "eu/", "--certs", "olga", "--endpoints", "https://"+s.address)
	is(t, errorOf(s.connect("olga").Lock(t.Context(), "us/db")), holdfast.ErrWrongCluster)
}
