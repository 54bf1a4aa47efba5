package proxy

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/enforce/route"
)

const (
	probeTimeout = 3 * time.Second
	// probeFailures in a row eject a backend.
	probeFailures = 2
	// firstProbes measure each route at the start.
	firstProbes = 3
)

// Probe watches one backend of a routing table; gate.Prober explains the fields.
type Probe struct {
	Backend
	Table    *route.Table
	Index    int // of the backend in the table
	Interval time.Duration
	Path     string
	Metric   orca.Metric
	Always   bool
}

// Run probes until ctx ends.
func (p *Probe) Run(ctx context.Context) {
	transport := newTransport(probeTimeout, p.URL.Scheme == "h2c")
	defer transport.CloseIdleConnections()
	ticker := time.NewTicker(p.Interval)
	defer ticker.Stop()
	for good, bad := 0, 0; ctx.Err() == nil; {
		if p.Always || good < firstProbes || p.Table.Health(p.Index).Down != "" {
			latency, cause := p.probe(ctx, transport)
			if cause == "" {
				good, bad = good+1, 0
				p.Table.Probed(p.Index, latency)
			} else if bad++; bad >= probeFailures && ctx.Err() == nil {
				p.Table.Eject(p.Index, cause)
			}
		}
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
	}
}

// probe returns the time of one round trip, without name lookup and handshakes, or else the
// cause of its failure.
func (p *Probe) probe(ctx context.Context, transport *http.Transport) (latency time.Duration, cause string) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var began atomic.Pointer[time.Time]
	begin := func() { began.Store(new(time.Now())) }
	begin()
	if p.Path == "" {
		dialer := net.Dialer{Control: func(string, string, syscall.RawConn) error { begin(); return nil }}
		conn, err := dialer.DialContext(ctx, "tcp", p.Address())
		if err != nil {
			return 0, causeOf(err)
		}
		defer conn.Close()
		return time.Since(*began.Load()), ""
	}

	site := url.URL{Scheme: wireScheme(p.URL), Host: p.URL.Host}
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { begin() }})
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, site.String()+p.Path, nil)
	if err != nil {
		return 0, err.Error()
	}
	req.Header.Set("User-Agent", "subak-probe")
	p.Metric.Request(req.Header)
	res, err := transport.RoundTrip(req)
	if err != nil {
		return 0, causeOf(err)
	}
	defer res.Body.Close()
	latency = time.Since(*began.Load())
	_, _ = io.CopyN(io.Discard, res.Body, bufferBytes) // so that the connection can be reused
	if res.StatusCode >= http.StatusBadRequest {
		return 0, fmt.Sprintf("it answers %d to GET %s", res.StatusCode, p.Path)
	}
	p.Table.Reported(p.Index, p.Metric.Take(res.Header))
	return latency, ""
}
