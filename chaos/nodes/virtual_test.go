package nodes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/apiserver"
	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/cluster/witness"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/node"
)

// virtual is a [Cluster] inside a synctest bubble. Its processes are calls of node.Run.
type virtual struct {
	t         *testing.T
	plan      *Plan
	root      string // parent of the data directories
	log       slog.Handler
	net       *network
	transport *http.Transport
	backend   http.Handler
	kube      *apiserver.Fake
	began     time.Time
	name      func(machine int) string
	load      func(machine int, text string) *config.Config
	programs  map[int]string // of the machines that embed their node

	dirs      []string   // by machine
	replaced  []int      // by machine: how often it got a new name
	processes []*process // each machine's most recent process
	starts    int
	exited    sync.WaitGroup

	mu        sync.Mutex
	addresses []string // each machine's gossip address; written under mu
	moves     int
}

type process struct {
	*memnet.Endpoint
	pod       string
	node      *node.Node // set when Start returns
	terminate context.CancelFunc
	reload    chan os.Signal
	done      chan struct{}
	diskFull  atomic.Bool                   // the node cannot save, and says so in its exit status
	thawed    atomic.Pointer[chan struct{}] // while the disk hangs: closed when it responds again
	file      *config.Config                // guarded by virtual.mu
}

func newVirtual(t *testing.T, p *Plan, root string, log slog.Handler) *virtual {
	v := &virtual{t: t, plan: p, root: root, log: log, net: newNetwork(p.Seed), began: time.Now(), processes: make([]*process, p.Nodes)}
	v.name, v.load, v.replaced = v.currentName, v.parse, make([]int, p.Nodes)
	v.transport = &http.Transport{DialContext: v.net.Dial, DisableCompression: true, MaxIdleConnsPerHost: 4}
	v.kube = apiserver.New(v.pods)
	for machine := range p.Nodes {
		v.dirs = append(v.dirs, filepath.Join(root, history.Name(machine)))
		v.addresses = append(v.addresses, gossipAddress(machine))
	}
	v.check(os.WriteFile(filepath.Join(root, "token"), []byte("token"), 0o600))
	return v
}

