package holdfasttest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast.example/holdfast"
)

// An object is a response body. Error responses have a "code".
type object map[string]any

// transport implements the parts of the HTTP API that the client uses.
type transport struct{ *Cluster }

func (t transport) RoundTrip(request *http.Request) (*http.Response, error) {
	var body attempt
	if request.Body != nil {
		defer request.Body.Close()
		if err := json.NewDecoder(request.Body).Decode(&body); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
	t.mu.Lock()
	unreachable := t.unreachable
	t.mu.Unlock()
	if unreachable {
		return nil, &net.OpError{Op: "dial", Net: "memory", Err: errors.New("the test has made the cluster unreachable")}
	}
	if request.URL.Path == "/v1/events" {
		return t.events(request), nil
	}
	response, status := t.route(request, &body), http.StatusOK
	if response["code"] != nil {
		response, status = maps.Clone(response), http.StatusConflict
		response["detail"] = "rejected by holdfasttest"
	}
	text, err := json.Marshal(response)
	if err := cmp.Or(err, request.Context().Err()); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(bytes.NewReader(text))}, nil
}

func (t transport) route(request *http.Request, body *attempt) (response object) {
	// The path is /v1/ACTION, or /v1/COLLECTION/NAME with an optional /ACTION.
	parts, query := strings.Split(strings.TrimPrefix(request.URL.EscapedPath(), "/v1/"), "/"), request.URL.Query()
	action, name := parts[0], ""
	if len(parts) > 1 {
		name, _ = url.PathUnescape(parts[1])
		name, action = cmp.Or(query.Get("name"), name), strings.Join(append(parts[:1:1], parts[2:]...), "/*/")
	}
	if action == "acquire" || action == "locks/*/acquire" || action == "elections/*/campaign" {
		return t.acquire(request, name, body)
	}
	t.update(func() {
		switch {
		case request.Method == http.MethodGet:
			response = t.table.read(action, name, query.Get("prefix"))
		case parts[0] == "sessions":
			response = t.table.onSession(action, name, body)
		default:
			response = t.table.onHold(parts[len(parts)-1], body)
		}
	})
	return response
}

func (t transport) acquire(request *http.Request, name string, a *attempt) (response object) {
	ctx := request.Context()
	elapsed, err := strconv.ParseInt(request.Header.Get("Holdfast-Elapsed-Ms"), 10, 64)
	a.hasCallTime = err == nil
	if a.Name = name; a.Locks == nil {
		a.Locks = []*claim{&a.claim}
	}
	for _, c := range a.Locks {
		c.Mode = cmp.Or(c.Mode, "exclusive")
	}
	if a.Schedule != "" {
		a.Once.Period = schedulePeriod
	}
	if a.Value != nil {
		a.Metadata = a.Value
	}
	wait, code := time.Duration(a.Wait)*time.Millisecond, "held"
	if wait > 0 {
		code = "wait_timeout"
	}
	t.update(func() {
		if t.table.byToken[a.Token] == nil {
			if a.calledAt = t.table.now; !t.following.IsZero() { // Otherwise, the client's time does not pass here.
				a.calledAt -= elapsed
			}
			t.table.add(a)
		}
		a = t.table.byToken[a.Token]
	})
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	t.await(waiting, func() bool { return a.granted || a.refusal != nil })
	t.update(func() {
		// A client that disconnected has either sent a replacement request or will release its token.
		if !a.granted && a.refusal == nil && ctx.Err() == nil {
			t.table.end(a, released)
			a.refusal = t.table.busy(code, a)
		}
		response = t.table.state(a)
	})
	return response
}

func (t *table) busy(code string, a *attempt) object {
	blocked := a.Locks[max(0, slices.IndexFunc(a.Locks, func(c *claim) bool { return !t.fits(c) }))].Name
	info := t.info(blocked)
	response := object{"code": code, "name": blocked, "queue_length": info.QueueLength, "delay_ms": max(0, t.delays[blocked]-t.now)}
	if len(info.Holders) > 0 {
		response["holder"] = info.Holders[0]
	}
	return response
}

