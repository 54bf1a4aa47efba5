package proxy

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/base/fdlimit"
)

const (
	probeTimeout = 3 * time.Second
	// probeFailures is the number of consecutive failed probes that ejects an address.
	probeFailures = 2
	// firstProbes is how many successful probes each address gets at the start under steering, to
	// measure its latency.
	firstProbes = 3
)

// Probe says how backends are probed.
type Probe struct {
	Interval time.Duration
	// Path is requested with GET. If it is empty, a probe only opens a connection.
	Path string
	// Host replaces the backend's own name as Host, and as the server name in TLS.
	Host string
	// Header is sent with the request for Path.
	Header http.Header
	Metric orca.Metric
	// Always probes healthy backends too. If it is false, only a failed client request reveals that a
	// healthy backend has gone down.
	Always bool
	// Saw, if set, receives the outcome of each HTTP probe, as a signal of the backends' capacity.
	Saw func(adapt.Outcome)
}

// Watch probes every address of every backend until ctx ends. The results also apply to proxies
// derived by Renew, for the backends whose URL is unchanged.
func (p *Proxy) Watch(ctx context.Context, probe Probe) {
	var wg sync.WaitGroup
	for _, b := range p.pool.backends {
		w := &watcher{Probe: probe, pool: p.pool, backend: b, probers: map[*endpoint]*prober{}}
		wg.Go(func() { w.run(ctx) })
	}
	// The backends of individual rules get only a connection test, because the probe's path and
	// headers are meant for the listener's own backends.
	for _, group := range p.groups {
		wg.Go(func() { group.Watch(ctx, Probe{Interval: probe.Interval}) })
	}
	wg.Wait()
}

// watcher probes one backend.
type watcher struct {
	Probe
	pool    *pool
	backend *backend
	probers map[*endpoint]*prober
}

// prober probes one address.
type prober struct {
	*watcher
	endpoint    *endpoint
	transport   *http.Transport
	passed, bad int           // passed probes in total, and consecutive failed probes
	latency     time.Duration // of this round's probe, if it passed
}

func (w *watcher) run(ctx context.Context) {
	site := w.backend.addresses
	site.watchers.Add(1)
	defer site.watchers.Add(-1)
	defer w.keepOnly(nil)
	ticker := time.NewTicker(w.Interval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		if w.Always || w.pool.routes != nil || site.resolved.Load() {
			w.pool.refreshAddresses(ctx, w.backend, lookupEvery, lookupStale)
		}
		w.round(ctx)
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
	}
}

// round runs one round of health checks: it probes the addresses that need it, and reports the
// result to the routing table.
func (w *watcher) round(ctx context.Context) {
	b := w.backend
	routes := w.pool.routes
	list := w.backend.addresses.list()
	w.keepOnly(list)
	var wg sync.WaitGroup
	for _, e := range list {
		p := w.proberOf(e)
		p.latency = 0
		if w.needsProbe(e, p) {
			wg.Go(func() { p.probe(ctx) })
		}
	}
	wg.Wait()
	if routes == nil || ctx.Err() != nil {
		return
	}
	least := never
	for _, p := range w.probers {
		if p.latency > 0 {
			least = min(least, p.latency)
		}
	}
	if least < never {
		routes.Probed(b.index, least)
	} else {
		w.pool.ejectIfDown(b)
	}
}

// needsProbe reports whether the address e, whose prober is p, is to be probed in this round.
func (w *watcher) needsProbe(e *endpoint, p *prober) bool {
	if w.Always || e.state() >= failsProbes {
		return true
	}
	// Steering measures the latency with the first probes, and uses an ejected backend again only
	// after a probe has succeeded.
	steered := w.pool.routes != nil
	return steered && (p.passed < firstProbes || w.pool.ejected(w.backend))
}

func (w *watcher) keepOnly(list []*endpoint) {
	for e, p := range w.probers {
		if !slices.Contains(list, e) {
			p.transport.CloseIdleConnections()
			delete(w.probers, e)
		}
	}
}

