//go:build recovery

package recovery

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/operator"
)

// The default response time exceeds the default drain time, so a node that ignored node.drain would
// abort responses.
var longResponse = flag.Int("answer", 20, "seconds that an answer takes in the rolling restart; the full size is 60")

// slowBackend streams the response to /long at one line per second, and responds to all other paths
// immediately.
func slowBackend(w http.ResponseWriter, r *http.Request) {
	for i := 0; r.URL.Path == "/long" && i < *longResponse && rig.Sleep(r.Context(), time.Second) == nil; i++ {
		fmt.Fprintln(w, i)
		_ = http.NewResponseController(w).Flush() // the client detects a truncated response
	}
	fmt.Fprint(w, "end")
}

// startNginxBalancer starts nginx as a load balancer over the nodes, and returns its URL. nginx
// retries a POST at another node only if the connection is refused.
func startNginxBalancer(t *testing.T, f *fleet.Fleet, nodes []*fleet.Node) string {
	listen, servers := f.FreeAddress(), ""
	for _, n := range nodes {
		servers += "server " + n.Listener + " max_fails=0; "
	}
	nginx := operator.Nginx{Site: fmt.Sprintf(`upstream subak { %s }
server { listen %s; location / { proxy_pass http://subak; proxy_http_version 1.1; proxy_buffering off; } }`, servers, listen)}
	m := fleet.NewMachine(t, "balancer", nil)
	m.Start(t, nginx.Install(t, m.Dir)...)
	f.Await("nginx passes requests on", func() bool { return send(http.MethodGet, "http://"+listen, "") == http.StatusOK })
	return "http://" + listen
}

// outcomes counts the results that clients saw, by path and result.
type outcomes struct {
	running sync.WaitGroup
	mu      sync.Mutex
	seen    map[string]int
	errors  []string // with timestamps, to find them in the logs
}

// every sends a request after each gap, until ctx ends.
func (o *outcomes) every(ctx context.Context, gap time.Duration, method, base, path string) {
	o.running.Go(func() {
		for rig.Sleep(ctx, gap) == nil {
			o.running.Go(func() {
				r, _ := http.NewRequest(method, base+path, nil) // cannot fail: the URL is valid
				result := outcome(r)
				o.mu.Lock()
				defer o.mu.Unlock()
				o.seen[path+" "+result]++
				if result != "200" && path != "/tight" {
					o.errors = append(o.errors, time.Now().Format("15:04:05.000"))
				}
			})
		}
	})
}

func outcome(r *http.Request) string {
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return "no answer"
	}
	defer answer.Body.Close()
	if body, err := io.ReadAll(answer.Body); err != nil || answer.StatusCode == http.StatusOK && !strings.HasSuffix(string(body), "end") {
		return "cut off"
	}
	return fmt.Sprint(answer.StatusCode)
}

func TestARollingRestartWithNewKeysAndTokensFailsNoClient(t *testing.T) { beginNow(t, rollingRestart) }

func rollingRestart(t *testing.T) {
	backend := httptest.NewServer(http.HandlerFunc(slowBackend))
	t.Cleanup(backend.Close)
	f := fleet.New(t, fmt.Sprintf(`
node: {drain: 90s}
nodes: [{name: a}, {name: b}, {name: c}]
budgets: [{name: origin, limit: 300/s}, {name: tight, limit: 6/s}]
listeners:
  - {name: door, listen: "$LISTENER", backends: [{url: %q}], default: {budget: origin}, rules: [{match: {path: /tight}, budget: tight}]}
`, backend.URL))
	nodes, dir, common := []*fleet.Node{f.Node("a"), f.Node("b"), f.Node("c")}, t.TempDir(), f.Config
	oldKey, newKey, oldToken, newToken := rig.NewKey(), rig.NewKey(), rig.NewKey(), rig.NewKey()
	tokenFile := func(n *fleet.Node) string { return filepath.Join(dir, n.Name) }
	give := func(n *fleet.Node, keys, tokens string) {
		f.Config = common + fmt.Sprintf("gossip: {keys: [%s]}\n", keys)
		n.Configure(f.Config)
		if err := os.WriteFile(tokenFile(n), []byte(tokens), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	start := func(n *fleet.Node, keys, tokens string, flags ...string) {
		give(n, keys, tokens)
		n.Start(fleet.Options{Disk: true, Flags: append(flags, "--admin-token-file", tokenFile(n))})
	}
	reload := func(n *fleet.Node, keys, tokens string) {
		give(n, keys, tokens)
		n.Reload(f.Config)
	}
	awaitSame := func(token string, keys int) {
		for _, n := range nodes {
			f.Await(n.Name+" sees the same secrets at all nodes", func() bool {
				out, _ := n.Run("members", "--token-file", f.File(token))
				return strings.Count(out, ": the same at all nodes") == 2 && strings.Count(out, "also accepted") == keys-1
			})
		}
	}
	opens := func(n *fleet.Node, token string) bool {
		return send(http.MethodGet, "http://"+n.AdminAddress+"/metrics", "", "Authorization", "Bearer "+token) == http.StatusOK
	}

	for _, n := range nodes {
		start(n, oldKey, oldToken, "--bootstrap")
	}
	f.AwaitReady(nodes...)
	url := startNginxBalancer(t, f, nodes)
	ctx, stop := context.WithCancel(t.Context())
	clients := outcomes{seen: map[string]int{}}
	defer clients.running.Wait()
	defer stop()
	clients.every(ctx, 50*time.Millisecond, http.MethodPost, url, "/short")
	clients.every(ctx, 100*time.Millisecond, http.MethodGet, url, "/tight")
	clients.every(ctx, 700*time.Millisecond, http.MethodGet, url, "/long")
	_ = rig.Sleep(ctx, 5*time.Second) // until each node has long responses in flight

	// Node a gets the new secrets by a restart, while its peers lack them. The other nodes get them
	// by a reload.
	bothKeys, bothTokens := newKey+", "+oldKey, oldToken+"\n"+newToken
	restart := func(n *fleet.Node, keys, tokens string) {
		if code := n.Stop(2 * time.Minute); code != 0 {
			t.Errorf("%s exits with %d", n.Name, code)
		}
		start(n, keys, tokens)
		f.AwaitReady(n)
	}
	restart(nodes[0], bothKeys, bothTokens)
	reload(nodes[2], bothKeys, bothTokens)
	restart(nodes[1], bothKeys, bothTokens)
	awaitSame(oldToken, 2)
	awaitSame(newToken, 2)
	reload(nodes[0], newKey, newToken)
	restart(nodes[2], newKey, newToken)
	reload(nodes[1], newKey, newToken)
	awaitSame(newToken, 1)
	for _, n := range nodes {
		if opens(n, oldToken) || !opens(n, newToken) {
			t.Errorf("%s must take the new token alone", n.Name)
		}
	}

	stop()
	clients.running.Wait()
	t.Log(clients.seen)
	for _, want := range []string{"/short 200", "/long 200", "/tight 200", "/tight 429"} {
		if clients.seen[want] == 0 {
			t.Errorf("no client saw %s", want)
		}
		delete(clients.seen, want)
	}
	if len(clients.seen) > 0 {
		t.Errorf("clients saw errors that the limit did not cause: %v, at %v", clients.seen, clients.errors)
	}
}
