package holdfast

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"
)

// A ClientOption is a setting for [New]. It overrides the environment.
type ClientOption func(*settings)

type settings struct {
	endpoints  []string
	certs      string
	apiKey     string
	apiKeyFile string
	timeout    time.Duration
	longPoll   time.Duration
	logger     *slog.Logger
	clock      clock
	transport  http.RoundTripper
	wrappers   []func(http.RoundTripper) http.RoundTripper
	getenv     func(string) string
}

// WithEndpoints sets the node URLs, such as "https://n1:7101". List every node. The scheme defaults to https if
// certificates are configured, or if there is an API key and the host is not loopback. Otherwise, it defaults to http.
// The default is HOLDFAST_ENDPOINTS, or 127.0.0.1:7101.
func WithEndpoints(urls ...string) ClientOption {
	return func(s *settings) { s.endpoints = append([]string{}, urls...) }
}

// WithCerts sets the directory that contains ca.crt, and optionally tls.crt, tls.key and revoked.crl. The files are
// reloaded when they change. The default is HOLDFAST_CERTS, or the system's CAs.
func WithCerts(directory string) ClientOption { return func(s *settings) { s.certs = directory } }

// WithAPIKey sets the API key. The default is HOLDFAST_API_KEY.
func WithAPIKey(key string) ClientOption { return func(s *settings) { s.apiKey = key } }

// WithAPIKeyFile reads the API key from a file, and reloads it when it changes. It overrides [WithAPIKey]. The default
// is HOLDFAST_API_KEY_FILE.
func WithAPIKeyFile(path string) ClientOption { return func(s *settings) { s.apiKeyFile = path } }

// WithTimeout sets how long a request is retried before it fails with [ErrUnreachable]. The default is 10 s.
func WithTimeout(d time.Duration) ClientOption { return func(s *settings) { s.timeout = d } }

// WithLongPoll sets how often a waiting request is sent again. Set it below the idle timeout of your load balancer.
// The default is 25 s.
func WithLongPoll(d time.Duration) ClientOption { return func(s *settings) { s.longPoll = d } }

// WithLogger sets where losses and failed releases are logged. The default is [slog.Default]. If the handler panics,
// the client recovers and drops that message.
func WithLogger(logger *slog.Logger) ClientOption { return func(s *settings) { s.logger = logger } }

// WithClock replaces the monotonic clock used for deadlines. Tests can move it forward to simulate a lost lock.
func WithClock(now func() time.Duration) ClientOption { return func(s *settings) { s.clock = now } }

// WithTransport replaces the client's connections, including their TLS settings. See [WithTransportWrapper].
func WithTransport(transport http.RoundTripper) ClientOption {
	return func(s *settings) { s.transport = transport }
}

// WithTransportWrapper puts a transport for tracing or logging around the client's own, which keeps its TLS settings
// and reloads its certificates. The last wrapper is the outermost. It sees the API key and the tokens of holds.
func WithTransportWrapper(wrap func(http.RoundTripper) http.RoundTripper) ClientOption {
	return func(s *settings) { s.wrappers = append(s.wrappers, wrap) }
}

// WithoutEnvironment ignores all HOLDFAST_ variables.
func WithoutEnvironment() ClientOption {
	return func(s *settings) { s.getenv = func(string) string { return "" } }
}

func newSettings(options []ClientOption) (settings, error) {
	s := settings{timeout: 10 * time.Second, longPoll: 25 * time.Second, getenv: os.Getenv}
	for _, option := range options {
		option(&s)
	}
	if s.clock == nil {
		s.clock = systemClock()
	}
	if s.endpoints == nil {
		s.endpoints = []string{cmp.Or(s.getenv("HOLDFAST_ENDPOINTS"), "127.0.0.1:7101")}
	}
	if s.apiKey == "" && s.apiKeyFile == "" {
		s.apiKey, s.apiKeyFile = s.getenv("HOLDFAST_API_KEY"), s.getenv("HOLDFAST_API_KEY_FILE")
	}
	s.certs = cmp.Or(s.certs, s.getenv("HOLDFAST_CERTS"))
	return s, cmp.Or(
		checkRange("WithTimeout", s.timeout, time.Millisecond, day),
		checkRange("WithLongPoll", s.longPoll, time.Second, 570*time.Second),
	)
}

// peerAddress matches an item of --initial-cluster.
var peerAddress = regexp.MustCompile(`^(?:\w+://)?(\d+=[^@]*)$`)

func (s *settings) nodes() ([]*node, error) {
	var nodes []*node
	for text := range strings.FieldsSeq(strings.ReplaceAll(strings.Join(s.endpoints, " "), ",", " ")) {
		if peer := peerAddress.FindStringSubmatch(text); peer != nil {
			return nil, invalid("%q is not a valid endpoint: ID=HOST:PORT is a peer address, and clients need the client port", peer[1])
		}
		hasScheme := strings.Contains(text, "://")
		if !hasScheme {
			text = "http://" + text
		}
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || strings.ContainsAny(text, "?#") {
			shown := text[strings.LastIndex(text, "@")+1:] // Without a password.
			return nil, invalid("%q is not a valid endpoint. It should look like http://127.0.0.1:7101", shown)
		}
		if !hasScheme && s.needsTLS(u.Hostname()) {
			u.Scheme = "https"
		}
		user := u.User
		u.User = nil
		nodes = append(nodes, &node{url: strings.TrimRight(u.String(), "/"), host: u.Hostname(), user: user, probing: make(chan struct{}, 1)})
	}
	if len(nodes) == 0 {
		return nil, invalid("the endpoints must include at least one node, such as http://127.0.0.1:7101")
	}
	return nodes, nil
}

// needsTLS chooses the scheme of an endpoint that has none. An API key must not leave the machine unencrypted.
func (s *settings) needsTLS(host string) bool {
	isLoopback := strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
	return s.certs != "" || (s.apiKey != "" || s.apiKeyFile != "") && !isLoopback
}

// label is the first part of each default owner.
func (s *settings) label() string {
	const bytesMax = ownerBytesMax - 21 // Leaves room for a slash and a number.
	host, _ := os.Hostname()
	label := cmp.Or(s.getenv("HOLDFAST_OWNER"), fmt.Sprintf("%s:%d", host, os.Getpid()))
	return strings.ToValidUTF8(label[:min(len(label), bytesMax)], "")
}
