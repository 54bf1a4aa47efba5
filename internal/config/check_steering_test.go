package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestSteeringErrorsAreReported(t *testing.T) {
	const file = `
cluster: {name: edge, single: true}
node: {name: ams}
gossip: {listen: "127.0.0.1:0"}
nodes: [{name: ams}]
budgets: [{name: api, limit: 900/s}, {name: other, limit: 5/s}]
listeners:
  - {name: edge, listen: "0.0.0.0:8080", budget: api, backends: [{url: "http://a", name: a, capacity: 500/s}, {%s}], %s}
  - {name: inner, listen: "127.0.0.1:8081", budget: other, backends: [{url: "http://127.0.0.1:8080"}, {url: "http://shared"}]}
`
	const good, on = `url: "http://b", capacity: 500/s`, "steering: price, "
	for _, c := range [][3]string{
		{good, on, ""},
		{good, "steering: off", ""},
		{good, "", "has no effect without steering"},
		{good, "steering: prize", "price"},
		{`url: "http://b"`, on, ""},
		{`url: "http://127.0.0.1:81"`, on + "export_weights: {nginx: {file: f}}", "backends[1].capacity: is missing"},
		{`url: "http://b", capacity: 500`, on, "has no unit"},
		{`url: "http://b", capacity: 0/s`, on, "not a rate of requests above 0"},
		{`url: "http://b", capacity: 5MB/s`, on, "not a rate of requests above 0"},
		{`url: "http://b", capacity: 6000/min`, on, "can take 540/s (90% of their capacity), less than the limit of 900/s"},
		{`url: "http://A:80", capacity: 500/s`, on, "would count twice"},
		{`url: "http://shared", capacity: 500/s`, on, "does not count the requests that listener inner sends"},
		{`url: "http://localhost:8080", capacity: 500/s`, on, "loop of listeners: edge -> edge"},
		{`url: "http://127.0.0.1:8081", capacity: 500/s`, on, "edge -> inner -> edge"},
		{good + ", name: a", on, "name of backends[0] too"},
		{good + ", weight: 3", on, "ignores the weights"},
		{good + ", penalty: 1m", on, "not between 0s and 10s"},
		{good, on + "load_metric: cpu", "not a utilization"},
		{good, on + "sticky: {header: a, cookie: b}", "exactly one key"},
		{good, on + "probe: {path: healthz}", "is not a path"},
		{good, on + "probe: {interval: 0s}", "not between 100ms"},
		{good, on + "probe: {path: /, host: 'www.example.com:8443', headers: {X-Key: k}}", ""},
		{good, on + "probe: {path: /, host: 'https://www.example.com'}", "is not a host"},
		{good, on + "probe: {path: /, headers: {host: www.example.com}}", "write the name as probe.host"},
		{good, on + "probe: {path: /, headers: {X Key: k}}", "not the name of a header"},
		{good, on + `probe: {path: /, headers: {X-Key: "k\n"}}`, "line break"},
		{good, on + "probe: {host: www.example.com}", "sends no host or headers"},
		{good, "steering: off, probe: {path: healthz}", "is not a path"},
		{good, on + "export_weights: {}", "names no proxy"},
		{good, on + "export_weights: {envoy: {file: e.json, cluster: c}}", "does not resolve"},
		{good, on + "export_weights: {haproxy: {socket: /s, backend: b}}", "backends[1].name: is missing"},
		{good, on + "export_weights: {nginx: {file: f, reload: [nginx -s reload]}}", "not run by a shell"},
		{`url: "http://b;c", capacity: 500/s`, on + "export_weights: {nginx: {file: f}}", "would change the meaning of nginx's file"},
		{`url: "http://$host", capacity: 500/s`, on + "export_weights: {nginx: {file: f}}", "would change the meaning of nginx's file"},
		{`url: "http://[::1]:81", capacity: 500/s`, on + "export_weights: {nginx: {file: f}}", ""},
		{good + `, name: "b;c"`, on + "export_weights: {nginx: {file: f}}", "not allowed in a name"},
		{good, on + "export_weights: {nginx: {file: f}}, rules: [{match: {path: /a}, cost: 2}]", "how many requests"},
	} {
		cfg, err := Parse("c.yaml", fmt.Appendf(nil, file, c[0], c[1]))
		got := fmt.Sprint(err)
		if err == nil {
			got = strings.Join(cfg.Warnings(), "\n")
		}
		if !strings.Contains(got, c[2]) || c[2] == "" && got != "" {
			t.Errorf("%s; %s: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}
