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
	"github.com/subak-io/subak/internal/model/api"
)

// Cluster controls the machines on which a plan runs. Only Transport and the methods that return
// an address are called concurrently.
type Cluster interface {
	// Start starts a node, and returns once its ports are open. In config, $LISTENER and
	// $LIMIT_API are placeholders for the node's addresses.
	Start(machine int, config string)
	// Reload makes a running node load a new configuration.
	Reload(machine int, config string)
	// Stop sends SIGTERM to all the given nodes simultaneously, and waits for them to exit.
	Stop(nodes history.Set)
	Kill(nodes history.Set)
	Pause(machine int, paused bool)
	// Cut blocks or unblocks gossip traffic in one direction between two nodes.
	Cut(from, to int, cut bool)
	// Drop makes the network lose the given percentage of all datagrams.
	Drop(percent int)
	// FillDisk makes all writes to a running node's data directory fail, until it is called with
	// false or the node ends.
	FillDisk(machine int, full bool)
	// HangDisk makes all writes to a running node's data directory block, until it is called with false
	// or the node ends. The writes then take effect.
	HangDisk(machine int, hangs bool)
	// Replace gives a machine on which no node runs a new node name and a new address.
	Replace(machine int)
	// Move gives a machine a new address, or with back its first one. A running node keeps running.
	Move(machine int, back bool)
	// Block sets the protocols that a firewall blocks on the way to a machine's gossip port.
	Block(machine int, udp, tcp bool)
	// DataDir returns the path of a machine's data directory. The path may change when the node is
	// killed.
	DataDir(machine int) string

	// Transport returns an HTTP transport for the nodes' listener and admin addresses. A request
	// fails with syscall.ECONNREFUSED if nothing listens on its address.
	Transport() http.RoundTripper
	Listener(machine int) (address string)
	LimitAPI(machine int) (address string)
	Admin(machine int) (address string)
	// ServeBackend returns the URL at which the nodes reach the handler.
	ServeBackend(h http.Handler) (url string)
}

// run is the state of a plan that is being executed. Its methods are called only by the goroutine
// that injects the faults.
type run struct {
	*Plan
	cluster  Cluster
	log      *recorder
	clients  *clients
	operator *operator
	backend  string
	rand     *rand.Rand
	began    time.Time

	keys      []string            // the gossip keys in the nodes' configuration
	backups   map[int][]diskImage // by machine, oldest first
	snapshots []snapshot
	running   history.Set // includes paused nodes
	paused    history.Set
	probes    []context.CancelFunc // by machine: cancels the polling of its readiness
	probing   sync.WaitGroup
}

// Run executes a plan, and returns the recorded history. It leaves the nodes running. An error
// indicates a failure of the test environment, not of the product.
func Run(p *Plan, c Cluster) (*history.History, error) {
	r := startRun(p, c)
	err := r.steps()
	r.end()
	return r.log.result(), err
}

// startRun bootstraps the plan's cluster.
func startRun(p *Plan, c Cluster) *run {
	log := &recorder{history: history.History{Setup: p.Setup}}
	r := &run{
		Plan: p, began: time.Now(), cluster: c, log: log, rand: rand.New(rand.NewPCG(p.Seed, 41)), operator: &operator{cluster: c, log: log, setup: p.Setup},
		backend: c.ServeBackend(provider{log}), backups: map[int][]diskImage{}, probes: make([]context.CancelFunc, p.Nodes),
	}
	r.clients = newClients(p, r.operator)
	r.keys = []string{r.newKey()}
	r.start(p.All(), true)
	return r
}

// end stops the clients and the readiness probes.
func (r *run) end() {
	r.clients.stop()
	r.ended(r.All())
	r.probing.Wait()
}

