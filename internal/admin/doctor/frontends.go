package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/tlsfiles"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

// frontend is an address on which the node accepts requests: an HTTP listener, an Envoy service or
// the limit API.
type frontend struct {
	field, listen string
	tls           *tlsfiles.Config // nil without TLS
}

func frontends(cfg *config.Config) (all []frontend) {
	for i := range cfg.Listeners {
		l := &cfg.Listeners[i]
		all = append(all, frontend{fmt.Sprintf("listeners[%d]", i), l.Listen.String(), l.TLS.Files()})
	}
	for i := range cfg.Envoy {
		e := &cfg.Envoy[i]
		all = append(all, frontend{fmt.Sprintf("envoy[%d]", i), e.Listen.String(), e.TLS.Files()})
	}
	if a := cfg.LimitAPI; a != nil {
		all = append(all, frontend{"limit_api", a.Listen.String(), a.TLS.Files()})
	}
	return all
}

// checkTLS reads the certificates and keys as the node would.
func (x *examination) checkTLS() {
	for _, e := range frontends(x.cfg) {
		if e.tls == nil {
			continue
		}
		f, err := tlsfiles.Open(*e.tls)
		if err != nil {
			x.fail("tls", "use PEM files that the node's user can read: a certificate with its chain, and the matching key", "%s.tls: %v", e.field, err)
			continue
		}
		until := f.Expires().Format(time.DateOnly)
		if e.tls.Dir != "" {
			x.ok("tls", "%s.tls: the first certificate to expire is valid until %s", e.field, until)
		} else {
			x.ok("tls", "%s.tls: %s is valid until %s", e.field, e.tls.CertFile, until)
		}
	}
	for _, warning := range x.cfg.CertificateWarnings(time.Now()) {
		x.warn("tls", "replace or remove the file; a running node notices that by itself", "%s", warning)
	}
	for _, warning := range x.cfg.TrustWarnings(time.Now()) {
		x.warn("tls", "append the issuer's chain to the file, or replace it; for a private authority, name its certificate in SSL_CERT_FILE", "%s", warning)
	}
}

// adviseBursts names a burst that covers a page, if the node has callers that cannot wait for tokens from
// peers. That is no warning, because only the operator knows whether the traffic has pages.
func (x *examination) adviseBursts() {
	callers := "Envoys with quotas"
	if len(frontends(x.cfg)) == 0 { // only a Go program can use such a node
		callers = "calls of Allow"
	} else if !slices.ContainsFunc(x.cfg.Envoy, func(e config.Envoy) bool { return e.Quota.Enabled }) {
		return
	}
	var own, all int64
	for _, n := range x.cfg.Nodes {
		all += n.Weight
		if n.Name == x.cfg.Node.Name {
			own = n.Weight
		}
	}
	if own == 0 || own == all { // the roster is automatic, or there are no peers
		return
	}
	for i := range x.cfg.Budgets {
		b := &x.cfg.Budgets[i]
		if burst := b.BurstForPage(float64(own) / float64(all)); burst > 0 {
			x.ok("burst", "budget %s: %s cannot wait for tokens from peers; if pages of %d requests must arrive whole, set burst: %v", b.Name, callers, config.PageRequests, burst)
		}
	}
}

// checkTraffic warns if the node has received no requests, because a proxy that bypasses the node
// causes no visible error.
func (x *examination) checkTraffic(s *api.Status) {
	var admitted, refused uint64
	for _, b := range s.Budgets {
		for _, c := range b.Classes {
			admitted, refused = admitted+c.Admitted, refused+c.Refused
		}
	}
	up := time.Duration(s.Uptime) * time.Second
	if admitted+refused > 0 {
		x.ok("traffic", "requests arrive: %d units admitted and %d refused in %v", admitted, refused, up)
		return
	}
	if n := decidedByKeyLimits(s); n > 0 {
		x.ok("traffic", "requests arrive: key limits made %d decisions in %v", n, up)
		return
	}
	if s.RateLimitCalls > 0 {
		x.ok("traffic", "requests arrive: Envoy frontends with ratelimit got %d calls in %v", s.RateLimitCalls, up)
		return
	}
	advice := "send a request the way clients do and run this again; if nothing changes, it bypasses this node or matches no rule"
	if slices.ContainsFunc(x.cfg.Listeners, func(l config.Listener) bool { return l.Check.Enabled }) {
		advice += ". With nginx on Debian or Ubuntu, the default site may answer instead of yours: remove /etc/nginx/sites-enabled/default, unless your site is in that file"
	}
	x.warn("traffic", advice, "no request has been charged to a budget or a key limit since the node started %v ago, so nothing is being limited here", up)
}

func decidedByKeyLimits(s *api.Status) (n int64) {
	if s.Keys == nil {
		return 0
	}
	for _, l := range s.Keys.Limits {
		for _, requests := range l.Requests {
			n += requests
		}
	}
	return n
}

// checkFrontends checks that the listen addresses of a stopped node are free.
func (x *examination) checkFrontends(ctx context.Context) {
	for _, e := range frontends(x.cfg) {
		x.checkFree(ctx, e.field+".listen", e.listen)
	}
	for i := range x.cfg.Envoy {
		if r := x.cfg.Envoy[i].RateLimit; r != nil && r.HTTP != nil {
			x.checkFree(ctx, fmt.Sprintf("envoy[%d].ratelimit.http", i), r.HTTP.String())
		}
	}
}

func (x *examination) checkFree(ctx context.Context, field, address string) {
	l, err := envoy.Listen(ctx, address)
	if err != nil {
		x.fail("door", config.ListenFix(err), "%s: %v", field, err)
		return
	}
	_ = l.Close()
	x.ok("door", "%s: %s is free", field, address)
}
