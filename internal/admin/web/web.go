// Package web is the admin HTTP server of a node. It serves the admin API, metrics, health probes,
// pprof profiles and the embedded dashboard (the ui directory), which loads nothing from other
// hosts.
//
// The node implements [Backend]. One goroutine (hub.go) takes a status snapshot twice a second for
// the open event streams, and keeps five to ten minutes of each budget's totals. All other routes
// (routes.go) call the Backend on demand. describe.go documents the routes for the OpenAPI
// description.
//
// The server must listen on loopback or a unix socket unless it has a token. With a token, every
// route requires it in an Authorization header, except the probes and the dashboard's static files.
// From another machine, only read-only tokens work without TLS. Without a token, only the node's user
// and root may do more than read, and the Host header must be a name that an attacker cannot control
// by DNS rebinding. Cross-site browser requests are refused. See guard.go.
//
// The constants below bound the connections, header and body sizes, event streams and the length
// of a profile. A stream that does not keep up is closed and counted.
//
// A Server's methods are safe for concurrent use. Run may be called once.
package web

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/model/api"
)

// DefaultListen is the admin address when none is configured.
const DefaultListen = "127.0.0.1:7947"

// Resource limits and timeouts of the server.
const (
	connectionsMax    = 256              // open connections; one more evicts the least recently used, see connLimiter
	requestsMax       = 96               // concurrent authorized requests, including streams; more wait
	changesMax        = 1                // concurrent change requests; more wait
	slotTimeout       = 4 * time.Second  // maximum wait for a request or change slot; below the client's default timeout
	headerBytesMax    = 16 << 10         // request line and headers
	bodyBytesMax      = 4 << 10          // on routes that expect no body
	changeBytesMax    = 4 << 20          // body of a change request: a 1 MiB file in JSON with every byte escaped
	nameBytesMax      = 256              // length of a budget, class or node name in a query
	streamsMax        = 32               // event streams open at once
	streamQueue       = 4                // status events by which a stream may lag before it is closed
	headerTimeout     = 5 * time.Second  // for the request's headers
	readTimeout       = 10 * time.Second // for reading the entire request; lifted once the request is read
	writeTimeout      = 15 * time.Second // for a response; streams and profiles extend it
	idleTimeout       = 60 * time.Second // for an idle keep-alive connection
	shutdownTimeout   = 3 * time.Second  // for open requests once Run's context ends
	profileSecondsMax = 60               // maximum duration of a CPU profile or trace
)

// Errors that a Backend wraps to select the HTTP status of the response.
var (
	ErrNotFound = errors.New("not found")      // 404: no such budget, class, node or epoch
	ErrInvalid  = errors.New("invalid change") // 400: the request is wrong
	ErrConflict = errors.New("change refused") // 409: it conflicts with the state of the cluster
)

// Backend is the node as the admin interface sees it. Methods are called from
// many goroutines at once and must not block for long.
type Backend interface {
	// Status returns a snapshot that the caller may keep. It is called twice a second while
	// a stream is open.
	Status() api.Status
	// Sums returns the part of Status that the history keeps. It is called every second
	// while no stream is open, so it must be cheap.
	Sums() []api.Sum
	// Shares returns the rates enforced now. It never waits, and may be called a hundred
	// times a second.
	Shares() api.Shares
	// Explain explains the allocation target of a class at a node; "" means this node.
	Explain(budget, class, node string) (api.Explanation, error)
	// Freeze stops or resumes borrowing and lending. Status may reflect the new state after a short
	// delay.
	Freeze(on bool) error
	// Change starts or plans a change of nodes or budgets. It does not wait until the
	// change is in force.
	Change(api.ChangeRequest) (api.Change, error)
	// Progress returns the rollout state of the config epoch VERSION-HASH; "" means the newest
	// epoch.
	Progress(epoch string) (api.Change, error)
	// EndTrial promotes or rolls back the change that a canary is trying.
	EndTrial(promote bool) (api.Change, error)
	// Reach tests the network to and from this node, for up to eleven seconds.
	Reach(ctx context.Context) (api.Reach, error)
	// Steering returns how each node distributes its requests among the backends.
	Steering() (api.Steering, error)
	// Tenants lists the heaviest tenants and the allowances.
	Tenants(api.TenantQuery) (api.Tenants, error)
	// Correct sets the used amount of an allowance, and waits a few seconds for a majority of nodes
	// to confirm.
	Correct(context.Context, api.Correction) (api.Corrected, error)
	// Ready reports whether the node should receive traffic, and why.
	Ready() (ok bool, reason string)
	// Healthy reports whether the process works. It is false only if a restart would help.
	Healthy() (ok bool, reason string)
}

