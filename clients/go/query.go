package holdfast

import (
	"context"
	"encoding/json"
	"net/url"
)

// LockInfo is the state of a lock.
type LockInfo struct {
	Name        string   `json:"name"`
	Holders     []Holder `json:"holders"`
	QueueLength int      `json:"queue_length"`
	Limit       int      `json:"limit"` // The number of permits, or 0.
	Seq         uint64   `json:"seq"`   // The last event that this state reflects, for [Since].
}

// Holder describes a holder of a lock. In a [BusyError], only Owner and Fence are guaranteed to be set.
type Holder struct {
	Owner     string          `json:"owner"`
	Fence     int64           `json:"fence"`
	Mode      string          `json:"mode"` // "exclusive" or "shared".
	Permits   int             `json:"permits"`
	Slots     []int           `json:"slots"`
	Metadata  json.RawMessage `json:"metadata"`
	Releasing bool            `json:"releasing"` // It is released, and only waits for the end of its [MinHold].
}

// Get returns the state of a lock. An unused name is a free lock.
func (c *Client) Get(ctx context.Context, name string) (*LockInfo, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	return read(ctx, c.retries(), namedPath("locks", name, ""), func(lock *LockInfo) bool { return lock.Name == name })
}

// List returns the locks in use whose names begin with the prefix, sorted by name. Pass seq to [Since] to watch every
// later change.
func (c *Client) List(ctx context.Context, prefix string) (locks []LockInfo, seq uint64, err error) {
	type page struct {
		Locks []LockInfo
		Next  string
		Seq   *uint64
	}
	for query := (url.Values{"prefix": {prefix}, "limit": {"1000"}}); ; {
		response, err := read(ctx, c.retries(), "/v1/locks?"+query.Encode(), func(p *page) bool { return p.Seq != nil })
		if err != nil {
			return nil, 0, err
		}
		if !query.Has("after") {
			seq = *response.Seq
		}
		for _, lock := range response.Locks {
			lock.Seq = *response.Seq
			locks = append(locks, lock)
		}
		if response.Next == "" {
			return locks, seq, nil
		}
		query.Set("after", response.Next)
	}
}

func read[T any](ctx context.Context, r *retries, path string, usable func(*T) bool) (*T, error) {
	ctx, leave := r.client.enter(ctx)
	defer leave()
	r.isRead = true
	result := call(ctx, r, request{path: path}, usable)
	return result.response, r.client.tell(result.err)
}
