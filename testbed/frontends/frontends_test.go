//go:build linux && frontends

package frontends

import "testing"

// frontend is a way for requests to reach a node for a decision.
type frontend struct {
	name, title string
	// initProxy is the value of subak init --proxy, or "".
	initProxy string
	initFlags []string // further flags of subak init
	// edit, if set, changes the file of subak init for a frontend that init does not offer with every policy.
	edit func(t *testing.T, file string) string

	// At most one of these four is set.
	proxy    proxy                             // a real proxy takes the requests
	mock     func(*testing.T, *machine) sender // the test asks the node, and then calls the origin
	embedded bool                              // an application embeds the node
	address  string                            // the node takes the requests here

	// quotaWorkers is the number of workers that decide from quotas. Each may add a request to the bound.
	quotaWorkers int
	withoutNode  fallback
	// cost is the CPU time of a request, relative to most frontends. 0 means 1.
	cost int
}

// sender sends a request through a machine's frontend, and returns the status that the client gets.
type sender func(*request) int

// fallback says what the manual promises to a machine's clients while its node is down.
type fallback string

const (
	asksOthers fallback = "asks other nodes"
	// With fails, the frontend responds with an error, even while the node only restarts.
	fails fallback = "fails"
	// With failsOver, the frontend is down with the node, and clients use the next machine.
	failsOver fallback = "fails over"
)

func frontends() []frontend {
	return []frontend{
		{name: "subak", title: "Subak's proxy", address: listenerAddress, withoutNode: failsOver},
		{name: "nginx-1", title: "nginx, 1 worker", initProxy: "nginx", proxy: nginx{workers: 1}, quotaWorkers: 1, withoutNode: asksOthers},
		{name: "nginx-4", title: "nginx, 4 workers", initProxy: "nginx", proxy: nginx{workers: 4}, quotaWorkers: 4, withoutNode: asksOthers},
		{name: "auth-request", title: "nginx without Lua", initProxy: "caddy", edit: refuseWith403, proxy: nginxSecondServer{nginx{workers: 1}}, withoutNode: asksOthers},
		{name: "haproxy-1", title: "HAProxy, 1 thread", initProxy: "haproxy", proxy: haproxy{threads: 1}, quotaWorkers: 1, withoutNode: asksOthers},
		{name: "haproxy-4", title: "HAProxy, 4 threads", initProxy: "haproxy", proxy: haproxy{threads: 4}, quotaWorkers: 4, withoutNode: asksOthers},
		{name: "caddy", title: "Caddy", initProxy: "caddy", proxy: caddy{}, withoutNode: asksOthers, cost: 2},
		{name: "traefik", title: "Traefik", initProxy: "traefik", proxy: traefik{}, withoutNode: asksOthers, cost: 2},
		behindCache("nginx-cache", "nginx's cache", nginxCacheSite{}),
		behindCache("varnish", "Varnish", varnishSite{}),
		behindCache("trafficserver", "Traffic Server", trafficServerSite{}),
		{name: "envoy", title: "Envoy's service", initProxy: "envoy", mock: newEnvoy, withoutNode: asksOthers},
		{name: "api", title: "Limit API", edit: addLimitAPI, mock: newLimitAPIClient, withoutNode: failsOver},
		{name: "httplimit", title: "`httplimit`", embedded: true, withoutNode: failsOver},
	}
}

// withProxy returns a frontend whose proxy has another site.
func withProxy(name string, p proxy) frontend {
	f := frontendNamed(name)
	f.proxy = p
	return f
}

// refuseWith403 adapts a listener for forward-auth to nginx's auth_request, which does not accept 429.
func refuseWith403(t *testing.T, file string) string {
	return replaceOnce(t, file, "refusal_status: 429", "refusal_status: 403")
}

func addLimitAPI(_ *testing.T, file string) string {
	return file + "limit_api: {listen: " + limitAPIAddress + "}\n"
}