// Config sets the admin server's address, access control and optional routes.
type Config struct {
	// Listen is host:port, or unix:/path of a socket. "" means DefaultListen.
	// Port 0 picks a free one; see Server.Addr.
	Listen string
	// Open, if set, is called instead of net.Listen to open the listen address. Its network must be
	// inside this process, because all of its callers count as the node's user.
	Open func(address string) (net.Listener, error)
	// Tokens are the initial tokens; see Server.SetTokens.
	Tokens Tokens
	// GossipKeys returns the present gossip keys, from the first of which the default TLS certificate is derived.
	// If it is nil or returns none, that certificate lasts until the server stops.
	GossipKeys func() [][]byte
	// Names are host names and IP addresses for the certificate, besides Hosts and the host in Listen.
	Names []string
	// Hosts lists additional names that are accepted in the Host header if the server has no token.
	// IP addresses, localhost and the name in Listen are always accepted.
	Hosts []string
	// Brief is a cheaper variant of Backend.Status. Its result needs per-node figures and loans
	// only for the named budget, or for no budget if the name is "". If Brief is nil,
	// Backend.Status is used.
	Brief func(budget string) api.Status
	// Keys serves the routes of key limits. It is nil if the node has no key limits.
	Keys KeyAdmin
	// Overload returns the budgets that refuse most, and the named one. If it is nil, none is listed.
	Overload func(ctx context.Context, budget string) api.Overload
	// Overview returns the overview of the cluster. If it is nil, the overview is made from the status alone.
	Overview func(context.Context, api.OverviewQuery) api.Overview
	// KeyRefusals describes the recent refusals of one key of a key limit. It may be nil.
	KeyRefusals func(ctx context.Context, limit, fingerprint string) []string
	// Matches returns a page of what the limits and rules have matched. If it is nil, that page is empty.
	Matches func(ctx context.Context, after overview.Position) api.Matches
	// Usage returns the bill for a month, or for the current month if month is "". It is nil if the
	// node keeps no bills.
	Usage func(ctx context.Context, month string) (api.Usage, error)
	// Losses and Snapshots may be nil.
	Losses    Losses
	Snapshots Snapshots
	// Gatherer is what /metrics shows; nil means no /metrics.
	Gatherer prometheus.Gatherer
	// Registerer registers the admin server's own metrics. If it is nil, they are not exported.
	Registerer prometheus.Registerer
	// Log may be nil.
	Log *slog.Logger
	// SampleEvery is the interval between status samples; 0 means 500 ms. The history holds a fixed
	// number of samples, so a shorter interval shortens the time that it covers.
	SampleEvery time.Duration
}

// Server is the admin HTTP server. It listens from New on, and serves requests during Run.
type Server struct {
	cfg       Config
	backend   Backend
	log       *slog.Logger
	listener  net.Listener
	address   address
	guard     *guard
	conns     *connLimiter
	changing  chan struct{} // semaphore of size changesMax
	exporting chan struct{} // semaphore of size 1
	metrics   metrics
	hub       *hub
	http      *http.Server

	temporaryKey []byte // stands for the gossip key of a node that has none
}

// New binds the address and returns the server. It fails if other machines can reach the address
// and there is no token.
func New(cfg Config, b Backend) (*Server, error) {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.SampleEvery = cmp.Or(cfg.SampleEvery, 500*time.Millisecond)
	addr, err := parseListen(cfg.Listen)
	if err != nil {
		return nil, err
	}
	if addr.exposed() && len(cfg.Tokens.Admin) == 0 {
		return nil, errExposed(addr)
	}
	listener, err := addr.listen(cfg.Open)
	if err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, backend: b, log: cfg.Log, listener: listener, address: addr, metrics: newMetrics(), exporting: make(chan struct{}, 1)}
	if err := s.metrics.register(cfg.Registerer); err != nil {
		listener.Close()
		return nil, fmt.Errorf("admin: register metrics: %w", err)
	}
	s.guard, s.temporaryKey = newGuard(&s.cfg, addr), []byte(rand.Text())
	s.conns, s.changing = newConnLimiter(s.metrics.refused.WithLabelValues("connections").Inc), make(chan struct{}, changesMax)
	s.hub = newHub(source{b, cfg.Brief}, cfg.SampleEvery, &s.metrics)
	s.http = &http.Server{
		Handler:           s.handler(),
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    headerBytesMax,
		ConnState:         s.conns.track,
		ConnContext:       withConn,
		ErrorLog:          slog.NewLogLogger(cfg.Log.Handler(), slog.LevelDebug),
	}
	return s, nil
}

func errExposed(addr address) error {
	return fmt.Errorf("admin: %s can be reached by other machines and there is no token: "+
		"set admin.token_file, or listen on 127.0.0.1 or unix:/path", addr)
}

// Addr is where the server listens: host:port with the port in use, or
// unix:/path.
func (s *Server) Addr() string {
	if s.address.path != "" {
		return s.address.String()
	}
	return s.listener.Addr().String()
}

// Close releases the address of a server that was never run.
func (s *Server) Close() error {
	err := s.http.Close()
	if lerr := s.listener.Close(); lerr != nil && !errors.Is(lerr, net.ErrClosed) {
		err = errors.Join(err, lerr)
	}
	return err
}

// Run serves until ctx ends, then closes the event streams, waits a bounded
// time for open requests and releases the address. It returns nil after an
// orderly end.
func (s *Server) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	// Derive each request's context from ctx, so that event streams and profiles end promptly and
	// do not delay the shutdown.
	s.http.BaseContext = func(net.Listener) context.Context { return ctx }

	var running sync.WaitGroup
	running.Go(func() { s.hub.run(ctx) })
	served := make(chan error, 1)
	running.Go(func() {
		served <- s.http.Serve(callerListener{s.listener, s.newTLS(), s.cfg.Open != nil, s.address.exposed()})
	})

	var err error
	select {
	case <-ctx.Done():
	case err = <-served:
		err = fmt.Errorf("admin: serve %s: %w", s.Addr(), err)
	}
	stop()
	s.shutdown()
	running.Wait()
	return err
}

// shutdown ends the HTTP server, by force when open requests take too long.
func (s *Server) shutdown() {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	if err := s.http.Shutdown(ctx); err != nil {
		s.log.Warn("admin requests were cut off at shutdown", "error", err)
		s.http.Close()
	}
}
