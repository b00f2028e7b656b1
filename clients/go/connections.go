package holdfast

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

// connections sends requests with the current credentials. It uses HTTP/1.1, so that each request has a connection to
// itself and no renewal waits behind another request.
type connections struct {
	transport http.RoundTripper // These connections themselves or their replacement, within the user's wrappers.
	pool      *reloading[*pool]
	apiKey    *reloading[string]
	resolver  *resolver
}

// A pool holds the connections that were opened with one version of the certificate files.
type pool struct {
	holders *lane // For renewals and releases, so that no wait takes their connections.
	others  *lane
	certs   *certificates
}

// purposeKey carries the purpose of a request through the wrappers.
type purposeKey struct{}

func newConnections(s *settings, nodes []*node) (*connections, error) {
	c := &connections{transport: s.transport}
	c.resolver = newResolver(nodes, c.closeIdle)
	if c.transport == nil {
		c.transport = c
	}
	for _, wrap := range s.wrappers {
		if c.transport = wrap(c.transport); c.transport == nil {
			return nil, invalid("the function passed to WithTransportWrapper must return a transport, not nil")
		}
	}
	var directory string
	var certFiles, keyFiles []string
	// The paths are absolute, because the program may change its directory.
	if s.certs != "" {
		directory, _ = filepath.Abs(s.certs)
		for _, name := range []string{"ca.crt", "tls.crt", "tls.key", "revoked.crl"} {
			certFiles = append(certFiles, filepath.Join(directory, name))
		}
	}
	loadKey := func() (string, error) { return parseAPIKey(s.apiKey, "the API key") }
	if s.apiKeyFile != "" {
		file, _ := filepath.Abs(s.apiKeyFile)
		keyFiles, loadKey = []string{file}, func() (string, error) { return readAPIKey(file) }
	}
	c.pool = &reloading[*pool]{
		files: certFiles, load: func() (*pool, error) { return newPool(directory, c.resolver) }, retire: (*pool).closeIdle,
	}
	c.apiKey = &reloading[string]{files: keyFiles, load: loadKey, retire: func(string) {}}
	_, certsErr := c.pool.get()
	_, keyErr := c.apiKey.get()
	if err := errors.Join(certsErr, keyErr); err != nil {
		return nil, invalid("%w", err)
	}
	return c, nil
}

func newPool(directory string, r *resolver) (*pool, error) {
	certs, err := readCertificates(directory)
	if err != nil {
		return nil, err
	}
	return &pool{
		certs: certs, holders: newLane(certs, r.freshOrKnown, r.freshOrKnown), others: newLane(certs, r.fresh, r.freshOrKnown),
	}, nil
}

func (p *pool) lane(purpose purpose) *lane {
	if purpose == forOther || purpose == forProbe {
		return p.others
	}
	return p.holders
}

func (p *pool) closeIdle() {
	p.holders.closeIdle()
	p.others.closeIdle()
}

func (c *connections) send(request *http.Request) (*http.Response, error) {
	if key, _ := c.apiKey.get(); key != "" {
		request.Header.Set("Authorization", "Bearer "+key)
	}
	return c.transport.RoundTrip(request)
}

func (c *connections) RoundTrip(request *http.Request) (*http.Response, error) {
	pool, reloadErr := c.pool.get()
	p, _ := request.Context().Value(purposeKey{}).(purpose)
	transport := pool.lane(p).transport
	if p == forProbe {
		transport = pool.lane(p).probes
	}
	c.resolver.refresh()
	response, err := transport.RoundTrip(request)
	if err == nil {
		return response, nil
	}
	if err = pool.certs.explain(err); reloadErr != nil {
		err = fmt.Errorf("%w (the changed files are not in use: %w)", err, reloadErr)
	}
	return nil, err
}

func (c *connections) close() {
	c.resolver.stop()
	c.closeIdle()
}

func (c *connections) closeIdle() {
	pool, _ := c.pool.get()
	pool.closeIdle()
}

// keyOrToken matches an API key or an identity token.
var keyOrToken = regexp.MustCompile(`^(hfk_[!-~]+|eyJ[\w-]+\.[\w-]+\.[\w-]+)$`)

func readAPIKey(file string) (string, error) {
	text, err := os.ReadFile(file)
	switch {
	case err != nil && keyOrToken.MatchString(strings.TrimSpace(filepath.Base(file))):
		return "", errors.New("cannot read the API key file: the value is a key, not a path")
	case err != nil:
		return "", fmt.Errorf("cannot read the API key file: %w", err)
	case !utf8.Valid(text):
		return "", fmt.Errorf("%s is not UTF-8 text; save it as UTF-8", file)
	case len(text) == 0:
		return "", fmt.Errorf("the API key file %s is empty", file)
	}
	return parseAPIKey(string(text), file)
}

func parseAPIKey(text, source string) (string, error) {
	key := strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
	if text != "" && !keyOrToken.MatchString(key) {
		return "", fmt.Errorf("%s must be one API key, which begins with hfk_, or one identity token (JWT); `holdfast access key` creates a key", source)
	}
	return key, nil
}

// reloading is a value that is reloaded when its files change.
type reloading[T any] struct {
	files  []string
	load   func() (T, error)
	retire func(T)

	mu       sync.Mutex
	loaded   bool
	versions []fs.FileInfo // Nil for a missing file.
	value    T
}

// get returns the last good value. It also returns an error while the files are unusable, such as during a copy.
func (r *reloading[T]) get() (T, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	versions := make([]fs.FileInfo, len(r.files))
	for i, file := range r.files {
		versions[i], _ = os.Stat(file)
	}
	if r.loaded && slices.EqualFunc(versions, r.versions, sameVersion) {
		return r.value, nil
	}
	value, err := r.load()
	if err != nil {
		return r.value, err
	}
	if r.loaded {
		r.retire(r.value)
	}
	r.loaded, r.versions, r.value = true, versions, value
	return value, nil
}

func sameVersion(a, b fs.FileInfo) bool {
	if a == nil || b == nil {
		return a == b
	}
	return os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size()
}
