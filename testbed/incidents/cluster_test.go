//go:build linux && incidents

package incidents

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

func TestMain(m *testing.M) { fleet.Main(m, wan.Isolate) }

// The hosts, by their index in the network. Prometheus and the clients run on the last.
const (
	ams = iota
	fra
	iad
	gru
	sin
	monitor
)

const (
	token     = "a-token-for-this-test-only"
	readToken = "a-token-that-only-reads"
	patience  = 2 * time.Minute
)

const config = `
cluster: {name: incidents}
gossip: {keys: [%q], seeds: [%s]}
admin: {listen: "0.0.0.0:7947", token_file: %q, read_token_file: %q}
node: {key_wait: 1s}
nodes: [{name: ams}, {name: fra}, {name: iad}, {name: gru}, {name: sin}]
budgets: [{name: api, limit: 5000/s, takeover: 50%%}]
key_limits: [{name: plan, per: {header: X-Key}, limit: 5/month}]
listeners: [{name: door, listen: "0.0.0.0:8080", trusted_hops: 0, check: {enabled: true, path: /check}, default: {budget: api}}]
`

// cluster is five nodes that are 50 ms apart, and a Prometheus with the shipped alert rules.
type cluster struct {
	t        *testing.T
	net      *wan.Net
	hosts    []*wan.Host
	web      *http.Client
	files    *fleet.Machine // the monitor, whose directory all machines share
	machines [monitor]*fleet.Machine
	nodes    [monitor]*fleet.Daemon
}

// newHosts returns a cluster in which nothing runs yet.
func newHosts(t *testing.T) *cluster {
	t.Parallel()
	c := &cluster{t: t}
	var err error
	c.net, err = wan.New(wan.Config{Hosts: []string{"ams", "fra", "iad", "gru", "sin", "monitor"}})
	c.must(err)
	t.Cleanup(func() { c.net.Close() })
	c.hosts = c.net.Hosts()
	c.files = fleet.NewMachine(t, "monitor", c.hosts[monitor])
	for node, h := range c.hosts[:monitor] {
		c.machines[node] = fleet.NewMachine(t, h.Name, h)
		c.machines[node].Dir = c.files.Dir
		c.nodes[node] = c.machines[node].Daemon(fmt.Sprintf("subak run --config subak.yaml --node %s --cluster-data-dir %s --gossip-listen %s:7946 --bootstrap",
			h.Name, c.dataDir(node), h.V4))
	}
	c.web = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DialContext: c.hosts[monitor].DialContext}}
	c.cut()
	return c
}

func newCluster(t *testing.T) *cluster {
	c := newHosts(t)
	var seeds, targets []string
	for _, h := range c.hosts[:monitor] {
		seeds = append(seeds, fmt.Sprintf(`"%s:7946"`, h.V4))
		targets = append(targets, fmt.Sprintf(`{targets: ["%s:7947"], labels: {pop: %s}}`, h.V4, h.Name))
	}
	c.write("subak.yaml", fmt.Sprintf(config, rig.NewKey(), strings.Join(seeds, ", "), c.write("token", token), c.write("read.token", readToken)))
	c.bootstrap()
	c.startPrometheus(targets)
	return c
}

func (c *cluster) bootstrap() {
	for node := range monitor {
		c.must(os.Mkdir(c.dataDir(node), 0o700))
		c.must(syscall.Mount("tmpfs", c.dataDir(node), "tmpfs", 0, "size=2m,mode=700"))
		c.t.Cleanup(func() { _ = syscall.Unmount(c.dataDir(node), syscall.MNT_DETACH) })
		c.start(node)
	}
	for node := range monitor {
		c.awaitStatus(node, "ready     yes", "5 of 5 nodes live", "serving, 5 of 5")
	}
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) write(name, text string) string { return c.files.Write(c.t, name, text) }

func (c *cluster) dataDir(node int) string { return c.files.Path(c.hosts[node].Name) }

func (c *cluster) start(node int) { c.nodes[node].Start(c.t) }

func (c *cluster) startPrometheus(targets []string) {
	rules, err := filepath.Abs(cmp.Or(os.Getenv("SUBAK_ALERTS"), "../../docker/prometheus/alerts.yml"))
	c.must(err)
	file := c.write("prometheus.yml", fmt.Sprintf(`
global: {scrape_interval: 3s, evaluation_interval: 3s}
rule_files: [%q]
scrape_configs: [{job_name: subak, authorization: {credentials: %s}, static_configs: [%s]}]
`, rules, readToken, strings.Join(targets, ", ")))
	c.files.Start(c.t, "prometheus", "--config.file", file, "--storage.tsdb.path", "tsdb", "--web.listen-address", "127.0.0.1:9090")
	c.await("Prometheus scrapes all nodes", func() bool { return len(c.get("query?query=budget_node_ready").Result) == monitor })
}

