//go:build linux && hundred

package hundred

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/nameserver"
	"github.com/subak-io/subak/testbed/wan"
)

const (
	// seedName resolves to all machines, whether they run or not. So does the chart's Service, until Kubernetes
	// notices that a machine is lost.
	seedName = "nodes.test:7946"
	// pollEvery is the pause after a node was not yet in the awaited state. Only one node is polled at a time.
	pollEvery     = 250 * time.Millisecond
	progressEvery = 10 * time.Second
)

// cluster is a network of machines. Its first host has DNS and the origin.
type cluster struct {
	t        *testing.T
	net      *wan.LAN
	outside  *wan.Host
	machines []*machine
}

// machine is a host that runs one node.
type machine struct {
	*fleet.Machine
	host    *wan.Host
	node    *fleet.Daemon
	admin   *http.Client
	logFile string

	running atomic.Bool
	ready   atomic.Bool // a load balancer would send it visitors
}

func newCluster(t *testing.T, nodes int) *cluster {
	names := []string{"outside"}
	for i := range nodes {
		names = append(names, fmt.Sprintf("n%03d", i))
	}
	network, err := wan.NewLAN(names)
	must(t, err)
	t.Cleanup(func() { network.Close() })
	c := &cluster{t: t, net: network, outside: network.Hosts()[0]}
	var addresses []netip.Addr
	for _, h := range network.Hosts()[1:] {
		m := &machine{Machine: fleet.NewMachine(t, h.Name, h), host: h, logFile: filepath.Join(t.ArtifactDir(), h.Name+".log")}
		m.admin = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: h.DialContext, DisableKeepAlives: true}}
		t.Cleanup(m.Close) // before it prints its logs, which are too many; the flag -artifacts keeps them
		c.machines, addresses = append(c.machines, m), append(addresses, h.V4)
	}
	nameserver.Start(t, c.outside, func(string) []netip.Addr { return addresses })
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// flooded returns the machine that gets the flood. It keeps its power, and stays with the majority.
func (c *cluster) flooded() *machine { return c.machines[0] }

// install runs subak init with the binary older, which every second machine gets too.
func (c *cluster) install(j job, older string) {
	var nodes []string
	for _, m := range c.machines {
		nodes = append(nodes, m.Name+"="+m.host.V4.String())
	}
	workstation := fleet.NewMachine(c.t, "workstation", nil)
	workstation.Install(c.t, older)
	printed := workstation.Init(c.t, append([]string{"--nodes", strings.Join(nodes, ","), "--backend", "http://" + c.originAddress()}, j.initFlags...)...)
	if slices.Contains(j.initFlags, "--classes") { // no proxy stands before the nodes, so the visitors name their class
		file := regexp.MustCompile(`(?m)^    trusted_peers:.*\n`).ReplaceAllString(workstation.Read(c.t, "subak.yaml"), "")
		workstation.Write(c.t, "subak.yaml", file+"    trusted_peers: [0.0.0.0/0]\n")
	}
	for name, text := range j.files {
		workstation.Write(c.t, name, text)
	}
	for i, line := range printed.Starts() {
		m := c.machines[i]
		m.CopyFrom(c.t, workstation)
		// The flooded node, the origin and the network each do the work of many nodes, and would get an equal
		// part of the processors. So the other nodes yield to them. With one thread each, as under
		// a container's CPU limit, they do not spin while they look for work.
		if m != c.flooded() {
			line = "env GOMAXPROCS=1 nice -n 15 " + line
		}
		m.node = m.Daemon(strings.Replace(line, "2>subak.log", "2>>"+m.logFile, 1))
		if i%2 == 1 {
			m.Install(c.t, older)
		}
	}
}

func (c *cluster) originAddress() string { return c.outside.V4.String() + ":9000" }

func (c *cluster) start(machines []*machine) {
	for _, m := range machines {
		m.node.Start(c.t, "--gossip-seeds", seedName, "--gossip-tick", tick.String(), "--gossip-term", term().String())
		m.running.Store(true)
	}
}

// stop stops the nodes gracefully, all at once.
func (c *cluster) stop(machines []*machine) {
	c.checkNoCrash()
	var stopping sync.WaitGroup
	for _, m := range machines {
		m.withdraw()
		stopping.Go(func() {
			m.node.Stop(*patience)
			if code := m.node.Wait(); code != 0 {
				c.t.Errorf("%s exits with %d after SIGTERM; its log ends with:\n%s", m.Name, code, m.logTail())
			}
		})
	}
	stopping.Wait()
}

// cutPower drops all packets of the machines before it kills their nodes, so that no peer gets a FIN or a reset.
func (c *cluster) cutPower(machines []*machine) {
	c.checkNoCrash()
	lost := c.positions(machines)
	must(c.t, c.net.Cut(func(src, dst int) bool { return lost[src] || lost[dst] }))
	for _, m := range machines {
		m.withdraw()
		m.node.Kill()
	}
}

