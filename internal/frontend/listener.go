package frontend

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/failover"
	"github.com/subak-io/subak/internal/config"
)

// listener is an HTTP frontend. Its gate (the handler that admits or refuses requests) is replaced
// when rules or limiters change. Requests in flight finish with the gate at which they started.
type listener struct {
	deps        Deps
	cfg         config.Listener
	keepsBodies bool                         // gate.Config.KeepsBodies of cfg
	gate        atomic.Pointer[gate.Gate]    // nil until the listener is open
	quota       atomic.Pointer[quotaHandler] // nil unless the listener assigns quotas

	snippets snippetWatch
	outdated snippetAlarm
	keys     *keyFile // nil without auth
	page     string   // the content of the file in refusal_page
}

func (d *listener) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g := d.gate.Load()
	if _, id, stated := strings.Cut(r.URL.RawQuery, failover.KeyParameter); stated && g.IsFromOwnProxy(r) {
		d.deps.credentials.observe(id, g.Name(), r.RemoteAddr, d.deps.Relaxed())
		// Such a proxy has other nodes. They have its demand already, whereas this one has lost its loans.
		if d.deps.Recovering != nil && d.deps.Recovering() {
			panic(http.ErrAbortHandler)
		}
	}
	if q := d.quotaFor(r); q != nil {
		d.serveProxies(w, r, q, gate.OwnProxy)
		return
	}
	d.deps.arrived.Add(1)
	g.ServeHTTP(w, r)
}

// quotaFor returns nil unless r is a poll or a question of a proxy with quotas.
func (d *listener) quotaFor(r *http.Request) *quotaHandler {
	if r.URL.Path != quota.Path && r.URL.Path != checkPath {
		return nil
	}
	return d.quota.Load()
}

// FastPathAwaitsBodies gives the listener the server's fast path, on the same terms as a bare gate.
// See FastHandler in enforce/httpserver.
func (*listener) FastPathAwaitsBodies() bool { return false }

func (d *listener) listen(address string, at int, name string) (l net.Listener, err error) {
	if d.deps.Listen != nil {
		l, err = d.deps.Listen(address)
	} else {
		l, err = net.Listen("tcp", address)
	}
	if err != nil {
		return nil, config.ListenError(fmt.Sprintf("listeners[%d].listen", at), fmt.Errorf("listener %q: %w", name, err))
	}
	return l, nil
}

func (d *listener) prepare(l *config.Listener, at int) (renewal, error) {
	gc, err := l.Gate()
	if err != nil {
		return renewal{}, err
	}
	keys, err := d.keyFileOf(l)
	if err != nil {
		return renewal{}, err
	}
	if keys != nil {
		gc.Teams, gc.Isolate = &keys.keys, l.Auth.Isolate
	}
	if gc.RefusalHTML, err = d.refusalPage(l); err != nil {
		return renewal{}, err
	}
	before := d.gate.Load()
	g, err := d.nextGate(l, gc)
	if err != nil {
		return renewal{}, fmt.Errorf("node: listener %q: %w", l.Name, err)
	}
	r := renewal{restart: "TLS, limits, proxies or mode", discard: g.Close, commit: func() {
		d.cfg = *l
		d.keys = keys
		d.keepsBodies = gc.KeepsBodies()
		d.page = gc.RefusalHTML
		d.gate.Store(g)
		if before != nil {
			before.Close()
		}
	}}
	if before != nil && d.cfg.TLS == l.TLS && reflect.DeepEqual(d.cfg.Limits, l.Limits) && checksOnly(&d.cfg) == checksOnly(l) &&
		d.keepsBodies == gc.KeepsBodies() && slices.Equal(d.cfg.ProxyProtocolFrom, l.ProxyProtocolFrom) && l.SameProxies(&d.cfg) {
		return r, nil
	}
	if r.server, err = gate.NewServer(gc, d, d.deps.Log); err != nil {
		err = config.TLSError(fmt.Sprintf("listeners[%d].tls", at), fmt.Errorf("listener %q: %w", l.Name, err))
	}
	return r, err
}

// refusalPage reads the file in refusal_page. A listener is also renewed for new limiters, which must
// not fail because the file has since become unreadable.
func (d *listener) refusalPage(l *config.Listener) (string, error) {
	html, err := l.ReadRefusalPage()
	if err != nil && l.RefusalPage == d.cfg.RefusalPage {
		d.deps.Log.Warn("the previous refusal page stays in use", "listener", l.Name, "err", err)
		return d.page, nil
	}
	return html, err
}

// nextGate creates a gate that inherits the current gate's state, such as counters and backend
// health.
func (d *listener) nextGate(l *config.Listener, gc gate.Config) (*gate.Gate, error) {
	gc.Steering = d.steering(l)
	if g := d.gate.Load(); g != nil {
		return g.Renew(gc, d.deps.chargeable())
	}
	return gate.New(gc, gate.Deps{
		Limits: d.deps.chargeable(), Now: d.deps.Relaxed, Hash: d.deps.Tenant, Rand: rand.Uint64, Log: d.deps.Log, Access: d.deps.access,
		Keys: d.deps.Keys, Room: d.deps.waitQueue, Slots: d.deps.slots, Prices: &d.deps.prices.Prices, Spending: d.deps.Spending, Forecasts: d.deps.Forecasts,
		TagKeys: d.deps.TagKeys, ClearanceKeys: d.deps.ClearanceKeys, Transport: d.deps.Backends,
		Abandoned: func() { d.outdated.raise(abandonsChecks, d.deps.Now()) },
		Missing: func(t gate.Target) {
			d.deps.Log.Warn("a rule's budget or class is not in force; see the alarm in subak status", "listener", l.Name, "budget", t.Budget, "class", t.Class)
		},
	})
}

// checksOnly reports whether a listener only serves check requests, and has no backends.
func checksOnly(l *config.Listener) bool { return l.Check.Enabled && len(l.Backends) == 0 }

// planner returns nil, because an HTTP listener has no quota service of its own; all listeners
// share one.
func (*listener) planner() *planner { return nil }

func (d *listener) close() { d.gate.Load().Close() }
