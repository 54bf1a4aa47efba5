package snippet

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/config"
)

// Caches lists the programs that can only send their misses through a listener with behind_cache. nginx can do that too.
func Caches() []string { return []string{"varnish", "trafficserver"} }

// cachePlan is the template data of a cache. Its misses go to Node, and return to its second listener at Origins.
type cachePlan struct {
	Name          string
	Node, Origins netip.AddrPort
}

// IsForCache reports whether the snippet is for a listener with behind_cache. A listener with quotas or checks
// remains nginx's choice unless --door says otherwise.
func IsForCache(proxy string, cfg *config.Config, o Options) bool {
	if proxy != "nginx" {
		return slices.Contains(Caches(), proxy)
	}
	candidates := slices.DeleteFunc(slices.Clone(cfg.Listeners), func(l config.Listener) bool { return o.Frontend != "" && l.Name != o.Frontend })
	return slices.ContainsFunc(candidates, func(l config.Listener) bool { return l.BehindCache }) &&
		!slices.ContainsFunc(candidates, func(l config.Listener) bool { return len(l.Backends) == 0 })
}

// cacheSnippet returns the file of a cache. A miss passes the cache twice: before the node, and again on its way to
// the origin. That has these effects:
//
//   - If an origin is down, the first pass of Varnish or Traffic Server sees a status rather than a failed connection.
//   - Varnish's probes and std.healthy still refer to the origins, and use none of the limit.
func (w *writer) cacheSnippet() (Snippet, error) {
	if len(w.Fallback) > 0 || w.Server || w.Domain != "" {
		return Snippet{}, errors.New("--fallback, --server and --domain do not apply to a listener with behind_cache")
	}
	if w.Into.Text != "" && !isGenerated(w.Into.Text) {
		return Snippet{}, fmt.Errorf("--into would replace all of %s, which this command has not written", w.Into.Path)
	}
	l, at, err := w.listener(func(l *config.Listener) string {
		if !l.BehindCache {
			return "behind_cache: true"
		}
		return ""
	})
	if err != nil {
		return Snippet{}, err
	}
	origins, err := secondListener(l)
	if err != nil {
		return Snippet{}, err
	}
	if w.proxy == "nginx" {
		return w.nginxCacheSnippet(l.Name, at, origins)
	}
	return w.checkedSnippet(cachePlan{l.Name, at, origins})
}

// isGenerated reports whether a file begins with the comment that each cache's template has.
func isGenerated(text string) bool {
	return strings.HasPrefix(strings.TrimLeft(text, "#- "), "Written by subak snippet")
}

// secondListener returns the address of the listener's backend. The cache applies no limit there, and believes the
// visitor's address, so only its own machine may reach it.
func secondListener(l *config.Listener) (netip.AddrPort, error) {
	at, err := netip.ParseAddrPort(strings.TrimSuffix(strings.TrimPrefix(l.Backends[0].URL, "http://"), "/"))
	if err != nil || !at.Addr().IsLoopback() || len(l.Backends) > 1 {
		return at, fmt.Errorf(`listener %s needs one backend, which is a free port on loopback for the cache's second listener, as in backends: [{url: "http://127.0.0.1:8082"}]`, l.Name)
	}
	return at, nil
}
