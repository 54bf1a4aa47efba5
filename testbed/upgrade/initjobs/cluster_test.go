//go:build upgrade

package initjobs

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

const (
	file     = "subak.yaml"
	backend  = "127.0.0.1:9000"
	patience = time.Minute
	// keys is the number of keys whose counts are checked. It is large enough for each node to own some.
	keys = 12
)

type node struct {
	*fleet.Machine
	host   *wan.Host
	daemon *fleet.Daemon
}

// cluster is three machines, and a client that balances its requests among them.
type cluster struct {
	job
	t      *testing.T
	name   string
	client *wan.Host
	nodes  []*node
	token  string // of the gateway's team, or of the limit API
	spent  int    // by each of the keys

	mu      sync.Mutex // held during each request, and guards what follows
	drained *node      // gets no requests
	sent    int
	served  int64
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startCluster runs the release's init, and starts the nodes with the commands that it prints.
func startCluster(t *testing.T, name, release string) *cluster {
	network, err := wan.New(wan.Config{Hosts: []string{"client", "n1", "n2", "n3"}})
	must(t, err)
	t.Cleanup(func() { network.Close() })
	c := &cluster{job: jobs()[name], t: t, name: name, client: network.Hosts()[0]}
	var addresses []string
	for _, host := range network.Hosts()[1:] {
		m := fleet.NewMachine(t, host.Name, host)
		m.Env = []string{"no_proxy=*", "OPENAI_API_KEY=sk-of-the-test-backend"}
		m.Install(t, release)
		m.Serve(t, backend, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"model":"m","choices":[],"usage":{"prompt_tokens":1,"completion_tokens":1,"total_tokens":2}}`)
		}))
		c.nodes, addresses = append(c.nodes, &node{Machine: m, host: host}), append(addresses, host.Name+"="+host.V4.String())
	}
	first := c.nodes[0]
	starts := first.Init(t, append(strings.Fields(c.flags), "--nodes", strings.Join(addresses, ","))...).Starts()
	switch name {
	case "gateway":
		c.token = regexp.MustCompile(`(?m)^search (\S+)`).FindStringSubmatch(first.Read(t, "teams.txt"))[1]
	case "api":
		c.token = strings.TrimSpace(first.Read(t, "limit-api.token"))
	}
	for _, n := range c.nodes[1:] {
		n.CopyFrom(t, first.Machine)
	}
	for i, n := range c.nodes {
		n.daemon = n.Daemon(starts[i]).Start(t)
	}
	for _, n := range c.nodes {
		c.awaitSuccess(n, "subak", "health", "--wait")
	}
	return c
}

// await fails the test with the last error, unless try succeeds in time.
func (c *cluster) await(try func() error) {
	c.t.Helper()
	deadline := time.Now().Add(patience)
	for poll := time.Tick(500 * time.Millisecond); ; <-poll {
		err := try()
		if err == nil || time.Now().After(deadline) {
			must(c.t, err)
			return
		}
	}
}

func (c *cluster) awaitSuccess(n *node, command ...string) {
	c.t.Helper()
	c.await(func() error {
		if out, err := n.Run(command...); err != nil {
			return fmt.Errorf("%s at %s: %w\n%s", strings.Join(command, " "), n.Name, err, out)
		}
		return nil
	})
}

// checkFile fails unless one run of the new subak config check names exactly the job's steps.
func (c *cluster) checkFile() {
	t := c.t
	binary, err := filepath.Abs(present)
	must(t, err)
	out, err := c.nodes[0].Run(binary, "config", "check", file)
	faults := regexp.MustCompile(`(?m)^subak\.yaml:\d+: (\S+): .*; fix: (.*)$`).FindAllStringSubmatch(out, -1)
	named := slices.EqualFunc(faults, c.steps, func(f []string, s step) bool { return f[1] == s.field && strings.Contains(f[2], s.advice) })
	if !named || (err == nil) != (len(c.steps) == 0) {
		t.Fatalf("subak config check does not ask for %+v (%v):\n%s", c.steps, err, out)
	}
}

// edit applies either the steps that the release accepts, or the others.
func (c *cluster) edit(n *node, isNew bool) {
	listen := regexp.MustCompile(`(?m)^( +)listen:`)
	for _, s := range c.steps {
		if s.isNew == isNew {
			line := strings.ReplaceAll(s.value, "$CLIENT", c.client.V4.String()+"/32")
			n.Edit(c.t, file, func(text string) string { return listen.ReplaceAllString(text, "${1}"+line+"\n${0}") })
		}
	}
}

// replace restarts a node with a binary. The node gets no requests from its stop until it is healthy.
func (c *cluster) replace(n *node, binary string) {
	t := c.t
	t.Helper()
	n.Install(t, binary)
	n.MustRun(t, "subak", "config", "check", file)
	c.drain(n)
	n.daemon.Stop(patience)
	if code := n.daemon.Wait(); code != 0 {
		t.Fatalf("%s exits with %d", n.Name, code)
	}
	for range keys { // the traffic may be too sparse to meet a quick restart
		c.serveNewKey()
	}
	n.daemon.Start(t)
	c.awaitSuccess(n, "subak", "health", "--wait")
	c.drain(nil)
}

func (c *cluster) drain(n *node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drained = n
}

// startTraffic sends five requests a second until end is called. Each must be served.
func (c *cluster) startTraffic() (end func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var sending sync.WaitGroup
	sending.Go(func() {
		for tick := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-tick {
			c.serveNewKey()
		}
	})
	end = func() { cancel(); sending.Wait() }
	c.t.Cleanup(end)
	return end
}

// serveNewKey sends one request that must be served, with a key that no other request has.
func (c *cluster) serveNewKey() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent++
	inService := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n == c.drained })
	if ok, response := c.send(inService[c.sent%len(inService)], keys+c.sent); !ok {
		c.t.Errorf("a request of a new key is not served: %s", response)
	}
}

// spend sends one request for each of the keys, at another node than the last time.
func (c *cluster) spend() {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range keys {
		if ok, response := c.send(c.nodes[(key+c.spent)%len(c.nodes)], key); !ok {
			c.t.Fatalf("request %d of key %d is not served: %s", c.spent+1, key, response)
		}
	}
	c.spent++
}

// checkCounts fails unless each key has exactly the rest of its amount, and a gateway has billed each call once.
func (c *cluster) checkCounts() {
	t := c.t
	t.Logf("%d requests were served", c.served)
	if c.name == "gateway" {
		for _, n := range c.nodes {
			c.await(func() error { return checkBill(n, c.served) })
		}
	}
	if !c.countsKeys {
		return
	}
	for key := range keys {
		admitted := c.spent
		for i := range amount {
			if ok, _ := c.send(c.nodes[i%len(c.nodes)], key); ok {
				admitted++
			}
		}
		if admitted != amount {
			t.Errorf("key %d got %d requests, want %d", key, admitted, amount)
		}
	}
}

func checkBill(n *node, calls int64) error {
	out, messages, err := n.Output("subak", "usage", "--json")
	if err != nil {
		return fmt.Errorf("subak usage at %s: %w\n%s", n.Name, err, messages)
	}
	var bill api.Usage
	if err := json.Unmarshal([]byte(out), &bill); err != nil {
		return err
	}
	var billed int64
	for _, line := range bill.Lines {
		billed += line.Calls
	}
	if billed != calls || !bill.Complete {
		return fmt.Errorf("%s has billed %d of %d calls:\n%s", n.Name, billed, calls, out)
	}
	return nil
}

// send makes one request for a key. It reports whether that was admitted, and describes the response.
func (c *cluster) send(n *node, key int) (admitted bool, response string) {
	method, target, body, dial := http.MethodGet, ":8080/", "", c.client.DialContext
	switch c.name {
	case "api":
		method, target, body = http.MethodPost, ":7900/v1/limit", fmt.Sprintf(`{"name": "per-user", "key": "user%d"}`, key)
	case "gateway":
		method, target, body = http.MethodPost, ":8080/v1/chat/completions", `{"model":"m","max_tokens":1,"messages":[]}`
	case "per-client":
		dial = fromOwnAddress(n.host, key)
	}
	// The test's context ends before the traffic does.
	request, err := http.NewRequestWithContext(context.Background(), method, "http://"+n.host.V4.String()+target, strings.NewReader(body))
	if err != nil {
		return false, err.Error()
	}
	request.Host = "example.com" // which is in the domains.csv of the job edge
	request.Header = http.Header{"Content-Type": {"application/json"}, "X-Api-Key": {fmt.Sprint("key", key)}, "X-Class": {"paid"}, "X-Tenant": {"acme"}}
	if c.token != "" {
		request.Header.Set("Authorization", "Bearer "+c.token)
	}
	client := http.Client{Timeout: patience, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	answer, err := client.Do(request)
	if err != nil {
		return false, err.Error()
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	admitted = err == nil && answer.StatusCode == http.StatusOK && !strings.Contains(string(text), `"allowed":false`)
	if admitted {
		c.served++
	}
	return admitted, fmt.Sprintf("%s at %s: %s %s", time.Now().Format(time.StampMilli), n.Name, answer.Status, text)
}

// fromOwnAddress dials within a host, from a loopback address that belongs to the key.
func fromOwnAddress(host *wan.Host, key int) func(context.Context, string, string) (net.Conn, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(fmt.Sprintf("127.1.%d.%d", key/256, key%256))}}
	return func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = host.Do(func() (err error) {
			conn, err = dialer.DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
}