func (t *table) state(a *attempt) object {
	if a.refusal != nil {
		return a.refusal
	}
	var grants []holdfast.Grant
	for _, c := range a.Locks {
		grants = append(grants, c.Grant)
	}
	response := object{"token": a.Token, "ttl_ms": a.TTL, "grants": grants}
	response["name"], response["fence"], response["slots"] = grants[0].Name, grants[0].Fence, grants[0].Slots
	if s := t.session(a.Session); s != nil {
		response["ttl_ms"] = s.ttl
	}
	if a.MaxHold > 0 {
		response["max_left_ms"] = a.grantedAt + a.MaxHold - t.now
	}
	return response
}

func (t *table) onHold(action string, body *attempt) object {
	a := t.byToken[body.Token]
	if a == nil {
		return object{"code": "not_holder"}
	}
	response := t.state(a)
	if a.refusal != nil {
		return response
	}
	switch action {
	case "release":
		t.release(a, body.Done)
		response["released"] = true
	case "proclaim":
		a.Metadata = body.Value
		t.record(a, "changed")
	case "hand-over":
		next := t.matching(func(n *attempt) bool { return !n.granted && n.Owner == body.To && n.claimOf(a.Name) != nil })
		if len(next) == 0 {
			return object{"code": "no_such_candidate"}
		}
		t.end(a, handedOver)
		t.grant(next[0])
	}
	return response
}

func (t *table) onSession(action, id string, body *attempt) object {
	if action == "sessions" {
		t.sessions = append(t.sessions, &session{token: body.Token, ttl: body.TTL})
		id = strconv.Itoa(len(t.sessions))
	}
	s := t.session(id)
	if s == nil || s.ended {
		return object{"code": "session_expired"}
	}
	if action == "sessions/*/end" {
		s.ended = true
		for _, a := range t.matching(func(a *attempt) bool { return a.Session == id }) {
			t.end(a, released)
		}
	}
	return object{"id": id, "token": s.token, "ttl_ms": s.ttl, "forced": slices.Clone(s.forced), "released": 0}
}

func (t *table) read(action, name, prefix string) object {
	info := t.info(name)
	switch {
	case action == "elections" && len(info.Holders) > 0:
		leader := info.Holders[0]
		return object{"name": name, "leader": holdfast.Leader{Owner: leader.Owner, Fence: leader.Fence, Value: leader.Metadata}}
	case action == "locks" && name == "":
		used := map[string]bool{}
		for _, a := range t.attempts {
			for _, c := range a.Locks {
				used[c.Name] = strings.HasPrefix(c.Name, prefix)
			}
		}
		var locks []holdfast.LockInfo
		for _, name := range slices.Sorted(maps.Keys(used)) {
			if used[name] {
				locks = append(locks, t.info(name))
			}
		}
		return object{"locks": locks, "seq": info.Seq}
	default:
		return object{
			"name": name, "holders": info.Holders, "limit": info.Limit, "seq": info.Seq,
			"queue": t.queue(name), "queue_length": info.QueueLength,
		}
	}
}

func (t transport) events(request *http.Request) *http.Response {
	t.mu.Lock()
	defer t.mu.Unlock()
	stream := &eventStream{cluster: t.Cluster, request: request, seq: len(t.table.events)}
	if since, err := strconv.Atoi(request.URL.Query().Get("since")); err == nil {
		stream.seq = since
	}
	header := http.Header{"Content-Type": {"text/event-stream"}, "Holdfast-Seq": {strconv.Itoa(stream.seq)}}
	return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(stream)}
}

type eventStream struct {
	cluster *Cluster
	request *http.Request
	seq     int
	unread  bytes.Buffer
}

func (s *eventStream) Read(to []byte) (int, error) {
	query := s.request.URL.Query()
	s.cluster.await(s.request.Context(), func() bool {
		for events := s.cluster.table.events; s.seq < len(events) && !s.cluster.unreachable; s.seq++ {
			event := events[s.seq]
			if strings.HasPrefix(event.Name, query.Get("prefix")) && event.Name == cmp.Or(query.Get("name"), event.Name) {
				data, _ := json.Marshal(event) // Its metadata was read from JSON.
				fmt.Fprintf(&s.unread, "id: %d\ndata: %s\n\n", event.Seq, data)
			}
		}
		return s.unread.Len() > 0 || s.cluster.unreachable
	})
	return s.unread.Read(to)
}
