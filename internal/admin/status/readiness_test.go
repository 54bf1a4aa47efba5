package status

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// The rosters of a lone node.
const (
	single  = "cluster: {name: c, data_dir: data, single: true}\nnodes: [{name: a}]"
	ofThree = "cluster: {name: c, data_dir: data}\nnodes: [{name: a}, {name: b}, {name: c}]\ngossip: {seeds: ['10.0.0.2:7946']}"
)

// loneNode is the real core of node a, whose peers never send anything. It is its own outbox.
type loneNode struct {
	Facts
	reporter *Reporter
	diskErr  error
}

func (*loneNode) Publish([]byte, bool)        {}
func (*loneNode) Spread([]byte)               {}
func (*loneNode) SendTo(string, []byte) error { return nil }
func (n *loneNode) Save(ledger.Stored) error  { return n.diskErr }

// startLoneNode returns the node just after a start without saved state, which the peers in its roster must confirm.
func startLoneNode(t *testing.T, roster string, diskErr error) *loneNode {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cfg, err := config.Parse("a.yaml", []byte("node: {name: a}\nbudgets: [{name: api, limit: 90/s}]\n"+roster))
	must(err)
	n := &loneNode{Facts: Facts{Config: cfg, File: cfg}, reporter: NewReporter(slog.New(slog.DiscardHandler)), diskErr: diskErr}
	n.Gossip, err = gossip.New(gossip.Config{
		Cluster: "c", Name: "a", Listen: "10.0.0.1:7946", Transport: memnet.New(1).Attach("10.0.0.1:7946"),
		Key: func([]byte) (string, [2]uint64, bool) { return "", [2]uint64{}, false },
	}, slog.New(slog.DiscardHandler), nil)
	must(err)
	t.Cleanup(func() { _ = n.Gossip.Close() })
	names, doc := ledger.NewDirectory(), cfg.Document()
	first, err := epoch.Root(doc, names)
	must(err)
	doc.Canonical()
	n.Core, err = core.New(core.Config{
		Self: "a", Inc: 1, Tick: cfg.Gossip.Tick, GapMin: cfg.Gossip.Tick, Term: cfg.Gossip.Term, Live: cfg.LiveFor(), EpsPPM: int64(cfg.Protocol.Eps),
		Guard: cfg.Protocol.Guard, Bootstrap: cfg.Cluster.Single, Durable: true, CountDrop: func(string) {},
		NewIncarnation: func(floor uint64) (uint64, error) { return floor + 1, nil },
	}, n, names, first, doc, n.Now)
	must(err)
	return n
}

// after runs the node's decision loop, and returns its status.
func (n *loneNode) after(d time.Duration) *api.Status {
	for range d / n.Config.Gossip.Tick {
		n.Now += int64(n.Config.Gossip.Tick)
		n.Core.Turn(n.Now, uint64(n.Now/1e6), false)
		n.reporter.Watch(n.Facts)
	}
	return n.reporter.Status(n.Facts, func(string) bool { return false })
}

func alarmKinds(s *api.Status) (kinds []api.AlarmKind) {
	for _, a := range s.Alarms {
		kinds = append(kinds, a.Kind)
	}
	return kinds
}