func (v *virtual) check(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

func (v *virtual) Transport() http.RoundTripper { return v.transport }
func (v *virtual) DataDir(machine int) string   { return v.dirs[machine] }
func (*virtual) Listener(machine int) string    { return fmt.Sprintf("127.0.0.%d:80", 1+machine) }
func (*virtual) LimitAPI(machine int) string    { return apiAddress(machine) }
func (*virtual) Admin(machine int) string       { return fmt.Sprintf("127.0.0.%d:81", 1+machine) }

func (v *virtual) ServeBackend(h http.Handler) string {
	v.backend = h
	return "http://10.0.1.1"
}

func (v *virtual) parse(machine int, text string) *config.Config {
	seeds := fmt.Sprintf("nodes.internal:%d", gossipPort)
	if !v.plan.SeedsByName {
		var all []string
		for other := range v.plan.Nodes {
			all = append(all, gossipAddress(other))
		}
		seeds = strings.Join(all, `", "`)
	}
	if v.plan.Nodes > 1 && !strings.Contains(text, "seeds:") {
		text = strings.Replace(text, "gossip: {", `gossip: {seeds: ["`+seeds+`"], `, 1)
	}
	if v.plan.Disks {
		text = strings.Replace(text, "cluster: {", fmt.Sprintf("cluster: {data_dir: %q, ", v.dirs[machine]), 1)
	}
	if v.replaced[0] > 0 {
		text = strings.Replace(text, "founder: a", "founder: "+v.name(0), 1)
	}
	text = strings.Replace(text, "$LIMIT_API", v.LimitAPI(machine), 1)
	text = strings.Replace(text, "$LISTENER", v.Listener(machine), 1) + fmt.Sprintf("node: {name: %s}\nadmin: {listen: %q}\n", v.name(machine), v.Admin(machine))
	cfg, err := config.Parse("subak.yaml", []byte(text))
	v.check(err)
	return cfg
}

func (v *virtual) Start(machine int, text string) {
	v.starts++
	cfg := v.load(machine, text)
	p := &process{pod: fmt.Sprintf("%s-%d", v.name(machine), v.starts), reload: make(chan os.Signal, 1), done: make(chan struct{}), file: cfg}
	v.mu.Lock()
	p.Endpoint, v.processes[machine] = v.net.Attach(v.addresses[machine]), p
	v.mu.Unlock()
	started := make(chan struct{})
	options := node.Options{
		Log: slog.New(v.log).With("process", p.pod), Reload: p.reload, Program: v.programs[machine],
		Started: func(n *node.Node) {
			p.node = n
			close(started)
		},
		Load: func() (*config.Config, error) {
			v.mu.Lock()
			defer v.mu.Unlock()
			return p.file, nil
		},
		Host: node.Host{
			Clock: clock.NewVirtual(time.Duration(1+machine)*time.Hour + time.Since(v.began)), BootID: history.Name(machine), Gossip: p.Endpoint, Lookup: v.lookup,
			Wall: v.wallClock(machine), Awake: func() { p.AwaitAwake(context.Background()) },
			Listen: p.Listen, Disk: p.awaitDisk,
			Backends: direct{p.Endpoint, v.backend}, Witness: witness.OpenVia(direct{p.Endpoint, v.kube}, cfg.Cluster.Name, p.pod, v.root),
		},
	}
	var ctx context.Context
	ctx, p.terminate = context.WithCancel(context.Background())
	v.exited.Go(func() {
		defer close(p.done)
		defer p.Kill()
		if err := node.Run(ctx, cfg, options); err != nil && !errors.Is(err, memnet.ErrKilled) && !p.diskFull.Load() && p.thawed.Load() == nil {
			v.t.Errorf("%s has failed: %v\n%s", p.pod, err, v.plan)
		}
	})
	select {
	case <-started:
	case <-p.done:
	}
}

// wallClock returns the clock by which a machine's key limits tell the month.
func (v *virtual) wallClock(machine int) func() time.Time {
	if machine != history.SkewedMachine {
		return time.Now
	}
	return func() time.Time { return time.Now().Add(v.plan.Skew) }
}

func (v *virtual) Reload(machine int, text string) {
	p, cfg := v.processes[machine], v.load(machine, text)
	v.mu.Lock()
	p.file = cfg
	v.mu.Unlock()
	p.reload <- syscall.SIGHUP
}

func (v *virtual) Stop(nodes history.Set) {
	for machine := range nodes.Each {
		v.processes[machine].terminate()
	}
	for machine := range nodes.Each {
		select {
		case <-v.processes[machine].done:
		case <-time.After(3 * time.Minute):
			v.t.Fatalf("%s does not stop\n%s", history.Name(machine), v.plan)
		}
		v.FillDisk(machine, false)
		v.HangDisk(machine, false)
	}
}

// Kill simulates a crash, since goroutines cannot be killed. It disconnects each node, and switches
// its machine to a copy of the data directory taken at this moment. It then fails a listener, so
// that the old node exits without leaving the cluster gracefully.
func (v *virtual) Kill(nodes history.Set) {
	synctest.Wait() // afterwards a file is half written only if its writer is blocked
	for machine := range nodes.Each {
		v.copyDisk(machine)
	}
	v.discard(nodes)
}

// crash is Kill for one machine, which need not fit in a [history.Set].
func (v *virtual) crash(machine int) {
	synctest.Wait()
	v.copyDisk(machine)
	v.processes[machine].discard()
}

func (v *virtual) copyDisk(machine int) {
	v.FillDisk(machine, false)
	image, err := readDisk(v.dirs[machine])
	v.dirs[machine] += "+"
	v.check(errors.Join(err, image.write(v.dirs[machine])))
	// A node ignores this file if it is a copy, which it would not be after a real crash.
	if name := filepath.Join("keys", "counts.parts"); image[name] != nil {
		original, link := filepath.Join(strings.TrimSuffix(v.dirs[machine], "+"), name), filepath.Join(v.dirs[machine], name)
		v.check(errors.Join(os.Remove(link), os.Link(original, link)))
	}
}

func (v *virtual) discard(nodes history.Set) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for machine := range nodes.Each {
		v.processes[machine].discard()
	}
}

func (p *process) discard() {
	if p != nil {
		p.Kill()
		p.thaw()
	}
}

