package frontends

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/drive"
)

const (
	host    = "127.0.0.1"
	grace   = 3 * time.Second  // time for a server to exit after SIGTERM
	timeout = 10 * time.Second // for a request that is not measured
)

// harness owns the processes of one case.
type harness struct {
	bench   *Bench
	rig     *rig.Rig
	gen     *drive.Remote
	orders  []io.Closer // closing one makes its generator exit
	servers []server    // one per contender
	backend string      // address of the backend behind nginx or HAProxy
	roots   string      // if set, the file with the certificates that the next node trusts
}

// server is a process that is measured.
type server struct {
	process  *rig.Process
	addr     string
	target   int           // index of its target in the load generator
	node     *rig.Node     // nil for other servers
	keys     uint32        // if set, the number of keys that requests cycle through
	requests *drive.Target // if set, replaces the target of the case, for a server with another protocol
	beside   *server       // a companion process, such as a proxy's node; its CPU time counts too
	children []int         // the IDs of its worker processes, whose CPU time counts too
}

// opener returns the Open function of a case. That function starts a load generator and the
// contenders, and connects the generator to each as t describes.
func (r *harness) opener(t drive.Target, contenders ...contender) func(context.Context) (func(), error) {
	return func(ctx context.Context) (closed func(), err error) {
		b := r.bench
		*r = harness{bench: b}
		if r.rig, err = rig.New("bench-peers-"); err != nil {
			return nil, err
		}
		if r.gen, err = r.generator(); err != nil {
			r.rig.Close(0)
			return nil, err
		}
		for _, v := range contenders {
			if err := r.startContender(ctx, t, v); err != nil {
				r.close()
				return nil, fmt.Errorf("%s: %w", v.name, err)
			}
		}
		return r.close, nil
	}
}

// generator starts a load generator.
func (r *harness) generator() (*drive.Remote, error) {
	b := r.bench
	in, out, err := r.rig.Pipe(b.launch("the load generator", b.Place.Rest, b.Self, "drive"))
	if err != nil {
		return nil, err
	}
	r.orders = append(r.orders, in)
	return drive.NewRemote(out, in), nil
}

// startContender starts a contender, connects the load generator to it, and warms up both.
func (r *harness) startContender(ctx context.Context, t drive.Target, v contender) error {
	s, err := v.start(ctx, r)
	if err != nil {
		return err
	}
	if s.requests != nil {
		t = *s.requests
	}
	t.Addr, t.Keys = s.addr, cmp.Or(s.keys, t.Keys)
	if s.target, err = r.gen.Dial(t); err != nil {
		return err
	}
	r.servers = append(r.servers, s)
	_, err = r.gen.Drive(drive.Order{Index: s.target, Span: 2 * r.bench.Scale.Batch})
	return err
}

func (r *harness) close() {
	for _, o := range r.orders {
		o.Close()
	}
	r.rig.Close(grace)
}

// launch describes a process that is pinned to the given cores.
func (b *Bench) launch(name string, cpus []int, path string, args ...string) rig.Launch {
	argv := b.Place.Command(b.Self, cpus, path, args...)
	return rig.Launch{Name: name, Path: argv[0], Args: argv[1:]}
}

// cores returns the cores for a backend, or else those for the servers under test.
func (b *Bench) cores(backend bool) []int {
	if backend {
		return b.Place.Rest
	}
	return b.Place.Server
}

// baseline starts one of this program's baseline servers and reads its listen address.
func (r *harness) baseline(ctx context.Context, kind string, args ...string) (s server, err error) {
	b := r.bench
	s.process, s.addr, err = r.rig.StartAndReadLine(ctx, b.launch(kind, b.cores(kind == "backend" || kind == "distant"), b.Self, append([]string{"serve", kind}, args...)...))
	return s, err
}

// node starts a node and waits until it is ready. text configures its frontend, with LISTEN as a
// placeholder for the address. tenants, unless empty, configures the tenants of its first class.
func (r *harness) node(ctx context.Context, tenants, text string) (server, error) {
	return r.nodeWithLimit(ctx, unreachedLimit, tenants, text)
}

func (r *harness) nodeWithLimit(ctx context.Context, perSecond int, tenants, text string) (server, error) {
	ports, err := rig.FreePorts(host, 3)
	if err != nil {
		return server{}, err
	}
	n, err := r.rig.Node("subak", ports[1], timeout)
	if err != nil {
		return server{}, err
	}
	if err := n.Configure(nodeFile(ports[2], ports[1], ports[0], perSecond, tenants, text)); err != nil {
		return server{}, err
	}
	return r.launchNode(ctx, n, ports[0])
}

// launchNode starts a configured node whose frontend is at addr, and waits until it is ready.
func (r *harness) launchNode(ctx context.Context, n *rig.Node, addr string) (server, error) {
	l := r.bench.launch("", r.bench.Place.Server, r.bench.Node, "run", "--config", n.File, "--bootstrap")
	l.Dir = filepath.Dir(n.File) // subak init writes relative paths
	if r.roots != "" {
		l.Env = append(os.Environ(), "SSL_CERT_FILE="+r.roots)
	}
	if err := n.Launch(l); err != nil {
		return server{}, err
	}
	return server{process: n.Process(), addr: addr, node: n}, n.Process().Await(ctx, "readiness", n.Ready)
}

func nodeFile(gossip, admin, frontend string, perSecond int, tenants, text string) string {
	if tenants != "" {
		tenants = ", tenants: " + tenants
	}
	return fmt.Sprintf(nodeText, gossip, admin, perSecond, tenants) + strings.ReplaceAll(text, "LISTEN", frontend)
}

// unreachedLimit is a number of requests per second that no load reaches.
const unreachedLimit = 10_000_000

// nodeText configures a single node.
const nodeText = `cluster: {name: peers, single: true, data_dir: ""}
node: {name: here}
gossip: {listen: %q, profile: local, tick: 200ms, term: 2s}
admin: {listen: %q}
log: {level: warn}
nodes: [{name: here}]
budgets:
  - name: origin
    limit: %d/s
    classes: [{name: confirmed, reserve: 60%%%s}, {name: uncleared, reserve: 40%%}]
`