func TestReadinessNamesTheCauseBeforeItsSymptoms(t *testing.T) {
	full, firewall := errors.New("no space"), fault.New("a firewall")
	provisional := func(f *Facts) { f.Provisional, f.Lineage.Stopped = true, fault.New("no configuration") }
	for _, c := range []struct {
		name, roster string
		disk         error
		edit         func(*Facts)
		ready        bool
		reason       string // its start
	}{
		{"a single node", single, nil, func(*Facts) {}, true, "single node"},
		{"it is leaving", single, nil, func(f *Facts) { f.Leaving = true }, false, "leaving"},
		{"another component", single, nil, func(f *Facts) { f.Unready = fault.New("no keys") }, false, "no keys"},
		{"no configuration", single, nil, provisional, false, "no configuration"},
		{"no peer has confirmed it", ofThree, nil, func(*Facts) {}, false, "restart not confirmed"},
		{"a firewall", ofThree, nil, func(f *Facts) { f.NetworkFault = firewall }, false, "a firewall. Meanwhile: restart not confirmed"},
		{"a full disk", ofThree, full, func(*Facts) {}, false, "quarantine after the start, until the state is saved: cannot save the durable state in data:"},
		{"a disk that hangs", single, full, func(f *Facts) { f.DiskHangs = true }, true, "cannot save the durable state in data, because the disk hangs"},

		{"a pause that explains the peers' silence", ofThree, nil, func(f *Facts) { f.Starved = time.Minute }, false, "this process has just stood still for 1m0s"},
		{"a short pause", ofThree, nil, func(f *Facts) { f.Starved = time.Second }, false, "restart not confirmed"},
		{"a pause without peers", single, nil, func(f *Facts) { f.Starved = time.Minute }, true, "single node"},

		{"key limits, while other nodes may have capacity", ofThree, nil, func(f *Facts) { f.ServesKeys = true }, false, "restart not confirmed"},
		{"key limits, while it regroups", ofThree, nil, func(f *Facts) { f.ServesKeys, f.Lineage.Regrouping = true, true }, true, "serving only key limits; for budgets, restart"},
		{"only budgets, while it regroups", ofThree, nil, func(f *Facts) { f.Lineage.Regrouping = true }, false, "restart not confirmed"},
	} {
		n := startLoneNode(t, c.roster, c.disk)
		n.after(5 * time.Second)
		c.edit(&n.Facts)
		if s := n.after(0); s.Ready != c.ready || !strings.HasPrefix(s.Reason, c.reason) {
			t.Errorf("%s: got %v, %q", c.name, s.Ready, s.Reason)
		}
	}
}

func TestANodeThatHasLostAllPeersIsReadyUnlessItsFileSaysOtherwise(t *testing.T) {
	n := startLoneNode(t, single, nil)
	n.after(5 * time.Second)
	for _, whenIsolated := range []bool{true, false} {
		n.Config.Admin.ReadyWhenIsolated = whenIsolated
		for join, want := range map[api.JoinState]bool{api.Joined: true, api.LostPeers: whenIsolated} {
			if ready, reason := n.reporter.view(n.Facts).readiness(join); ready != want {
				t.Errorf("%s, with ready_when_isolated: %v: got %v, %q", join, whenIsolated, ready, reason)
			}
		}
	}
}

func TestOnlyAWorkingMemberRaisesTheAlarmForUnreachablePeers(t *testing.T) {
	for _, c := range []struct {
		name, roster string
		disk         error
		edit         func(*Facts)
		want         []api.AlarmKind
	}{
		{"a member", ofThree, nil, func(*Facts) {}, []api.AlarmKind{api.AlarmUnreachable}},
		{"the network's alarm comes first", ofThree, nil, func(f *Facts) { f.Alarms = []api.Alarm{{Kind: api.AlarmNetwork}} }, []api.AlarmKind{api.AlarmNetwork, api.AlarmUnreachable}},
		{"a full disk", ofThree, errors.New("no space"), func(*Facts) {}, []api.AlarmKind{api.AlarmDisk}},
		{"a node that leaves", ofThree, nil, func(f *Facts) { f.Leaving = true }, nil},
		{"a node without a configuration", ofThree, nil, func(f *Facts) { f.Provisional = true }, nil},
	} {
		n := startLoneNode(t, c.roster, c.disk)
		c.edit(&n.Facts)
		if got := alarmKinds(n.after(7 * time.Second)); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

// Its peers may be well, and forgetting a running node would let the cluster exceed its limits.
func TestANodeWithAFaultOfItsOwnGivesNoAdviceOnAbsentPeers(t *testing.T) {
	for _, c := range []struct {
		network fault.Fault
		disk    error
		want    string
	}{
		{fault.Fault{}, nil, "Half of the nodes or more cannot be removed"},
		{fault.New("a firewall"), nil, "Repair this node's network first"},
		{fault.Fault{}, errors.New("no space"), "First of all, cannot save"},
	} {
		n := startLoneNode(t, ofThree, c.disk)
		n.NetworkFault, n.Prefilled.Keys = c.network, &api.KeyCounter{Conserved: &api.IdleParts{}}
		s := n.after(5 * time.Second)
		if got := s.Keys.Conserved.Remedy.Advice; !strings.HasPrefix(got, c.want) {
			t.Errorf("for the key limits: got %q, want %q", got, c.want)
		}
		namesTheFix := func(idle api.Idle) bool {
			return slices.Contains(idle.Nodes, "b") && strings.Contains(idle.Fix, c.want)
		}
		if !slices.ContainsFunc(s.Budgets[0].Idle, namesTheFix) {
			t.Errorf("for the budget: got %+v, want %q for b", s.Budgets[0].Idle, c.want)
		}
	}
}