// cut separates the given hosts from the other nodes. Unless the monitor is among them, it still
// reaches all nodes.
func (c *cluster) cut(side ...int) {
	c.net.Set(func(src, dst int, r *wan.Rule) {
		watches := (src == monitor || dst == monitor) && !slices.Contains(side, monitor)
		*r = wan.Rule{Block: !watches && slices.Contains(side, src) != slices.Contains(side, dst)}
		if src != monitor && dst != monitor {
			r.Delay = 25 * time.Millisecond
		}
	})
}

func (c *cluster) await(what string, ok func() bool) {
	c.t.Helper()
	for start := time.Now(); !ok(); time.Sleep(time.Second) {
		if time.Since(start) > patience {
			c.t.Fatalf("waited in vain until %s", what)
		}
	}
}

// run runs a command of subak on a node's host, and returns its output.
func (c *cluster) run(node int, args ...string) string {
	command := []string{"SUBAK_ADMIN=127.0.0.1:7947", "SUBAK_TOKEN_FILE=token", "subak"}
	out, _ := c.machines[node].Run(append(command, args...)...) // the output says what is wrong
	return out
}

// awaitStatus waits until a node's status contains all the texts, and returns it.
func (c *cluster) awaitStatus(node int, texts ...string) string {
	c.t.Helper()
	return c.machines[node].AwaitText(c.t, patience, func() string { return c.run(node, "status") }, texts...)
}

// admitted sends one request of each of 60 keys to a node, and returns how many passed.
func (c *cluster) admitted(node int) (n int) {
	for key := range 60 {
		code := fleet.Get(c.web, fmt.Sprintf("http://%s:8080/check", c.hosts[node].V4), http.Header{"X-Key": {fmt.Sprint("key", key)}})
		if code == http.StatusOK {
			n++
		} else if code != http.StatusForbidden {
			c.t.Fatalf("a request gets the status %d", code)
		}
	}
	return n
}

// spendQuotas uses up the monthly quotas of 60 keys, and gives the nodes time to list each other as
// holders of counts.
func (c *cluster) spendQuotas() {
	passed := 0
	for node := range monitor {
		passed += c.admitted(node)
	}
	time.Sleep(12 * time.Second)
	// On a busy machine, a request can be counted twice for a moment, and the key's last one refused.
	late := c.admitted(ams)
	c.t.Logf("%d requests passed, and %d more later", passed, late)
	if c.admitted(ams) > 0 || passed < 240 {
		c.t.Fatal("the quotas are not spent")
	}
	time.Sleep(time.Second)
}

type response struct {
	Result []json.RawMessage
	Alerts []struct {
		State               string
		Labels, Annotations map[string]string
	}
}

// get calls the API of Prometheus. The response is empty after an error.
func (c *cluster) get(path string) response {
	var body struct{ Data response }
	if r, err := c.web.Get("http://127.0.0.1:9090/api/v1/" + path); err == nil {
		_ = json.NewDecoder(r.Body).Decode(&body)
		r.Body.Close()
	}
	return body.Data
}

// expectOneAlert watches the alerts for longer than any page waits. Exactly one must fire, a page
// whose text contains want, and no other may be about to.
func (c *cluster) expectOneAlert(want string) {
	c.t.Helper()
	seen := map[string]string{}
	for start := time.Now(); time.Since(start) < 90*time.Second; time.Sleep(time.Second) {
		late := time.Since(start) > 80*time.Second
		for _, a := range c.get("alerts").Alerts {
			if a.State == "firing" || late {
				seen[fmt.Sprint(a.Labels)] = fmt.Sprint(a.Labels["severity"], " ", a.State, ": ", a.Annotations["summary"], " ", a.Annotations["description"])
			}
		}
	}
	if len(seen) != 1 {
		c.t.Errorf("%d alerts, want 1", len(seen))
	}
	for labels, text := range seen {
		c.t.Log(labels, text)
		if len(seen) == 1 && (!strings.HasPrefix(text, "page firing") || !strings.Contains(text, want)) {
			c.t.Errorf("want a page with %q", want)
		}
	}
}
