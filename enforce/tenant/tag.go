package tenant

import (
	"sync/atomic"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/keyed"
)

// position is the place of one request's tenant in its class's fair order. All distances are
// amounts of service, that is, admitted cost divided by weight.
type position struct {
	key     uint64
	tag     *keyed.Tag
	account *account      // nil if the tenant has none
	limit   *bucket.Group // the limit from the tenant's Rule, or nil
	sender  uint64        // see senderOf
	nest    nest
	weight  Weight
	front   uint64 // the class's virtual time when the position was computed
	step    int64  // the tag advance for the request's cost
	window  int64  // the maximum lag in a long busy period
	maxLag  int64  // the maximum lag now, including bonus
	bonus   int64  // the amount that the request's flow adds to the lag
	penalty int64  // by how much the sender has overspent its retry budget
	lag     int64  // distance behind the front, including bonus; negative for a lead
}

// lagOf returns how far a tenant's service counter (tag) is behind the virtual time (front), capped
// at window.
func lagOf(tag, front uint64, window int64) int64 {
	if lag := int64(front - tag); lag >= -2*leadMax && lag < window {
		return lag
	}
	return window
}

// locate fills in st with the position in the fair order of the tenant st.key and its sender
// st.sender. A new tenant is placed like one that has been idle.
func (f *Fair) locate(st *position, r *Request, again bool) {
	key, name := st.key, r.Name
	if key == anonymous {
		name = ""
	}
	st.front = f.front.at.Load()
	st.weight = UnitWeight
	st.penalty = 0
	if st.tag = f.tags.Find(key); st.tag == nil {
		st.tag = f.insert(key, st.front)
	}
	a, current := f.registry.noted(st.tag.Note(), key)
	if !current {
		var note uint32
		a, note = f.registry.find(a, key, name)
		f.tags.SetNote(st.tag, key, note)
	}
	st.account = a
	if a != nil {
		st.weight, st.limit = Weight(a.weight.Load()), a.limit.Load()
		if Weight(a.tagWeight.Load()) != st.weight {
			f.reweigh(st, r.Cost)
		}
	}
	st.step = stepOf(r.Cost, st.weight)
	st.window = f.front.window(st.front, stepOf(max(r.Cost, f.largest), st.weight))
	f.rank(st, r, again)
	st.maxLag = f.maxLag(st.front, st.window, st.bonus)
	st.lag = lagOf(st.tag.Value.Load()-uint64(st.bonus), st.front, st.maxLag)
	if f.cfg.RetryBudget > 0 {
		f.penalize(st)
	}
}

// unknownLag is the lag of a tag that was never charged.
const unknownLag = 1 << 62

// insert adds a tag (the counter of received service) for a new tenant. If the table's set is full,
// it evicts the tenant that has received least, because that tenant gains least from starting over.
// Tenants with an account are evicted last.
func (f *Fair) insert(key, front uint64) *keyed.Tag {
	return f.tags.Insert(key, front-unknownLag, func(t *keyed.Tag) int64 {
		worth := -lagOf(t.Value.Load(), front, leadMax)
		if i := t.Note() % maxAccounts; i != 0 && f.tags.Find(f.registry.account(uint64(i)).key.Load()) == t {
			worth += 4 * leadMax
		}
		return worth
	})
}

// reweigh handles a change in the weight of a tenant that has received more than its fair share.
// Service is counted as cost divided by weight, so reweigh rescales the tenant's excess to
// represent the same number of units as before.
func (f *Fair) reweigh(st *position, cost int64) {
	was, tag := st.account.tagWeight.Swap(int64(st.weight)), st.tag.Value.Load()
	if was == 0 {
		return
	}
	if int64(st.weight) > reweighFactor*was && f.front.stride.Load() > reweighFactor*stepOf(cost, st.weight) {
		f.front.shrink(was, int64(st.weight))
	}
	if lead := -lagOf(tag, st.front, 0); lead > 0 {
		st.tag.Value.CompareAndSwap(tag, st.front+uint64(min(scale(lead, was, int64(st.weight)), leadMax)))
	}
}

// advance adds step to a service counter (tag). It first raises a counter that is more than window
// behind the virtual time (front) to that bound. It returns how far behind the counter was before
// the step.
func advance(tag *atomic.Uint64, front uint64, window, step int64) (lag int64) {
	for {
		was := tag.Load()
		lag = lagOf(was, front, window)
		if tag.CompareAndSwap(was, front+uint64(min(step-lag, leadMax))) {
			return lag
		}
	}
}

// serve charges an admitted request to the service counters (tags) of its tenant, key and address.
// dominant is its cost under dominant resource fairness, in micro-units.
func (f *Fair) serve(st *position, cost, dominant int64) {
	step := st.step
	if dominant != cost*bucket.Unit {
		step = microStep(dominant, st.weight)
	}
	if lag := min(st.charge(step), -st.penalty); lag < 0 {
		f.front.push(st.front, -lag, step, cost)
	}
	f.chargeNest(st, step, true)
	if f.smallInside(st) {
		f.front.inside.Add(cost)
	}
}

// charge adds step to the tenant's service counter (tag), and returns how far that counter was
// behind the most-served tenants before.
func (st *position) charge(step int64) int64 {
	return advance(&st.tag.Value, st.front+uint64(st.bonus), st.maxLag, step)
}

// recharge corrects the service counters (tags) for an admitted request whose cost under dominant
// resource fairness has changed. The last two arguments are the old and the new cost, in
// micro-units.
func (f *Fair) recharge(st *position, was, is int64) {
	more := microStep(is, st.weight) - microStep(was, st.weight)
	f.chargeNest(st, more, false)
	if more > 0 {
		st.charge(more)
		return
	}
	st.tag.Value.Add(uint64(more))
}
