// Package snippet generates the configuration that connects an external proxy to one frontend of a
// node, for subak snippet.
//
// nginx and HAProxy admit from quotas that the node assigns, and ask it about the rest. The listener's rules are
// translated into their configuration (quotas.go, nginx.go, haproxy.go), and they load a Lua module
// from the lua directory. Envoy gets a filter that sends the descriptors which the frontend's rules
// need (envoy.go). Caddy and Traefik query the node for each request (checks.go), and so does nginx
// for a listener without quotas. A cache sends its misses through the node's own proxy (caches.go).
// While its node is down, a proxy asks other nodes (failover.go). The text of each snippet is in the templates directory.
package snippet

import (
	"embed"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"text/template"

	"github.com/subak-io/subak/internal/config"
)

//go:embed lua templates
var files embed.FS

// Proxies lists the proxies for which there is a snippet.
func Proxies() []string { return []string{"nginx", "haproxy", "caddy", "traefik", "envoy"} }

// Options are the settings that the node's configuration does not contain. Empty fields have
// defaults.
type Options struct {
	Frontend string // name of the listener or Envoy frontend
	Domain   string // rate limit domain, for Envoy only
	Address  string // IP:PORT at which the proxy reaches the frontend
	Module   string // path of the Lua module; required for quotas
	Server   bool   // print the part for nginx's server block, which only forward-auth has
	// BehindCache prints the settings of a second server of nginx, which limits what the site passes to it.
	BehindCache bool
	Fallback    []string // each [BUDGET/CLASS=]refuse|pass
	Into        File     // HAProxy's own file, into which the snippet is inserted, or the cache's file that it replaces
	Cluster     Cluster
	From        string // the cache's configuration, which is checked for conflicts
	Threads     int    // the most threads that Varnish has in all its pools
}

// Snippet is a proxy's configuration, with warnings about settings of the node that the proxy does
// not reproduce.
type Snippet struct {
	Text     string   `json:"text"`
	Warnings []string `json:"warnings"`
	Lua      bool     `json:"-"` // the text loads the proxy's [Module]
	// Credential is a secret file that the text loads, and that the caller must write. A single node needs none.
	Credential File `json:"-"`
}

// Module returns the Lua module of a proxy, or "" if it needs none.
func Module(proxy string) string {
	var parts []string
	names := []string{"common", "ask", "fields", proxy}
	if proxy == "nginx" {
		names = slices.Insert(names, len(names)-1, "nginx_request")
	}
	for _, name := range names {
		text, err := files.ReadFile("lua/" + name + ".lua")
		if err != nil {
			return ""
		}
		parts = append(parts, string(text))
	}
	return strings.Join(parts, "\n")
}

// writer holds the inputs and collects the warnings while one snippet is generated.
type writer struct {
	Options
	cfg      *config.Config
	proxy    string
	passes   map[string]bool // the fallback, by BUDGET/CLASS; "" for the other classes
	warnings []string

	credential File
}

// Write returns the snippet for the named proxy. cfg must already be validated.
func Write(proxy string, cfg *config.Config, o Options) (Snippet, error) {
	w := &writer{Options: o, cfg: cfg, proxy: proxy, warnings: []string{}}
	err := w.parseFallback()
	var data any
	switch {
	case err != nil:
	case o.Into.Path != "" && proxy != "haproxy" && !IsForCache(proxy, cfg, o):
		err = errors.New("--into applies only to haproxy and to a cache, whose listener needs behind_cache: true; other proxies can include a file")
	case o.BehindCache && (proxy != "nginx" || o.Server):
		err = errors.New("--behind-cache applies only to nginx, and replaces --server")
	case o.From != "" && !IsForCache(proxy, cfg, o):
		err = errors.New("--from applies only to a cache, whose listener has behind_cache")
	case o.Threads != 0 && proxy != "varnish":
		err = errors.New("--threads applies only to varnish")
	case IsForCache(proxy, cfg, o):
		return w.cacheSnippet()
	case proxy == "envoy":
		data, err = w.envoy()
	case o.Domain != "":
		err = errors.New("--domain applies only to envoy")
	case proxy == "nginx", proxy == "haproxy":
		data, err = w.quotasOrChecks()
	default:
		data, err = w.forwardAuth()
	}
	if err != nil {
		return Snippet{}, err
	}
	return w.render(data)
}

func (w *writer) render(data any) (Snippet, error) {
	p, quotas := data.(*plan)
	name := w.proxy + ".tmpl"
	switch nginxChecks := w.proxy == "nginx" && !quotas; {
	case w.BehindCache:
		name = "nginx_behind_cache.tmpl"
		data = secondServerFor(data)
	case nginxChecks && w.Server:
		name = "nginx_server.tmpl"
	case nginxChecks:
		name = "nginx_checks.tmpl"
	case w.Server:
		return Snippet{}, errors.New("--server applies only to nginx, for a listener with check and without quota")
	}
	t, err := parseTemplate(name)
	if err != nil {
		return Snippet{}, err
	}
	if quotas && w.Into.Path != "" {
		text, err := w.insert(p, t)
		return Snippet{text, w.warnings, quotas, w.credential}, err
	}
	var text strings.Builder
	err = t.Execute(&text, data)
	return Snippet{text.String(), w.warnings, quotas && !w.BehindCache, w.credential}, err
}

