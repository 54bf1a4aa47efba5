package frontend

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/enforce/tlsfiles"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/ratelimit"
)

// envoyFrontend is a gRPC frontend for Envoys. Its rules and limiters are replaced in place. The
// server and its connections are kept unless TLS or the set of services changes.
type envoyFrontend struct {
	deps     Deps
	planners *planners
	cfg      config.Envoy
	rates    *envoy.Door // nil without the rate limit service
	quota    *planner    // nil without the quota service
	limits   *rateLimit  // nil unless the ratelimit section is configured

	nodeServes func() bool
}

func (m *Manager) newEnvoyFrontend() *envoyFrontend {
	return &envoyFrontend{deps: m.deps, planners: m.planners, nodeServes: func() bool { return m.start != nil }}
}

// listen opens "IP:PORT" or "unix:PATH".
func (d *Deps) listen(address string) (net.Listener, error) {
	if d.Listen != nil {
		return d.Listen(address)
	}
	return envoy.Listen(context.Background(), address)
}

func (d *envoyFrontend) listen(address string, at int, name string) (net.Listener, error) {
	l, err := d.deps.listen(address)
	if err != nil {
		return nil, config.ListenError(fmt.Sprintf("envoy[%d].listen", at), fmt.Errorf("envoy frontend %q: %w", name, err))
	}
	return l, nil
}

func (d *envoyFrontend) prepare(c *config.Envoy, at int) (r renewal, err error) {
	ec := c.Service()
	var service *envoy.Service
	var quotas *planner
	var qc quota.Config
	limits, err := d.nextRateLimit(c)
	if c.RLS && err == nil {
		service, err = d.nextService(c.Name, ec, limits)
	}
	if c.Quota.Enabled && err == nil {
		qc = quota.Config{Name: c.Name, OnUnknown: ec.OnUnknown, Shadow: c.Shadow, TTL: c.Quota.TTL}
		if qc.Matcher, err = envoy.NewMatcher(ec); err == nil {
			quotas, err = d.planners.next(d.quota, qc)
		}
	}
	if err != nil {
		return r, fmt.Errorf("node: envoy frontend %q: %w", c.Name, err)
	}
	if service == nil && quotas == nil {
		return r, config.FieldError(fmt.Sprintf("envoy[%d]", at), errors.New("neither rls nor quota is served"), "enable one of them, or remove the frontend")
	}
	rates := d.rates
	sameAccess := d.cfg.TLS == c.TLS && slices.Equal(d.cfg.TrustedPeers, c.TrustedPeers)
	if !sameAccess || (rates == nil) != (service == nil) || d.quota != quotas || d.limits != limits { // a new server is needed, as it always is for a new frontend
		rates = nil
		if service != nil {
			rates = envoy.NewDoor(service)
		}
		r.restart = "TLS, trusted_peers or services"
		r.server, err = d.newServer(c, at, rates, quotas)
	}
	r.commit = func() {
		if limits == nil {
			d.limits.close()
		} else {
			limits.follow(c.RateLimit)
		}
		d.limits = limits
		d.cfg = *c
		d.rates = rates
		d.quota = quotas
		if rates != nil {
			rates.Swap(service)
		}
		if quotas == nil {
			return
		}
		if err := quotas.Renew(qc, d.deps.chargeable()); err != nil { // not expected: prepare has validated qc
			d.deps.Log.Error("quota service keeps its previous rules and limits", "listener", c.Name, "err", err)
		}
	}
	return r, err
}

// service returns the current rate limit service, or nil.
func (d *envoyFrontend) service() *envoy.Service {
	if d.rates == nil {
		return nil
	}
	return d.rates.Service()
}

// nextService creates a rate limit service that inherits the counters of the current one.
func (d *envoyFrontend) nextService(name string, ec envoy.Config, limits *rateLimit) (*envoy.Service, error) {
	if s := d.service(); s != nil && limits == d.limits {
		return s.Renew(ec, d.deps.chargeable())
	}
	var tree *ratelimit.Service
	if limits != nil {
		tree = limits.Service
	}
	return envoy.New(ec, envoy.Deps{
		Limits: d.deps.chargeable(), Now: d.deps.Relaxed, Rand: rand.Uint64, Hash: d.deps.Tenant, Log: d.deps.Log, Access: d.deps.access,
		Keys: d.deps.Keys, RateLimit: tree,
		Missing: func(t envoy.Target) {
			d.deps.Log.Warn("a rule's budget or class is not in force; see the alarm in subak status", "listener", name, "budget", t.Budget, "class", t.Class)
		},
	})
}

func (d *envoyFrontend) planner() *planner { return d.quota }

func (d *envoyFrontend) close() { d.limits.close() }

// newServer creates the gRPC server and reads its TLS files. Either rates or quotas may be nil.
func (d *envoyFrontend) newServer(c *config.Envoy, at int, rates *envoy.Door, quotas *planner) (server, error) {
	s := &grpcServer{callers: callers{networks: c.TrustedPeers}, log: d.deps.Log}
	sc := envoy.ServerConfig{Ready: d.deps.Ready, Screen: d.deps.screenEnvoy, Log: d.deps.Log, MaxAge: c.MaxAge, MaxAgeGrace: c.MaxAgeGrace}
	if tc := c.TLS.Files(); tc != nil {
		var err error
		if s.files, err = tlsfiles.Open(*tc, "h2"); err != nil {
			return nil, config.TLSError(fmt.Sprintf("envoy[%d].tls", at), fmt.Errorf("envoy frontend %q: %w", c.Name, err))
		}
		sc.TLS = s.files.TLS()
	}
	var parts []envoy.Part
	if rates != nil {
		parts = append(parts, rates)
	}
	if quotas != nil {
		parts = append(parts, quotas)
	}
	s.Server = envoy.NewServer(sc, parts...)
	return s, nil
}

// grpcServer adapts an envoy.Server to the server interface.
type grpcServer struct {
	*envoy.Server
	callers callers
	files   *tlsfiles.Files // nil without TLS
	log     *slog.Logger
}

// Serve accepts connections, and meanwhile watches the TLS files for changes.
func (s *grpcServer) Serve(l net.Listener) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if s.files != nil {
		watcher.Go(func() { s.files.Watch(ctx, s.log) })
	}
	return s.Server.Serve(s.callers.filter(l))
}

func (s *grpcServer) Close() error { s.Server.Close(); return nil }

func (s *grpcServer) ReloadTLS() (err error) {
	if s.files != nil {
		_, err = s.files.Reload()
	}
	return err
}
