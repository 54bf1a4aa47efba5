package tenant

import (
	"github.com/subak-io/subak/enforce/internal/repeat"
	"github.com/subak-io/subak/enforce/keyed"
)

// The fair order applies within a tenant too. Each key has a tag (the service that it has
// received), and the tenant has a front (the tag of its most-served keys). The same holds for the
// addresses of each key. To rank a request, its address's lag is added to its key's lag, and the
// key's lag to the tenant's. The request is charged to all three tags, so a key gains nothing by
// using more addresses, and a tenant gains nothing by using more keys.
//
// The requests of the anonymous tenant come from unrelated clients, so it has one more level on
// top: the names that FairConfig.Together has merged, and the addresses of requests without a name.

// Flow identifies a request's sender within its tenant: a key, an address and a priority. The keys
// of a tenant divide its fair share equally, and so do the addresses of a key. The zero value is no
// key and no address at normal priority. The lowest bits hold the priority, then come the key and the address.
type Flow uint64

const (
	keyShift, addressShift = 2, 33
	keyMask                = 1<<(addressShift-keyShift) - 1
)

// FlowOf returns the flow for a key and a priority. key is a hash, and priority is -1, 0 or 1.
func FlowOf(key uint64, priority int8) Flow { return Flow(key&keyMask<<keyShift | uint64(priority)&3) }

// From returns f with the client's address added. address is a hash, or 0 for none.
func (f Flow) From(address uint64) Flow { return f&(1<<addressShift-1) | Flow(address<<addressShift) }

func (f Flow) place() uint64 { return uint64(f >> keyShift) }

func (f Flow) key() uint64 { return f.place() & keyMask }

func (f Flow) address() uint64 { return uint64(f >> addressShift) }

func (f Flow) priority() int64 { return int64(int8(f<<6) >> 6) }

// nest is a request's position in the fair order within its tenant.
type nest struct {
	levels [3]level // the outermost first
	depth  int      // 0 if the tenant has only ever had one flow
	lag    int64    // the lag at the outermost level, including that level's shift
}

// level is one level of the fair order within a tenant: a member of a group, such as a key of a
// tenant or an address of a key.
type level struct {
	group, member uint64 // lookup keys in the table Fair.flows, for the group's front and the member's tag
	shift         int64  // the amount that the inner levels add to the member's lag
}

// senderOf hashes a request's tenant, key and address into one sender ID.
func senderOf(r *Request) uint64 { return repeat.Mix(r.Tenant^repeat.Mix(r.Flow.place(), 0), 0) }

// manyFlows is the value of account.flow once the tenant has used more than one flow (combination
// of key and client address).
const manyFlows = 1

// hasSeveralFlows records a request's flow, and reports whether the tenant has also used a
// different flow.
func (a *account) hasSeveralFlows(r *Request) bool {
	first := a.flow.Load()
	if first == manyFlows {
		return true
	}
	own := repeat.Mix(r.Tenant, 0) + uint64(r.Flow)
	if first == own || first == 0 && a.flow.CompareAndSwap(0, own) {
		return false
	}
	a.flow.Store(manyFlows)
	return true
}

// rank sets st.bonus, an offset to the tenant's position in the fair order, which ranks the
// requests of one tenant by key, address and priority.
func (f *Fair) rank(st *position, r *Request, again bool) {
	priority, n := r.Flow.priority()*st.window, &st.nest
	n.depth, n.lag = 0, 0
	if st.account == nil || !st.account.hasSeveralFlows(r) {
		st.bonus = priority / priorityParts
		if again {
			st.bonus -= st.window / priorityParts
		}
		return
	}
	if again { // a small penalty at the innermost level, so that an early retry yields only to its own sender's new requests
		n.lag = -st.step / 2
	}
	unrelated, parent := st.key == anonymous || r.Name == "", st.key
	if r.Name == "" {
		parent = n.descend(parent, r.Flow.address())
	} else if unrelated {
		parent = n.descend(parent, r.Tenant)
	}
	n.descend(n.descend(parent, r.Flow.key()), r.Flow.address())
	for i := n.depth - 1; i >= 0; i-- {
		if i == 0 && unrelated { // a priority must not give an advantage over unrelated anonymous clients
			n.lag = n.lag + priority/2
			priority = 0
		}
		n.levels[i].shift = clampAbs(innerLagGain*n.lag, st.window)
		n.lag = f.lagAt(&n.levels[i], st.window)
	}
	n.lag = clampAbs(n.lag, st.window/2)
	switch { // the offsets between priorities are so large that no lag can outweigh a lower priority
	case priority > 0:
		st.bonus = st.window*highEighths/8 + n.lag/highLagParts
	case priority < 0:
		st.bonus = -st.window*lowEighths/8 + n.lag/lowLagParts
	default:
		st.bonus = n.lag
	}
}

func clampAbs(x, maximum int64) int64 { return min(max(x, -maximum), maximum) }

// smallInside reports whether the request's flow (key and address) has received far less service
// than the other flows of its tenant, while the tenant itself is not far behind the other tenants.
func (f *Fair) smallInside(st *position) bool {
	return st.nest.depth > 0 && st.nest.lag >= f.farBehindLag(st) && st.lag-st.nest.lag < f.farBehindLag(st)
}

// descend appends the level of member id in the group parent. It returns the parent to pass for the
// next, inner level.
func (n *nest) descend(parent, id uint64) uint64 {
	group := repeat.Mix(parent, 0)
	member := repeat.Mix(group^id, 1)
	n.levels[n.depth] = level{group: group, member: member}
	n.depth++
	return member
}

func (f *Fair) lagAt(lv *level, window int64) int64 {
	front, tag := f.flows.Find(lv.group), f.flows.Find(lv.member)
	if front == nil || tag == nil {
		return window
	}
	return max(lagOf(tag.Value.Load()-uint64(lv.shift), front.Value.Load(), window), -window)
}

// chargeNest adds step to the service counters (tags) of a request's key and address. It is the
// only function that inserts into Fair.flows, so a flood of refused keys or addresses evicts
// nothing.
func (f *Fair) chargeNest(st *position, step int64, admission bool) {
	for _, lv := range st.nest.levels[:st.nest.depth] {
		// If the group's virtual time (its front) was evicted from the table, restart it at a
		// pseudo-random value. The members' old service counters (tags) are then far from that
		// value, so the members are treated as new.
		front := &f.slot(f.flows, lv.group, repeat.Mix(st.front, 0)).Value
		at, spared := front.Load(), max(lv.shift, 0)
		tag := &f.slot(f.flows, lv.member, at-unknownLag).Value
		if lag := advance(tag, at+uint64(lv.shift), st.window+spared, step); lag < 0 && admission {
			front.CompareAndSwap(at, at-uint64(lag))
		}
	}
}

// slot returns the table slot of a key. If the key has none, slot evicts the least recently used
// key and initialises the new slot to the value fresh.
func (f *Fair) slot(table *keyed.Tags, key, fresh uint64) *keyed.Tag {
	round := f.front.rounds.Load()
	slot := table.Find(key)
	if slot == nil {
		slot = table.Insert(key, fresh, func(t *keyed.Tag) int64 { return -int64(int32(round - t.Note())) })
	}
	table.SetNote(slot, key, round)
	return slot
}