func parseTemplate(name string) (*template.Template, error) {
	t := template.New(name).Delims("<<", ">>").Funcs(template.FuncMap{
		"canonical": http.CanonicalHeaderKey, "variable": nginxVariable, "word": nginxWord, "valueHeader": valueHeader,
	})
	return t.ParseFS(files, "templates/"+name, "templates/nginx_shared.tmpl", "templates/nginx_server.tmpl", "templates/nginx_relay.tmpl")
}

// quotasOrChecks returns the data of the templates for nginx and HAProxy.
func (w *writer) quotasOrChecks() (any, error) {
	// A listener with quotas is nginx's first choice. One with only check is usually meant for another proxy.
	prefersQuotas := w.Frontend == "" && slices.ContainsFunc(w.cfg.Listeners, func(l config.Listener) bool { return l.Quota.Enabled || hasPages(&l) })
	l, at, err := w.listener(func(l *config.Listener) string {
		switch {
		case len(l.Backends) > 0:
			return "quota: {enabled: true} instead of backends"
		case l.Quota.Enabled:
			return ""
		case !hasPages(l) && (prefersQuotas || lacksForChecks(l, http.StatusForbidden) != ""):
			return "quota: {enabled: true}"
		case w.proxy == "nginx":
			return lacksForChecks(l, http.StatusForbidden)
		}
		return "quota: {enabled: true}"
	})
	switch {
	case err != nil:
		return nil, err
	case l.Quota.Enabled:
		return w.quotas(l, at)
	}
	return w.checks(l, at)
}

func (w *writer) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(w.warnings, text) {
		w.warnings = append(w.warnings, text)
	}
}

// choose returns the entry named want or, if want is empty, the only suitable entry. inspect
// returns an entry's name and the settings that the entry lacks, or "" if it is suitable.
func choose[T any](list []T, kind, flag, want string, inspect func(*T) (name, lacks string)) (*T, error) {
	var all, fitting, problems []string
	var chosen *T
	for i := range list {
		name, lacks := inspect(&list[i])
		all = append(all, name)
		switch {
		case want != "" && name != want:
		case lacks != "":
			problems = append(problems, fmt.Sprintf("%s %s needs %s", kind, name, lacks))
		default:
			chosen, fitting = &list[i], append(fitting, name)
		}
	}
	switch {
	case len(fitting) == 1:
		return chosen, nil
	case len(fitting) > 1:
		return nil, fmt.Errorf("more than one %s fits; choose with %s %s", kind, flag, strings.Join(fitting, "|"))
	case len(problems) > 0:
		return nil, errors.New(strings.Join(problems, "; or "))
	case len(all) > 0:
		return nil, fmt.Errorf("there is no %s %q; choose with %s %s", kind, want, flag, strings.Join(all, "|"))
	}
	return nil, fmt.Errorf("the configuration has no %s; add one as in subak config example", kind)
}

// frontendAddress returns the address at which the proxy connects to a frontend.
func (w *writer) frontendAddress(listen netip.AddrPort, tls config.TLS) (netip.AddrPort, error) {
	switch {
	case tls.Files() != nil:
		return listen, errors.New("the frontend uses TLS, which snippets do not set up; add a frontend without TLS on a loopback or private address")
	case w.Address != "":
		given, err := netip.ParseAddrPort(w.Address)
		if err != nil || given.Port() == 0 || given.Addr().Zone() != "" {
			return listen, fmt.Errorf("--address %q: write IP:PORT", w.Address)
		}
		return given, nil
	case listen.Port() == 0:
		return listen, errors.New("the frontend listens on port 0; give it a fixed port, or pass --address IP:PORT")
	case listen.Addr().IsUnspecified():
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), listen.Port()), nil
	}
	return listen, nil
}

// listener selects the listener for the snippet, and returns it with its address. The callback
// lacks describes the required settings that a listener is missing, or returns "" for a suitable
// listener.
func (w *writer) listener(lacks func(*config.Listener) string) (*config.Listener, netip.AddrPort, error) {
	l, err := choose(w.cfg.Listeners, "listener", "--door", w.Frontend, func(l *config.Listener) (string, string) { return l.Name, lacks(l) })
	if err != nil {
		return nil, netip.AddrPort{}, err
	}
	at, err := w.frontendAddress(l.Listen, l.TLS)
	from := at.Addr()
	if from.Is4() { // Linux connects to every address of 127.0.0.0/8 from this one
		from = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	trusted := func(p netip.Prefix) bool { return p.Contains(from) }
	if at.Addr().IsLoopback() && len(l.TrustedPeers) > 0 && !slices.ContainsFunc(l.TrustedPeers, trusted) {
		fix := "add it"
		if l.Listen.Addr().IsUnspecified() {
			fix = "add it if the proxy runs on the node's machine, and otherwise pass the node's address with --address"
		}
		w.warn("%v is not in trusted_peers of listener %s; %s", from, l.Name, fix)
	}
	return l, at, err
}
