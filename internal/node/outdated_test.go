package node

import (
	"encoding/binary"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/base/protocol"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// fixedMeta is a memberlist delegate that only states metadata.
type fixedMeta []byte

func (m fixedMeta) NodeMeta(int) []byte           { return m }
func (fixedMeta) NotifyMsg([]byte)                {}
func (fixedMeta) GetBroadcasts(int, int) [][]byte { return nil }
func (fixedMeta) LocalState(bool) []byte          { return nil }
func (fixedMeta) MergeRemoteState([]byte, bool)   {}

// joinWithoutNumber makes a bare memberlist with these flags join the seed, in place of the node that s describes.
func joinWithoutNumber(t *testing.T, s setup, seed *testNode, flags byte) *memberlist.Memberlist {
	t.Helper()
	cfg, err := config.Parse(s.name, []byte(s.yaml()))
	if err != nil {
		t.Fatal(err)
	}
	c := memberlist.DefaultLocalConfig()
	c.Name, c.Label, c.SecretKey, c.LogOutput = s.name, cfg.Cluster.Name, seed.node.gossip.Keys()[0], io.Discard
	c.Transport = networkOf(t).host(cfg).Gossip
	c.Delegate = fixedMeta(append(binary.BigEndian.AppendUint64([]byte{1}, seed.node.gossip.Fingerprint()), flags, 0, 0, 0, 0))
	list, err := memberlist.Create(c)
	if err == nil {
		_, err = list.Join([]string{seed.node.gossip.Addr()})
	}
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// refusesAsOutdated reports whether the node's status and log name the peer, and give the way.
func (l *testNode) refusesAsOutdated(peer string) bool {
	named := func(m api.Member) bool { return m.Name == peer && strings.Contains(m.Note, protocol.OutdatedAdvice) }
	s := l.status()
	return slices.ContainsFunc(s.Members, named) && strings.Contains(s.Reason, protocol.OutdatedAdvice) && strings.Contains(l.logged.String(), protocol.OutdatedAdvice)
}

func TestANodeCountsNoKeysWhileHalfOfTheMembersAreOutdated(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		start := func(s setup) *testNode { return beginText(t, s, s.onlyKeyLimits("5/min")) }
		a := start(setup{name: "a", dir: t.TempDir()})
		b := setup{name: "b", dir: t.TempDir(), seed: a.node.gossip.Addr()}
		upgraded := start(b)
		awaitKeyLimit(t, "5/min", a, upgraded)

		for _, s := range []setup{{name: "stranger", roster: []string{"a", "stranger"}}, {name: "c"}} {
			old := joinWithoutNumber(t, s, a, 63)
			defer old.Shutdown()
			eventually(t, "a refuses "+s.name, func() bool { return a.refusesAsOutdated(s.name) })
			time.Sleep(time.Second)
			if !a.status().Ready || !a.node.keys.CanCount() {
				t.Errorf("%s stops the counting of a majority", s.name)
			}
		}

		upgraded.end()
		time.Sleep(time.Minute)
		old := joinWithoutNumber(t, b, a, 63)
		eventually(t, "a stops counting", func() bool { return !a.node.keys.CanCount() && !a.status().Ready })
		_ = old.Shutdown()
		time.Sleep(time.Minute)
		if a.node.keys.CanCount() {
			t.Error("a counts without the counts on b's disk")
		}
		awaitKeyLimit(t, "5/min", a, start(b))
	})
}

// rowFrame returns a gossip frame with a later copy of a peer's last row, which has the given extension fields.
func (l *testNode) rowFrame(peer string, fields ledger.Tagged) []byte {
	frames := make(chan []byte)
	l.node.calls <- func(t loop.Turn) {
		defer close(frames)
		row, dir := *l.node.rowOf(peer), ledger.NewDirectory()
		row.Seq, row.Tagged, row.Only, row.Heard = row.Seq+1, fields, nil, nil
		for id := range t.Core.Names() {
			dir.Intern(t.Core.NodeName(ledger.NodeID(id)))
		}
		record, err := epoch.Decode(t.Core.Epoch().ID, t.Core.Epoch().Body, dir)
		if err != nil {
			l.t.Error(err)
			return
		}
		packet, _, err := wire.NewEncoder(record.Epoch.Root, dir, wire.NewVectors()).Row(&row, record.Epoch)
		if err != nil {
			l.t.Error(err)
		}
		const version, kindRow = 1, 1
		head := append(binary.BigEndian.AppendUint64([]byte{version, kindRow}, record.Epoch.Root), 0, 0, byte(len(peer)))
		frames <- slices.Concat(head, []byte(peer), packet)
	}
	return <-frames
}

func TestInAClusterWithOnlyBudgetsARowShowsThatAPeerIsOutdated(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := cluster(t)
		a := nodes[0]
		nodes[2].end()
		time.Sleep(10 * time.Second)
		c := joinWithoutNumber(t, setup{name: "c"}, a, protocol.GossipFlags)
		defer c.Shutdown()
		to := c.Members()[slices.IndexFunc(c.Members(), func(n *memberlist.Node) bool { return n.Name == "a" })]
		for _, outdated := range []bool{false, true} {
			var fields ledger.Tagged
			if !outdated {
				fields = fields.With(ledger.TagSource, []byte{protocol.ReadsPins})
			}
			if err := c.SendBestEffort(to, a.rowFrame("c", fields)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
			if got := a.refusesAsOutdated("c"); got != outdated {
				t.Errorf("after a row with the fields %v, c is refused: %v", fields, got)
			}
		}
	})
}
