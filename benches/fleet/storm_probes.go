package main

import (
	"net/http"
	"slices"
	"time"
)

// The settings of the Helm chart's readiness probe.
const (
	probePeriod  = 2 * time.Second
	probeTimeout = 2 * time.Second
)

// probeReadiness probes the nodes like the kubelet: on the client port, with a new connection each time and no client
// certificate. The returned function stops it, and returns the longest run of misses on a node that should be ready.
func probeReadiness(c *cluster) (stop func() int) {
	config := c.tls.Clone()
	config.Certificates = nil
	client := &http.Client{Timeout: probeTimeout, Transport: &http.Transport{
		TLSClientConfig: config, TLSHandshakeTimeout: probeTimeout, DisableKeepAlives: true,
	}}
	longest := make([]int, len(c.nodes))
	var stops []func()
	for i, n := range c.nodes {
		missed := 0
		stops = append(stops, every(probePeriod, func() {
			if n.isUp.Load() {
				if _, err := get(client, c.url(n, localHost)+"/readyz"); err != nil && n.isUp.Load() {
					missed++
					longest[i] = max(longest[i], missed)
					return
				}
			}
			missed = 0
		}))
	}
	return func() int {
		for _, stop := range stops {
			stop()
		}
		return slices.Max(longest)
	}
}
