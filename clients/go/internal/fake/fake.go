// Package fake lets the client recognise the in-memory cluster of holdfasttest, without a public option.
package fake

import "net/http"

// Transport marks the transport to an in-memory cluster.
type Transport struct{ http.RoundTripper }