func (r *run) steps() error {
	for i, s := range r.Steps {
		if s.Rush {
			r.clients.rush(r.rand, s.Nodes)
		}
		if err := r.step(s); err != nil {
			return fmt.Errorf("%s: %w", s.Action, err)
		}
		if s.Action == Settle && r.Lasts > 0 && time.Since(r.began) >= r.Lasts {
			r.clients.stop()
			return r.settle(1)
		}
		if i == 0 {
			r.clients.start() // only after the first step, which waits for the cluster to settle
		}
		r.clients.expect(s.Wait)
		time.Sleep(s.Wait)
		if s.Wait > 5*time.Second {
			r.operator.lookForAlarms(r.running &^ r.paused) // an alarm may clear when the fault ends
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
	case ScaleIn:
		r.stop(s.Nodes)
		r.log.event(history.ScaledIn, s.Nodes, "")
	case ScaleOut:
		r.log.event(history.ScaledOut, s.Nodes, "")
		r.start(s.Nodes, false)
	case FillDisk, FreeDisk:
		r.fillDisk(s.Nodes, s.Action == FillDisk)
	case HangDisk, ThawDisk:
		r.hangDisk(s.Nodes, s.Action == HangDisk)
	case Replace:
		r.replace(s.Nodes)
	case Move, MoveBack:
		r.move(s.Nodes, s.Action == MoveBack)
	case BlockUDP, BlockTCP, Unblock:
		r.block(s)
	case Measure:
		r.measure(s.Nodes)
	case ExpectDiskAlarm:
		r.operator.expectCause(s.Nodes, api.AlarmDisk)
	case ExpectNetworkAlarm:
		r.operator.expectCause(s.Nodes, api.AlarmNetwork)
	case Pause, Resume:
		r.pause(s.Nodes, s.Action == Pause)
	case Cut, CutOut, CutIn, Heal:
		r.cut(s)
	case DropPackets:
		r.log.event(history.Separated, r.operator.members(), "by the loss of packets")
		r.cluster.Drop(5 + int(s.Choice%30))
	case DropNone:
		r.log.event(history.Rejoined, r.operator.members(), "")
		r.cluster.Drop(0)
	case BackUp:
		return r.backUp()
	case LoseDisk, OldDisk, DamageDisk:
		return r.harmDisk(s)
	case SaveSnapshot:
		r.save(r.anyMember())
	case RestoreSnapshot:
		r.restore(r.anyMember(), s.Choice)
	case RotateKey:
		r.rotateKey()
	case FoundAgain:
		return r.foundAgain(s.Nodes, s.Choice)
	case Settle:
		return r.settle(s.Choice)
	}
	return nil
}

func (r *run) anyMember() int { return r.operator.anyMember(r.rand) }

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

// awaitReady waits until the nodes are ready. Like a real rolling deployment, it gives up after a
// timeout, because another fault may keep a node unready.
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
	r.paused &^= nodes
	if paused {
		r.paused |= nodes
		r.log.event(history.Paused, nodes, "")
	} else {
		r.log.event(history.Rejoined, nodes, "")
	}
	for machine := range nodes.Each {
		r.cluster.Pause(machine, paused)
	}
}

func (r *run) cut(s Step) {
	note := fmt.Sprintf("(%s %s)", s.Action, s.To)
	switch {
	case s.Action == Heal:
		r.log.event(history.Rejoined, s.Nodes, note)
	case s.Nodes|s.To == r.operator.members():
		r.log.event(history.Separated, s.Nodes, note)
	default: // a partial cut has no minority side, so both ends count as separated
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

// foundAgain kills all nodes, and bootstraps a new cluster on the given machines. It empties
// their disks, and those of the machines that were scaled in.
// In half of the cases it also generates a new gossip key.
func (r *run) foundAgain(nodes history.Set, choice uint64) error {
	r.kill(r.running)
	note := ""
	if choice>>8%2 == 0 {
		r.keys = []string{r.newKey()}
		note = "with a new gossip key"
	}
	r.log.event(history.FoundedAgain, nodes, note)
	for machine := range (nodes | r.log.scaledIn()).Each {
		if err := diskImage(nil).write(r.cluster.DataDir(machine)); err != nil {
			return err
		}
	}
	r.start(nodes, true)
	return nil
}

// settle waits for the cluster to settle, and then reads the counts, the bill and the alarms. If
// the cluster is stuck, the operator bootstraps it again, as the manual instructs.
func (r *run) settle(choice uint64) error {
	if why := r.operator.awaitSettled(); why != "" {
		r.log.event(history.Stuck, 0, why)
		r.operator.lookForAlarms(r.operator.members())
		if err := r.foundAgain(r.operator.members(), choice); err != nil {
			return err
		}
		if why := r.operator.awaitSettled(); why != "" {
			return fmt.Errorf("a new cluster does not start: %s", why)
		}
	}
	r.log.event(history.Settled, 0, "")
	r.operator.awaitNoFalseAlarm()
	r.operator.expectClockAlarm()
	r.clients.pollAgain(r.rand)
	r.readAll()
	if alarmed := r.operator.lookForAlarms(r.operator.members()); alarmed != 0 && choice%2 == 0 {
		r.operator.acceptLosses(alarmed)
	}
	return nil
}

// readAll reads the count of every used key, the exports and the bill, each from a random node.
func (r *run) readAll() {
	time.Sleep(time.Millisecond) // gives the readings a later timestamp than the preceding event
	keys := r.clients.usedKeys()
	if r.Lasts > 0 { // a long run has too many keys to show each one, and its exports still cover all
		keys = some(r.rand, keys, 20)
	}
	for _, k := range keys {
		if k.limit.Small() {
			r.operator.showKey(r.anyMember(), k.limit, k.name)
		}
	}
	r.operator.readBill(r.anyMember())
	for _, l := range history.Invoiced() {
		r.operator.export(r.anyMember(), l, "this", r.clients.keysOf(l))
		if time.Now().UTC().Month() != r.began.UTC().Month() {
			r.operator.export(r.anyMember(), l, "last", r.clients.keysOf(l))
		}
	}
}
