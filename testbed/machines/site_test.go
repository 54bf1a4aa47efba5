//go:build linux && (machines || sick)

package machines

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/nameserver"
	"github.com/subak-io/subak/testbed/wan"
)

const (
	limit = 30 // requests/s
	// seedName resolves to the running machines.
	seedName = "nodes.test:7946"
	patience = 2 * time.Minute
)

func TestMain(m *testing.M) {
	fleet.Main(m, wan.Isolate, nameserver.UseFirstHost, func() error {
		rig.RaisePriority() // the session ends with the tests
		return nil
	})
}

// site is a network of machines. Its first host has DNS, the origin and the clients.
type site struct {
	t        *testing.T
	net      *wan.Net
	outside  *wan.Host
	machines []*machine
	origin   *origin
	near     []*machine // from the next cut on, these have no delay between each other

	mu sync.Mutex // guards the addresses and states of the machines
}

// newSite returns a site with machines named a, b and so on, on which nothing runs yet.
func newSite(t *testing.T, machines int) *site {
	names := []string{"outside"}
	for i := range machines {
		names = append(names, fmt.Sprintf("%c%s", 'a'+i%26, strings.Repeat("x", i/26)))
	}
	s := &site{t: t}
	var err error
	s.net, err = wan.New(wan.Config{Hosts: names})
	s.must(err)
	t.Cleanup(func() { s.net.Close() })
	s.outside = s.net.Hosts()[0]
	for _, h := range s.net.Hosts()[1:] {
		m := &machine{Machine: fleet.NewMachine(t, h.Name, h), site: s, host: h, address: h.V4}
		m.Timeout = 20 * time.Second
		s.machines = append(s.machines, m)
	}
	nameserver.Start(t, s.outside, func(string) []netip.Addr { return s.running(s.machines) })
	s.origin = s.newOrigin(9000)
	s.cut()
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// running returns the addresses of those machines that have a process.
func (s *site) running(machines []*machine) (addresses []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range machines {
		if m.up {
			addresses = append(addresses, m.address)
		}
	}
	return addresses
}

// init runs subak init for the machines, and gives each its files and its command. It returns the
// machine on which subak init ran.
func (s *site) init(machines []*machine, flags ...string) (workstation *fleet.Machine) {
	return s.initJob(machines, append([]string{"--limit", fmt.Sprint(limit, "/s")}, flags...)...)
}

// initJob is init for jobs that take no limit.
func (s *site) initJob(machines []*machine, flags ...string) (workstation *fleet.Machine) {
	var nodes []string
	for _, m := range machines {
		nodes = append(nodes, m.Name+"="+m.host.V4.String())
	}
	workstation = fleet.NewMachine(s.t, "workstation", nil)
	common := []string{"--nodes", strings.Join(nodes, ","), "--backend", s.origin.url}
	for i, line := range workstation.Init(s.t, append(common, flags...)...).Starts() {
		machines[i].CopyFrom(s.t, workstation)
		machines[i].node = machines[i].Daemon(line)
	}
	return workstation
}

// bootstrap starts a cluster on the machines, and waits until all are its members.
func (s *site) bootstrap(machines []*machine, flags ...string) {
	s.t.Helper()
	for _, m := range machines {
		m.start(flags...)
	}
	for _, m := range machines {
		m.awaitStatus(patience, "ready     yes", fmt.Sprintf("%d of %[1]d nodes live", len(machines)))
	}
}

// cut separates the given machines from all others. All machines still reach the first host.
func (s *site) cut(side ...*machine) {
	hosts := s.net.Hosts()
	among := func(machines []*machine, i int) bool {
		return slices.ContainsFunc(machines, func(m *machine) bool { return m.host == hosts[i] })
	}
	s.net.Set(func(src, dst int, r *wan.Rule) {
		if src != 0 && dst != 0 {
			*r = wan.Rule{Delay: 5 * time.Millisecond, Block: among(side, src) != among(side, dst)}
		}
		if among(s.near, src) && among(s.near, dst) {
			r.Delay = 0
		}
	})
}
