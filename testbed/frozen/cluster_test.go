package frozen

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/chaos/nodes/apiserver"
	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/cluster/witness"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/node"
)

const backendAddress, kubernetesAddress = "127.0.0.1:80", "127.0.0.1:443"

// cluster runs the nodes of a case inside a synctest bubble, until the test ends.
type cluster struct {
	*Case
	t       *testing.T
	dir     string
	net     *memnet.Network
	log     lockedText
	reloads map[string]chan os.Signal // by node
	opened  map[string]api.Epoch      // with which each node has started
}

func startCluster(t *testing.T, c *Case, dir string) *cluster {
	cl := &cluster{Case: c, t: t, dir: dir, net: memnet.New(1), reloads: map[string]chan os.Signal{}, opened: map[string]api.Epoch{}}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(cl.log.String())
		}
		time.Sleep(2 * time.Minute) // the bubble cannot end before the timers of closed connections
	})
	backends, kube := cl.serve(backendAddress, cl.backend()), cl.serve(kubernetesAddress, cl.kubernetes())
	must(t, os.WriteFile(filepath.Join(dir, "token"), []byte("token"), 0o600))
	for _, n := range c.Nodes {
		cl.start(n, backends, witness.OpenVia(kube, "fleet", n.Name, dir))
	}
	return cl
}

func (cl *cluster) backend() http.Handler {
	mux := http.NewServeMux()
	for pattern, body := range cl.Backend {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", "application/json")
			io.WriteString(w, body)
		})
	}
	return mux
}

func (cl *cluster) kubernetes() http.Handler {
	var pods []string
	for _, n := range cl.Nodes {
		pods = append(pods, n.Name)
	}
	server := apiserver.New(func() []string { return pods })
	if objects := cl.Files[Kubernetes]; objects != nil {
		must(cl.t, server.UnmarshalJSON(objects))
	}
	return server
}

// serve returns a transport that takes the requests for any address to a handler, without TLS.
func (cl *cluster) serve(address string, handler http.Handler) *http.Transport {
	listener, err := cl.net.Listen(address)
	must(cl.t, err)
	server := &http.Server{Handler: handler}
	go server.Serve(listener)
	cl.t.Cleanup(func() { server.Close() })
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return cl.net.Dial(ctx, network, address)
	}
	return &http.Transport{DisableKeepAlives: true, DialContext: dial, DialTLSContext: dial}
}

func (cl *cluster) start(n Node, backends http.RoundTripper, pod *witness.Client) {
	files := []string{filepath.Join(cl.dir, "base.yaml"), filepath.Join(cl.dir, n.Name+".yaml"), cl.writeFlags(n)}
	load := func() (*config.Config, error) {
		return loadUpgraded(func() (*config.Config, error) { return config.Load(files, []string{}, nil) })
	}
	cfg, err := load()
	must(cl.t, err)
	endpoint, started, done := cl.net.Attach(n.Gossip), make(chan *node.Node, 1), make(chan struct{})
	cl.reloads[n.Name] = make(chan os.Signal)
	options := node.Options{
		Log: slog.New(slog.NewTextHandler(&cl.log, nil)).With("at", n.Name), Program: n.Program,
		Load: load, Reload: cl.reloads[n.Name], Started: func(n *node.Node) { started <- n },
		Host: node.Host{
			Clock: clock.NewVirtual(max(cl.Uptime, time.Minute)), BootID: cl.Boot,
			Gossip: endpoint, Listen: endpoint.Listen, Backends: backends, Witness: pod,
		},
	}
	go func() {
		defer close(done)
		if err := node.Run(cl.t.Context(), cfg, options); err != nil {
			cl.t.Errorf("%s ends with: %v", n.Name, err)
		}
	}()
	cl.t.Cleanup(func() {
		<-done
		endpoint.Kill()
	})
	select {
	case running := <-started:
		cl.opened[n.Name] = running.Status().Epoch
	case <-done:
		cl.t.FailNow()
	}
}

// writeFlags writes a file with the settings that the node had from its command line, and returns its path.
func (cl *cluster) writeFlags(n Node) string {
	state, dataDir, seeds := "existing", filepath.Join(cl.dir, n.Name), []string{}
	if cl.Files[Kubernetes] != nil {
		dataDir = ""
	}
	if cl.Bootstrap {
		state = "new"
	}
	for _, other := range cl.Nodes {
		if other != n {
			seeds = append(seeds, fmt.Sprintf("%q", other.Gossip))
		}
	}
	if len(seeds) == 0 {
		seeds = []string{`"127.0.0.1:1"`}
	}
	text := fmt.Sprintf("cluster: {state: %s, data_dir: %q}\nnode: {name: %s}\nadmin: {listen: %q}\ngossip: {listen: %q, seeds: [%s]}\n",
		state, dataDir, n.Name, n.Admin, n.Gossip, strings.Join(seeds, ", "))
	path := filepath.Join(cl.dir, n.Name+".flags.yaml")
	must(cl.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// checkEpoch checks and removes the epoch that a step names. A node must start with that one, but the members' first
// agreement on their file may follow it.
func (cl *cluster) checkEpoch(s Step) {
	status, _ := s.Want.(map[string]any)
	want, _ := status["epoch"].(map[string]any)
	if want["hash"] == nil {
		return
	}
	if got := cl.opened[s.Node]; want["hash"] != got.Hash || want["version"] != float64(got.Version) {
		cl.t.Errorf("%s starts with the epoch %+v, want %v", s.Node, got, want)
	}
	delete(want, "hash")
	delete(want, "version")
}

func (cl *cluster) reload(name, file string) {
	must(cl.t, os.Rename(filepath.Join(cl.dir, file), filepath.Join(cl.dir, name+".yaml")))
	cl.reloads[name] <- syscall.SIGHUP
}

// lockedText collects the logs of all nodes.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