// separate cuts the links between side and the other machines, and restores all other links.
func (c *cluster) separate(side []*machine) {
	inside := c.positions(side)
	must(c.t, c.net.Cut(func(src, dst int) bool { return src != 0 && dst != 0 && inside[src] != inside[dst] }))
}

// positions returns the machines as a set of positions in the network.
func (c *cluster) positions(machines []*machine) map[int]bool {
	set := map[int]bool{}
	for _, m := range machines {
		set[slices.Index(c.net.Hosts(), m.host)] = true
	}
	return set
}

func (c *cluster) awaitReady(machines []*machine) {
	c.await(machines, func(m *machine) error {
		_, err := m.get("/readyz")
		m.ready.Store(err == nil)
		return err
	})
}

// awaitWhole waits until each node is ready and has had all others as live members.
func (c *cluster) awaitWhole() {
	c.await(c.machines, func(m *machine) error {
		s, err := m.status()
		switch live := len(liveMembers(s)); {
		case err != nil:
			return err
		case !s.Ready:
			return fmt.Errorf("it is not ready: %s", s.Reason)
		case live < len(c.machines):
			return fmt.Errorf("it has %d live members", live)
		case s.Keys != nil && (s.Keys.State != "serving" || s.Keys.Live < len(c.machines)):
			return fmt.Errorf("its key counter is %s, with %d live members", s.Keys.State, s.Keys.Live)
		}
		m.ready.Store(true)
		return nil
	})
}

// await waits until check has passed once for each machine.
func (c *cluster) await(machines []*machine, check func(*machine) error) {
	began, reported := time.Now(), time.Now()
	for _, m := range machines {
		for err := check(m); err != nil; err = check(m) {
			c.checkNoCrash()
			if time.Since(began) > *patience {
				status, _ := m.Run("subak", "status") // the output has any error
				c.t.Fatalf("after %v, the test still waits for %s: %v\n%s\nits log ends with:\n%s", *patience, m.Name, err, status, m.logTail())
			}
			if time.Since(reported) > progressEvery {
				c.t.Logf("after %.0f s, waiting for %s: %v", time.Since(began).Seconds(), m.Name, err)
				reported = time.Now()
			}
			time.Sleep(pollEvery)
		}
	}
}

func (c *cluster) checkNoCrash() {
	for _, m := range c.machines {
		if ended, err := m.node.Ended(); ended && m.running.Load() {
			c.t.Fatalf("%s has exited (%v); its log ends with:\n%s", m.Name, err, m.logTail())
		}
	}
}

// expectLost checks that the flooded node has none of the machines as a live member.
func (c *cluster) expectLost(machines []*machine) {
	s, err := c.flooded().status()
	must(c.t, err)
	live := liveMembers(s)
	c.t.Logf("%s has %d live members, and %d are within its reach", s.Node, len(live), len(c.machines)-len(machines))
	if i := slices.IndexFunc(machines, func(m *machine) bool { return slices.Contains(live, m.Name) }); i >= 0 {
		c.t.Errorf("%s is still among them", machines[i].Name)
	}
}

// expectVersions checks that every second node runs the given binary, and the others the one under test.
func (c *cluster) expectVersions(second string) {
	for i, m := range c.machines {
		running, err := os.Stat(fmt.Sprintf("/proc/%d/exe", m.node.PID()))
		must(c.t, err)
		path := []string{fleet.Binary(), second}[i%2]
		want, err := os.Stat(path)
		must(c.t, err)
		if !os.SameFile(running, want) {
			c.t.Fatalf("%s does not run %s", m.Name, path)
		}
	}
}

// withdraw stops new traffic to a node that is about to end.
func (m *machine) withdraw() {
	m.ready.Store(false)
	m.running.Store(false)
}

// get returns a page of the admin interface.
func (m *machine) get(path string) ([]byte, error) {
	r, err := m.admin.Get("http://127.0.0.1:7947" + path)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if r.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s responds %d: %.300s", path, r.StatusCode, strings.TrimSpace(string(body)))
	}
	return body, err
}

func (m *machine) status() (s api.Status, err error) {
	body, err := m.get("/v1/status")
	if err == nil {
		err = json.Unmarshal(body, &s)
	}
	return s, err
}

func liveMembers(s api.Status) (names []string) {
	for _, member := range s.Members {
		if member.Live || member.Self {
			names = append(names, member.Name)
		}
	}
	return names
}

func (m *machine) logTail() string {
	text, err := os.ReadFile(m.logFile)
	if err != nil {
		return err.Error()
	}
	return string(text[max(0, len(text)-3000):])
}
