package main

import (
	"bufio"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// A conn speaks just enough HTTP/1.1 and RESP. It has no goroutines, so it costs the generator less than a full client.
type conn struct {
	net.Conn
	reader *bufio.Reader
}

// dial opens a connection, with TLS unless config is nil.
func dial(dialer *net.Dialer, address string, config *tls.Config) (*conn, error) {
	var socket net.Conn
	var err error
	if config == nil {
		socket, err = dialer.Dial("tcp", address)
	} else {
		socket, err = tls.DialWithDialer(dialer, "tcp", address, config)
	}
	if err != nil {
		return nil, err
	}
	return &conn{socket, bufio.NewReaderSize(socket, kib)}, nil
}

// dialLeader connects to a port of the node that was the leader at the start.
func (c *cluster) dialLeader(port int) (*conn, error) {
	return dial(localDialer, c.nodes[0].address(localHost, port), c.tls)
}

// A pool shares a fixed set of connections between goroutines.
type pool chan *conn

func (c *cluster) openPool(port, size int) (pool, error) {
	p := make(pool, size)
	return p, forEach(size, 1, func(int) error {
		connection, err := c.dialLeader(port)
		p <- connection
		return err
	})
}

func (p pool) use(task func(*conn) error) error {
	c := <-p
	defer func() { p <- c }()
	return task(c)
}

func (c *conn) sendGet(path string) error {
	_, err := fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n", path)
	return err
}

func (c *conn) get(path string) (*http.Response, error) {
	if err := c.sendGet(path); err != nil {
		return nil, err
	}
	return c.response()
}

func (c *conn) post(path, body string) error {
	const format = "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s"
	if _, err := fmt.Fprintf(c, format, path, len(body), body); err != nil {
		return err
	}
	response, err := c.response()
	if err != nil {
		return err
	}
	return response.Body.Close()
}

func (c *conn) response() (*http.Response, error) {
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return nil, err
	}
	return response, checkStatus(response)
}

func checkStatus(response *http.Response) error {
	if response.StatusCode == http.StatusOK {
		return nil
	}
	body, _ := io.ReadAll(response.Body)
	return fmt.Errorf("status %s: %s", response.Status, body)
}

// acquire takes a lock for longer than any case runs, and retries during an election. It returns the body of a
// request that renews or releases the lock.
func (c *conn) acquire(name, owner string) (tokenBody string, err error) {
	token := rand.Text()
	body := fmt.Sprintf(`{"token":%q,"owner":%q,"ttl_ms":%d}`, token, owner, time.Hour.Milliseconds())
	return `{"token":"` + token + `"}`, waitFor(func() error { return c.post("/v1/locks/"+name+"/acquire", body) })
}

// pair acquires and releases a lock, which causes two events.
func (c *conn) pair(name, owner string) error {
	tokenBody, err := c.acquire(name, owner)
	if err != nil {
		return err
	}
	return waitFor(func() error { return c.post("/v1/locks/"+name+"/release", tokenBody) })
}

// command sends a Redis command and reads its reply.
func (c *conn) command(words ...string) (string, error) {
	if _, err := c.Write(appendCommand(nil, words...)); err != nil {
		return "", err
	}
	return c.reply()
}

// pipeline sends encoded Redis commands together, and reads all their replies even if some are errors.
func (c *conn) pipeline(commands []byte, count int) error {
	_, failure := c.Write(commands)
	for range count {
		if _, err := c.reply(); err != nil {
			failure = err
		}
	}
	return failure
}

func appendCommand(request []byte, words ...string) []byte {
	request = fmt.Appendf(request, "*%d\r\n", len(words))
	for _, word := range words {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(word), word)
	}
	return request
}

// reply reads a Redis reply. It returns the last element of an array, and an empty string for nil.
func (c *conn) reply() (string, error) {
	line, err := c.reader.ReadString('\n')
	if err != nil {
		return "", err
	}
	kind, value := line[0], strings.TrimSpace(line[1:])
	if kind == '+' || kind == ':' {
		return value, nil
	}
	length, err := strconv.Atoi(value)
	switch {
	case err != nil:
		return "", fmt.Errorf("the Redis port replied %q", line)
	case length < 0:
		return "", nil
	case kind == '$':
		data := make([]byte, length+len("\r\n"))
		_, err := io.ReadFull(c.reader, data)
		return string(data[:length]), err
	}
	for i := 0; i < length && err == nil; i++ {
		value, err = c.reply()
	}
	return value, err
}
