package snippet

import (
	"cmp"
	"net/netip"
	"strings"

	"github.com/subak-io/subak/internal/config"
)

// nginxCachePlan is the template data of nginx's cache.
type nginxCachePlan struct {
	cachePlan
	others
	Zone  string // begins the names of the zones that count nothing
	Sites *nginxCache
}

// Switch returns the address of the server that chooses between this machine's node and the relay to the others.
func (p nginxCachePlan) Switch() netip.AddrPort {
	return netip.AddrPortFrom(p.Relay.Addr(), p.Relay.Port()+1)
}

// AsksOtherNodes reports whether a snippet needs [Options.Cluster]. Of the caches' files, only nginx's first one does.
func AsksOtherNodes(proxy string, cfg *config.Config, o Options) bool {
	return !IsForCache(proxy, cfg, o) || proxy == "nginx" && !o.BehindCache
}

// nginxCacheSnippet returns the file for nginx's block http, or with BehindCache the one for each location.
func (w *writer) nginxCacheSnippet(listener string, node, origins netip.AddrPort) (_ Snippet, err error) {
	p := nginxCachePlan{cachePlan: cachePlan{Name: listener, Node: node, Origins: origins}, Zone: "subak_origins"}
	name := "nginx_site.tmpl"
	if !w.BehindCache {
		if p.Sites, err = readNginxCache(cmp.Or(w.From, "/etc/nginx/nginx.conf")); err != nil {
			return Snippet{}, err
		}
		if p.others, err = w.others(listener, node.Port()); err != nil {
			return Snippet{}, err
		}
		name = "nginx_cache.tmpl"
	}
	t, err := parseTemplate(name)
	if err != nil {
		return Snippet{}, err
	}
	var text strings.Builder
	err = t.Execute(&text, p)
	return Snippet{Text: text.String(), Warnings: w.warnings, Credential: w.credential}, err
}