// FillDisk moves the data directory aside and puts a file in its place, so that every attempt to
// create a file fails. A file system that is really full would need root.
func (v *virtual) FillDisk(machine int, full bool) {
	if v.processes[machine].diskFull.Swap(full) == full {
		return
	}
	synctest.Wait()
	dir := v.dirs[machine]
	if full {
		v.check(errors.Join(os.Rename(dir, dir+".full"), os.WriteFile(dir, nil, 0o600)))
	} else {
		v.check(errors.Join(os.Remove(dir), os.Rename(dir+".full", dir)))
	}
}

func (v *virtual) HangDisk(machine int, hangs bool) {
	p := v.processes[machine]
	if hangs {
		p.thawed.CompareAndSwap(nil, new(make(chan struct{})))
	} else if p.thaw() {
		synctest.Wait() // lets the late writes land
	}
}

func (p *process) awaitDisk() {
	if thawed := p.thawed.Load(); thawed != nil {
		<-*thawed
	}
}

// thaw ends a hang of the disk, and reports whether there was one.
func (p *process) thaw() bool {
	thawed := p.thawed.Swap(nil)
	if thawed != nil {
		close(*thawed)
	}
	return thawed != nil
}

func (v *virtual) Pause(machine int, paused bool) { v.processes[machine].Pause(paused) }

func (v *virtual) Cut(from, to int, cut bool) {
	v.net.Change(func() { v.net.cut[[2]string{gossipAddress(from), gossipAddress(to)}] = cut })
}

func (v *virtual) Drop(percent int) { v.net.Change(func() { v.net.loss = percent }) }

func (v *virtual) currentName(machine int) string {
	if n := v.replaced[machine]; n > 0 {
		return fmt.Sprint(history.Name(machine), n)
	}
	return history.Name(machine)
}

func (v *virtual) Replace(machine int) {
	v.replaced[machine]++
	v.Move(machine, false)
}

func (v *virtual) Move(machine int, back bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	address := gossipAddress(machine)
	if !back {
		v.moves++
		address = fmt.Sprintf("10.%d.0.%d:%d", v.moves, 1+machine, gossipPort)
		v.net.Change(func() { v.net.first[address] = gossipAddress(machine) })
	}
	v.addresses[machine] = address
	if p := v.processes[machine]; !p.Killed() {
		p.Move(address)
	}
}

func (v *virtual) Block(machine int, udp, tcp bool) {
	v.net.Change(func() { v.net.noUDP[gossipAddress(machine)], v.net.noTCP[gossipAddress(machine)] = udp, tcp })
}

// close stops all processes, and waits for their remaining goroutines to exit.
func (v *virtual) close() {
	for _, p := range v.processes {
		p.discard()
	}
	v.exited.Wait()
	v.transport.CloseIdleConnections()
	time.Sleep(2 * time.Minute)
}

// lookup simulates the DNS of a headless Kubernetes Service: it returns the addresses of all
// running nodes.
func (v *virtual) lookup(context.Context, string) (addresses []netip.Addr, _ error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, address := range v.addresses {
		if v.net.Endpoint(address) != nil {
			addresses = append(addresses, netip.MustParseAddrPort(address).Addr())
		}
	}
	return addresses, nil
}

func (v *virtual) pods() (names []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, p := range v.processes {
		if p != nil && !p.Killed() {
			names = append(names, p.pod)
		}
	}
	return names
}

// direct is an HTTP transport that passes one process's requests straight to a handler, without a
// connection. A handler whose bodies are too large to buffer also implements http.RoundTripper.
type direct struct {
	from    *memnet.Endpoint
	handler http.Handler
}

func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	if !d.from.AwaitAwake(r.Context()) {
		return nil, syscall.ECONNRESET
	}
	if streaming, ok := d.handler.(http.RoundTripper); ok {
		return streaming.RoundTrip(r)
	}
	w := httptest.NewRecorder()
	d.handler.ServeHTTP(w, r)
	if r.Body != nil {
		_, _ = io.Copy(io.Discard, r.Body)
		_ = r.Body.Close()
	}
	response := w.Result()
	response.Request, response.ContentLength = r, int64(w.Body.Len())
	return response, nil
}

func (direct) CloseIdleConnections() {}
