package share

import (
	"encoding/binary"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/varint"
	"github.com/subak-io/subak/internal/core/demand"
	"github.com/subak-io/subak/internal/core/local"
)

// Traffic writes and reads the measured traffic in gossip rows.
//
// The traffic that operators see for a peer is normally estimated from the peer's demand. That
// estimate is wrong for budgets whose demand depends on the bucket level, as it does during bursts,
// or omits repeats or a tenant's excess. So gossip rows carry the measured traffic of those budgets,
// for display only.
//
// The row's extension field has three varints per class: an index for the budget and class, the
// admitted rate, and the refused rate.
type Traffic struct {
	node *local.Node
	set  *Set
}

// trafficMax is the size of the extension field, in bytes, at which no further class is added.
const trafficMax = 128

func trafficPlace(section, class int) uint64 {
	return uint64(section*allocator.MaxClasses + class)
}

// AppendPart appends this node's traffic to a row's extension field.
func (tr *Traffic) AppendPart(now int64, dst []byte) []byte {
	end := len(dst) + trafficMax
	for _, b := range tr.set.awake {
		omitsRefusals := b.Pressure.Repeats != nil || b.Pressure.Tenants != 0
		if !b.FollowsLevel() && !b.HasBursts() && !omitsRefusals {
			continue
		}
		for k := 0; k < b.Classes() && len(dst) < end; k++ {
			t := b.Traffic(now, k)
			for _, x := range [...]uint64{trafficPlace(b.Index, k), uint64(max(t.Admitted, 0)), uint64(max(t.Refused, 0))} {
				dst = binary.AppendUvarint(dst, x)
			}
		}
	}
	return dst
}

// OfPeer returns the traffic of a class in a peer's newest row, if the row has it. Like the
// demand whose estimate it replaces, it may come from a row of another epoch.
func (tr *Traffic) OfPeer(id ledger.NodeID, b *Budget, class int) (demand.Traffic, bool) {
	row, part := tr.node.PeerPart(id, ledger.TagTraffic)
	if part == nil {
		return demand.Traffic{}, false
	}
	section := tr.node.Ledger.PeerSection(id, b.Index)
	if section < 0 || len(row.Sections[section].Demand) != b.Classes() {
		return demand.Traffic{}, false
	}
	return findTraffic(part, trafficPlace(section, class))
}

func findTraffic(part []byte, place uint64) (demand.Traffic, bool) {
	r := varint.Reader{Rest: part}
	number := func() uint64 { return r.Uint(uint64(ledger.MaxRate)) }
	for len(r.Rest) > 0 {
		at, t := number(), demand.Traffic{Admitted: allocator.Rate(number()), Refused: allocator.Rate(number())}
		if at == place && !r.Failed {
			return t, true
		}
	}
	return demand.Traffic{}, false
}
