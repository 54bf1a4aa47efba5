package keylimits

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/cluster/peer"
)

// secretsCounter is a network that only counts the packets with secrets.
type secretsCounter struct{ packets atomic.Int64 }

func (c *secretsCounter) OnExpress(func(string, []byte)) {}

func (c *secretsCounter) SendExpress(_ string, packet []byte) bool {
	if peer.Channel(packet[0]) == peer.Secrets {
		c.packets.Add(1)
	}
	return true
}

func TestALargeClusterRepeatsAnUnchangedSecretLessOften(t *testing.T) {
	for _, test := range []struct {
		members               int
		atTheStart, inAMinute int64 // broadcasts
	}{{3, 20, 60}, {24, 4, 12}, {100, 2, 4}, {300, 2, 4}} {
		inWorld(t, func(w *world) {
			w.members = nil
			for i := range test.members {
				w.members = append(w.members, fmt.Sprint("n", i))
			}
			n, network := w.add(Deps{Name: "n0"}), new(secretsCounter)
			n.deps.Mux.Connect(network)
			n.Apply(w.setting())
			expect := func(during time.Duration, want int64) {
				network.packets.Store(0)
				time.Sleep(during)
				if got := network.packets.Load() / int64(test.members-1); got < want-1 || got > want+2 {
					w.t.Errorf("%d members: %d broadcasts in %v, want about %d", test.members, got, during, want)
				}
			}
			expect(time.Duration(proposalTimeout), test.atTheStart)
			time.Sleep(time.Second)
			expect(time.Minute, test.inAMinute)
		})
	}
}

func TestSeveralSecretsAreRepeatedEverySecondInAnyCluster(t *testing.T) {
	if got := time.Duration(broadcastInterval(300, 2, false)); got != time.Second {
		t.Errorf("got %v, want a second", got)
	}
}

func TestAMemberOfALargeClusterMayMissOneBroadcast(t *testing.T) {
	members := make([]string, 300)
	interval := time.Duration(broadcastInterval(len(members), 1, false)).Milliseconds()
	for silence, want := range map[int64]bool{2 * interval: true, 3 * interval: false} {
		s := secretSet{list: []secretEntry{{}}}
		s.recordMemberSecret(0, "peer", s.current().Value)
		s.update(silence, "self", members)
		if _, known := s.memberSecrets["peer"]; known != want {
			t.Errorf("after %d ms, its secret is known: %t", silence, known)
		}
	}
}
