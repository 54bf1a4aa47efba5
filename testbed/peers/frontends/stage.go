package frontends

import (
	"cmp"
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

// harness is the processes of one case.
type harness struct {
	bench   *Bench
	rig     *rig.Rig
	gen     *drive.Remote
	order   io.Closer // the generator ends when it is closed
	servers []server  // by rival
	backend string    // address of the one behind nginx or HAProxy
}

// server is a process that is measured.
type server struct {
	process *rig.Process
	addr    string
	target  int       // its index in the generator
	node    *rig.Node // nil for other servers
	keys    uint32    // if set, it is asked for so many keys in turn
	beside  *server   // the node of a proxy; its CPU time counts too
}

// opener returns the Open of a case. It starts a generator and the rivals, and prepares each for t.
func (r *harness) opener(t drive.Target, contenders ...contender) func(context.Context) (func(), error) {
	return func(ctx context.Context) (closed func(), err error) {
		b := r.bench
		*r = harness{bench: b}
		if r.rig, err = rig.New("bench-peers-"); err != nil {
			return nil, err
		}
		in, out, err := r.rig.Pipe(b.launch("the load generator", b.Place.Rest, b.Self, "drive"))
		if err != nil {
			r.rig.Close(0)
			return nil, err
		}
		r.gen, r.order = drive.NewRemote(out, in), in
		for _, v := range contenders {
			if err := r.startContender(ctx, t, v); err != nil {
				r.close()
				return nil, fmt.Errorf("%s: %w", v.name, err)
			}
		}
		return r.close, nil
	}
}

// startContender starts a rival, connects the generator to it and warms both.
func (r *harness) startContender(ctx context.Context, t drive.Target, v contender) error {
	s, err := v.start(ctx, r)
	if err != nil {
		return err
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
func (r *harness) floor(ctx context.Context, kind string, args ...string) (s server, err error) {
	b := r.bench
	s.process, s.addr, err = r.rig.StartAndReadLine(ctx, b.launch(kind, b.cores(kind == "backend"), b.Self, append([]string{"serve", kind}, args...)...))
	return s, err
}

// node starts a node and waits until it is ready. text configures its door, with LISTEN
// for the address. tenants, unless empty, configures those of its first class.
func (r *harness) node(ctx context.Context, tenants, text string) (server, error) {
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

func nodeFile(gossip, admin, frontend, tenants, text string) string {
	if tenants != "" {
		tenants = ", tenants: " + tenants
	}
	return fmt.Sprintf(nodeText, gossip, admin, tenants) + strings.ReplaceAll(text, "LISTEN", frontend)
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
