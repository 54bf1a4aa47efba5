package nodes

import (
	"context"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// Cluster is the machines on which a plan runs. Only Transport and the addresses are used concurrently.
type Cluster interface {
	// Start starts a node, and returns once its addresses are open. In the file, $LISTENER stands for the
	// address of its listener.
	Start(machine int, config string)
	// Reload gives a running node another file.
	Reload(machine int, config string)
	// Stop sends SIGTERM to the nodes at once, and waits for their end.
	Stop(nodes history.Set)
	Kill(nodes history.Set)
	Pause(machine int, paused bool)
	// Cut blocks or opens the gossip of one node to another.
	Cut(from, to int, cut bool)
	// Drop makes the network lose that percentage of all datagrams.
	Drop(percent int)
	// DataDir returns the directory of a machine. It may change when the node is killed.
	DataDir(machine int) string

	// Transport reaches the addresses. It fails with syscall.ECONNREFUSED if nothing listens.
	Transport() http.RoundTripper
	Listener(machine int) (address string)
	Admin(machine int) (address string)
	// ServeBackend returns the URL at which the nodes reach the handler.
	ServeBackend(h http.Handler) (url string)
}

// run is one plan in progress. Its methods are called by one goroutine, which causes the faults.
type run struct {
	*Plan
	cluster  Cluster
	log      *recorder
	clients  *clients
	operator *operator
	backend  string
	rand     *rand.Rand

	keys      []string            // the gossip keys in the file
	backups   map[int][]diskImage // by machine, oldest first
	snapshots []snapshot
	running   history.Set // paused nodes too
	paused    history.Set
	probes    []context.CancelFunc // by machine: ends the wait for its readiness
	probing   sync.WaitGroup
}

// Run carries out a plan, and returns what happened. The nodes still run afterwards. An error is a
// failure of the machine, not of the product.
func Run(p *Plan, c Cluster) (*history.History, error) {
	log := &recorder{history: history.History{Setup: p.Setup}}
	r := &run{
		Plan: p, cluster: c, log: log, rand: rand.New(rand.NewPCG(p.Seed, 41)), operator: &operator{cluster: c, log: log, setup: p.Setup},
		backend: c.ServeBackend(provider{log}), backups: map[int][]diskImage{}, probes: make([]context.CancelFunc, p.Nodes),
	}
	r.clients = newClients(p, r.operator)
	r.keys = []string{r.newKey()}
	r.start(p.All(), true)
	err := r.steps()
	r.clients.stop()
	r.ended(p.All())
	r.probing.Wait()
	return log.result(), err
}

func (r *run) steps() error {
	for i, s := range r.Steps {
		if err := r.step(s); err != nil {
			return fmt.Errorf("%s: %w", s.Action, err)
		}
		if i == 0 {
			r.clients.start() // the first step lets the cluster settle
		}
		r.clients.expect(s.Wait)
		if time.Sleep(s.Wait); s.Wait > 5*time.Second {
			r.operator.lookForAlarms(r.running &^ r.paused) // one may end with the fault
		}
	}
	return nil
}

func (r *run) step(s Step) error {
	switch s.Action {
	case Start:
		r.start(s.Nodes, false)
	case AwaitReady:
		r.awaitReady(s.Nodes)
	case Stop:
		r.stop(s.Nodes)
	case Kill:
		r.kill(s.Nodes)
	case Pause, Resume:
		r.pause(s.Nodes, s.Action == Pause)
	case Cut, CutOut, CutIn, Heal:
		r.cut(s)
	case DropPackets:
		r.log.event(history.Separated, r.All(), "by the loss of packets")
		r.cluster.Drop(5 + int(s.Choice%30))
	case DropNone:
		r.log.event(history.Rejoined, r.All(), "")
		r.cluster.Drop(0)
	case BackUp:
		return r.backUp()
	case LoseDisk, OldDisk, DamageDisk:
		return r.harmDisk(s)
	case SaveSnapshot:
		r.save(r.rand.IntN(r.Nodes))
	case RestoreSnapshot:
		r.restore(r.rand.IntN(r.Nodes), s.Choice)
	case RotateKey:
		r.rotateKey()
	case FoundAgain:
		return r.foundAgain(s.Nodes, s.Choice)
	case Settle:
		return r.settle(s.Choice)
	}
	return nil
}

func (r *run) newKey() string {
	key := make([]byte, 32)
	for i := range key {
		key[i] = byte(r.rand.Uint32())
	}
	return fmt.Sprintf("%q", base64.StdEncoding.EncodeToString(key))
}

func (r *run) start(nodes history.Set, bootstrap bool) {
	r.log.event(history.Started, nodes, "")
	for machine := range nodes.Each {
		r.cluster.Start(machine, r.config(r.keys, r.backend, bootstrap))
		ctx, cancel := context.WithCancel(context.Background())
		r.probes[machine] = cancel
		r.probing.Go(func() { r.operator.watchStart(ctx, machine) })
	}
	r.running |= nodes
}

// awaitReady gives up after a while, as a deploy does when another fault keeps the node from getting ready.
func (r *run) awaitReady(nodes history.Set) {
	for deadline := time.Now().Add(15 * time.Second); r.log.unready()&nodes != 0 && time.Now().Before(deadline); {
		time.Sleep(pollEvery)
	}
}

func (r *run) ended(nodes history.Set) {
	for machine := range nodes.Each {
		r.probes[machine]()
	}
	r.running &^= nodes
}

func (r *run) stop(nodes history.Set) {
	r.ended(nodes)
	r.log.event(history.Stopping, nodes, "")
	r.cluster.Stop(nodes)
	r.log.event(history.Stopped, nodes, "")
}

func (r *run) kill(nodes history.Set) {
	r.ended(nodes)
	r.log.event(history.Killed, nodes, "")
	r.cluster.Kill(nodes)
}

func (r *run) pause(nodes history.Set, paused bool) {
	if r.paused &^= nodes; paused {
		r.paused |= nodes
		r.log.event(history.Separated, nodes, "by a pause")
	} else {
		r.log.event(history.Rejoined, nodes, "")
	}
	for machine := range nodes.Each {
		r.cluster.Pause(machine, paused)
	}
}

func (r *run) cut(s Step) {
	switch note := fmt.Sprintf("(%s %s)", s.Action, s.To); {
	case s.Action == Heal:
		r.log.event(history.Rejoined, s.Nodes, note)
	case s.Nodes|s.To == r.All():
		r.log.event(history.Separated, s.Nodes, note)
	default: // neither end is the smaller side
		r.log.event(history.Separated, s.Nodes|s.To, note)
	}
	for a := range s.Nodes.Each {
		for b := range s.To.Each {
			if s.Action != CutIn {
				r.cluster.Cut(a, b, s.Action != Heal)
			}
			if s.Action != CutOut {
				r.cluster.Cut(b, a, s.Action != Heal)
			}
		}
	}
}

// rotateKey follows the manual: add the new key at all nodes, and then remove the old one.
func (r *run) rotateKey() {
	r.log.event(history.Noted, 0, "the gossip key is rotated")
	next := r.newKey()
	for _, keys := range [][]string{{next, r.keys[0]}, {next}} {
		r.keys = keys
		for machine := range r.running.Each {
			r.cluster.Reload(machine, r.config(keys, r.backend, false))
		}
		time.Sleep(2 * time.Second)
	}
}

// foundAgain ends all nodes, and repeats the first start on some machines, with empty disks. Half of
// the operators also make a new gossip key.
func (r *run) foundAgain(nodes history.Set, choice uint64) error {
	r.kill(r.running)
	note := ""
	if choice>>8%2 == 0 {
		r.keys, note = []string{r.newKey()}, "with a new gossip key"
	}
	r.log.event(history.FoundedAgain, nodes, note)
	for machine := range nodes.Each {
		if err := diskImage(nil).write(r.cluster.DataDir(machine)); err != nil {
			return err
		}
	}
	r.start(nodes, true)
	return nil
}

// settle waits for the cluster. If it is stuck, the operator does what the manual says, and founds it again.
func (r *run) settle(choice uint64) error {
	if why := r.operator.awaitSettled(); why != "" {
		r.log.event(history.Stuck, 0, why)
		if err := r.foundAgain(r.All(), choice); err != nil {
			return err
		}
		if why := r.operator.awaitSettled(); why != "" {
			return fmt.Errorf("a new cluster does not start: %s", why)
		}
	}
	r.log.event(history.Settled, 0, "")
	r.readAll()
	if alarmed := r.operator.lookForAlarms(r.All()); alarmed != 0 && choice%2 == 0 {
		r.operator.acceptLosses(alarmed)
	}
	return nil
}

// readAll reads every count and the bill, each at any node.
func (r *run) readAll() {
	time.Sleep(time.Millisecond) // the readings are then later than the event before them
	for _, k := range r.clients.usedKeys() {
		r.operator.showKey(r.rand.IntN(r.Nodes), k.limit, k.name)
	}
	if !r.Mixed {
		r.operator.readBill(r.rand.IntN(r.Nodes))
	}
}