func (w *watcher) proberOf(e *endpoint) *prober {
	if w.probers[e] == nil {
		w.probers[e] = &prober{watcher: w, endpoint: e, transport: w.newTransport(e)}
	}
	return w.probers[e]
}

func (w *watcher) newTransport(e *endpoint) *http.Transport {
	t := w.backend.link.newTransport(w.pool.dialing(net.Dialer{}, e.address), probeTimeout)
	t.TLSClientConfig.ServerName = (&url.URL{Host: w.Host}).Hostname()
	return t
}

// badStatus is the error of a probe that got an error response.
type badStatus string

func (s badStatus) Error() string { return string(s) }

// probe sends one probe, and updates the address's health with the result.
func (p *prober) probe(ctx context.Context) {
	e := p.endpoint
	latency, connected, err := p.roundTrip(ctx)
	if connected {
		e.connected()
	}
	if err == nil {
		p.passed = p.passed + 1
		p.bad = 0
		p.latency = max(latency, 1)
		e.probed("")
		if e.state() == inUse && p.Path != "" {
			p.pool.recovered(p.backend, e)
		}
		return
	}
	if ctx.Err() != nil || fdlimit.IsShortage(err) {
		return
	}
	if p.bad++; p.bad < probeFailures {
		return
	}
	cause := causeOf(err)
	switch {
	case isA[badStatus](err):
		cause, err = err.Error(), nil
	case isA[x509.HostnameError](err) && p.Host != "":
		cause = "its certificate is not for the host in probe.host"
	}
	if connected {
		e.probed(cause)
	} else {
		e.notConnected(p.pool.Now(), unreachable, cause)
	}
	if p.Always && !p.backend.addresses.unusedFamily(e) {
		p.pool.warn(p.backend, e, "backend fails its probes", cause, err)
	}
}

// roundTrip returns the time of one round trip, without name lookup and handshakes.
func (p *prober) roundTrip(ctx context.Context) (latency time.Duration, connected bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var began atomic.Pointer[time.Time]
	begin := func() { began.Store(new(time.Now())) }
	begin()
	b := p.backend
	if p.Path == "" {
		dialer := net.Dialer{Resolver: p.pool.Resolver, Control: func(string, string, syscall.RawConn) error { begin(); return nil }}
		conn, err := dialer.DialContext(ctx, "tcp", at(p.endpoint.address, b.hostPort))
		if err != nil {
			return 0, false, err
		}
		defer conn.Close()
		return time.Since(*began.Load()), true, nil
	}

	var open atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		TLSHandshakeStart: func() { open.Store(true) },
		GotConn:           func(httptrace.GotConnInfo) { open.Store(true); begin() },
	})
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, (&url.URL{Scheme: b.scheme, Host: b.name}).String()+p.Path, nil)
	if err != nil {
		return 0, true, badStatus(err.Error())
	}
	req.Header.Set("User-Agent", "subak-probe")
	maps.Copy(req.Header, p.Header)
	b.headers.writeTo(req.Header)
	p.Metric.Request(req.Header)
	if p.Host != "" {
		req.Host = p.Host
	}
	res, err := p.transport.RoundTrip(req)
	p.report(res, open.Load() && timedOut(err), time.Since(*began.Load()))
	if err != nil {
		// An HTTP/2 connection outlasts a timeout, and would get the next probe too; see silence.go.
		p.transport.CloseIdleConnections()
		p.transport = p.newTransport(p.endpoint)
		return 0, open.Load() && !failedIn(err, "dial"), err
	}
	defer res.Body.Close()
	latency = time.Since(*began.Load())
	_, _ = io.CopyN(io.Discard, res.Body, bufferBytes) // so that the connection can be reused
	if res.StatusCode >= http.StatusBadRequest {
		// Omit the query, which may hold a token: this message is shown to everyone who can read
		// the node's status.
		return 0, true, badStatus(fmt.Sprintf("it answers %d to GET %s", res.StatusCode, req.URL.EscapedPath()))
	}
	if routes := p.pool.routes; routes != nil {
		routes.Reported(b.index, p.Metric.Take(res.Header))
	}
	return latency, true, nil
}
