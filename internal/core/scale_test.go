package core

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// largeCluster returns a configuration with the given numbers of nodes and classes.
func largeCluster(nodes, classes int) *epoch.Document {
	d := &epoch.Document{Cluster: "wide"}
	spec := allocator.Spec{Budget: allocator.Rate(classes) * 1000 * allocator.Unit}
	for i := range nodes {
		d.Nodes = append(d.Nodes, epoch.Node{Name: fmt.Sprintf("n%03d", i), Weight: 1})
		spec.Weights = append(spec.Weights, 1)
	}
	for k := range classes {
		spec.Classes = append(spec.Classes, allocator.ClassSpec{
			Name: fmt.Sprintf("c%02d", k), Reservation: 1000 * allocator.Unit, Lend: allocator.Whole, Borrow: allocator.Unlimited, Protect: allocator.Whole,
		})
	}
	d.Budgets = []epoch.Budget{{Name: "wide", Unit: "/s", Burst: time.Second, Spec: spec}}
	return d
}

// mailbox delivers packets between cores at the end of each tick.
type mailbox struct {
	name  string
	sent  *[][2]any // publisher's name, packet
	drops map[string]int
}

func (m mailbox) Publish(packet []byte, _ bool) {
	*m.sent = append(*m.sent, [2]any{m.name, append([]byte(nil), packet...)})
}
func (m mailbox) Spread(packet []byte)                 { m.Publish(packet, false) }
func (m mailbox) SendTo(_ string, packet []byte) error { m.Publish(packet, false); return nil }
func (m mailbox) Save(ledger.Stored) error             { return nil }
