package doors

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/drive"
)

const (
	host    = "127.0.0.1"
	grace   = 3 * time.Second  // for a server that is told to end
	timeout = 10 * time.Second // for a request that is not measured
)

// stage is the processes of one case.
type stage struct {
	bench   *Bench
	rig     *rig.Rig
	gen     *drive.Remote
	order   io.Closer // the generator ends when it is closed
	backend string    // address of the one behind nginx or HAProxy
}

// server is a process that is measured.
type server struct {
	process *rig.Process
	addr    string
	node    *rig.Node // nil for other servers
	beside  *server   // the node of a proxy; its CPU time counts too
}

// open starts a generator and no server.
func (b *Bench) open() (*stage, error) {
	r, err := rig.New("bench-peers-")
	if err != nil {
		return nil, err
	}
	in, out, err := r.Pipe(b.launch("the load generator", b.Place.Rest, b.Self, "drive"))
	if err != nil {
		r.Close(0)
		return nil, err
	}
	return &stage{bench: b, rig: r, gen: drive.NewRemote(out, in), order: in}, nil
}

func (r *stage) close() {
	r.order.Close()
	r.rig.Close(grace)
}

// launch describes a process that is bound to some cores.
func (b *Bench) launch(name string, cpus []int, path string, args ...string) rig.Launch {
	argv := b.Place.Command(b.Self, cpus, path, args...)
	return rig.Launch{Name: name, Path: argv[0], Args: argv[1:]}
}

// cores returns those of the servers that are measured, or those of a backend.
func (b *Bench) cores(backend bool) []int {
	if backend {
		return b.Place.Rest
	}
	return b.Place.Server
}

// floor starts one of this program's own servers and waits for its address.
func (r *stage) floor(ctx context.Context, kind string, args ...string) (s server, err error) {
	b := r.bench
	s.process, s.addr, err = r.rig.Greet(ctx, b.launch(kind, b.cores(kind == "backend"), b.Self, append([]string{"serve", kind}, args...)...))
	return s, err
}

// node starts a node whose classes have no tenants.
func (r *stage) node(ctx context.Context, text string) (server, error) {
	return r.nodeOf(ctx, "", text)
}

// nodeOf starts a node and waits until it is ready. text configures its door, with LISTEN
// for the address. tenants, unless empty, configures those of its first class.
func (r *stage) nodeOf(ctx context.Context, tenants, text string) (server, error) {
	ports, err := rig.FreePorts(host, 3)
	if err != nil {
		return server{}, err
	}
	n, err := r.rig.Node("subak", ports[1], timeout)
	if err != nil {
		return server{}, err
	}
	if err := n.Configure(nodeFile(ports[2], ports[1], ports[0], tenants, text)); err != nil {
		return server{}, err
	}
	if err := n.Launch(r.bench.launch("", r.bench.Place.Server, r.bench.Node, "run", "--config", n.File, "--bootstrap")); err != nil {
		return server{}, err
	}
	return server{process: n.Process(), addr: ports[0], node: n}, n.Process().Await(ctx, "readiness", n.Ready)
}

func nodeFile(gossip, admin, door, tenants, text string) string {
	if tenants != "" {
		tenants = ", tenants: " + tenants
	}
	return fmt.Sprintf(nodeText, gossip, admin, tenants) + strings.ReplaceAll(text, "LISTEN", door)
}

// nodeText is a node that is alone and may spend more than anybody asks for.
const nodeText = `cluster: {name: peers, single: true}
node: {name: here}
gossip: {listen: %q, profile: local, tick: 200ms, term: 2s}
admin: {listen: %q}
log: {level: warn}
nodes: [{name: here}]
budgets:
  - name: origin
    limit: 10000000/s
    classes: [{name: confirmed, reserve: 60%%%s}, {name: uncleared, reserve: 40%%}]
`
