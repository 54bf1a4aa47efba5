package history

import (
	"slices"
	"time"
)

const (
	// SlotTime is how long the backend works on a request under the limit [Slots].
	SlotTime = 400 * time.Millisecond
	// slotExpiry is the time within which the slot of a failed node is freed.
	slotExpiry = 11 * time.Second
)

// checkSlots checks that, without faults, the backend never works on more requests than there are
// slots, and that a request is refused only while the slots are taken.
func (c *checker) checkSlots() {
	k := &counter{checker: c, limit: Slots}
	for _, r := range c.Requests {
		if r.Limit == Slots {
			k.requests = append(k.requests, r)
		}
	}
	for _, r := range k.requests {
		if !c.faults.calm(Span{r.Sent.Add(-SlotTime), r.Done}) {
			continue
		}
		// The backend has certainly begun an admitted request SlotTime before its response, and
		// not finished it SlotTime after it was sent.
		begun := r.Done.Add(-SlotTime)
		working := 0
		possible := 0
		for _, q := range k.requests {
			if q.Outcome == Admitted && !q.Done.Add(-SlotTime).After(begun) && q.Sent.Add(SlotTime).After(begun) {
				working++
			}
			if q.Outcome != Refused && r.overlaps(Span{q.Sent, q.Done.Add(copyLag)}) {
				possible++
			}
		}
		switch {
		case r.Outcome == Admitted && working > Slots.Amount():
			c.fail(k.violation("no excess", r.Done), "the backend worked on %d requests at once", working)
		case r.Outcome == Refused && possible < Slots.Amount() && c.faults.calm(Span{r.Sent.Add(-slotExpiry), r.Done}):
			c.fail(k.violation("no wrongful refusal", r.Done), "%s refused a request (%s) while at most %d ran", Name(r.Node), r.Cause, possible)
		}
	}
}

// checkHolds checks that an estimate can be settled after a deploy, and after a graceful restart of a
// single node with its disk.
func (c *checker) checkHolds() {
	for _, h := range c.Holds {
		open := Span{h.Sent, h.Settling.Done}
		endangered := slices.ContainsFunc(c.faults.episodes, func(e *episode) bool {
			d := e.until(open.Done)
			restarted := d.members.Len() == 1 && d.crashed|d.emptied == 0
			return open.overlaps(Span{e.begin, e.end}) && !d.orderly() && !restarted
		})
		if h.Result == Refused && !endangered && !c.faults.stalled(open) {
			c.fail(Violation{Rule: "holds survive", At: open.Done, Limit: Held, Key: h.Key}, "the estimate that %s charged to %q cannot be settled", Name(h.Node), h.Key)
		}
	}
}

// holdCharges returns the charges of a key under the limit [Held], as an export may see them. A
// settlement lowers a count, so if it is lost, the estimate stays.
func (c *checker) holdCharges(f figure) (charges []charge) {
	for _, h := range c.Holds {
		if h.Key != f.key {
			continue
		}
		x := c.chargeOf(h.Request)
		x.least, x.most = x.least*HoldCost, x.most*HoldEstimate
		if h.Outcome == Admitted {
			x.Done = h.Settling.Done
		}
		settled := h.Result == Admitted && x.within(f.month) && x.Done.Add(copyLag).Before(f.Sent)
		settlementSurvives := settled && c.faults.fate(f.kind, h.Settling, f.Done) == kept
		// During faults, a figure that does not claim to be exact may still show the estimate.
		if settlementSurvives && (f.exact || c.faults.calm(f.Span)) {
			x.most = HoldCost
		}
		charges = append(charges, x)
	}
	return charges
}

// checkBans checks that a banned key stays refused while a copy of its ban can be reached, and that
// without faults a key is banned only after it has used up its amount.
func (c *checker) checkBans() {
	byKey := map[string][]Request{}
	for _, r := range c.Requests {
		if r.Limit == Login {
			byKey[r.Key] = append(byKey[r.Key], r)
		}
	}
	for key, requests := range byKey {
		first := slices.IndexFunc(requests, func(r Request) bool { return r.Cause == "banned" })
		if first < 0 {
			continue
		}
		k, ban := &counter{checker: c, limit: Login, key: key, kind: durabilityOf(Login)}, requests[first]
		failures := 0
		for _, r := range requests {
			if r.Outcome != Refused && !r.Sent.After(ban.Done) {
				failures++
			}
			if r.Outcome == Unknown && r.Sent.Before(ban.Sent) { // this request may have started the ban
				ban.Sent = r.Sent
			}
		}
		if failures < Login.Amount() && c.faults.calm(Span{requests[0].Sent, ban.Done}) {
			c.fail(k.violation("no wrongful ban", ban.Done), "%s banned %q after %d failed logins", Name(ban.Node), key, failures)
		}
		for _, r := range requests[first:] {
			if r.Outcome == Admitted && ban.Done.Add(copyLag).Before(r.Sent) {
				k.checkBan(ban, r)
			}
		}
	}
}

func (k *counter) checkBan(ban, admitted Request) {
	switch max(k.faults.fate(k.kind, ban.Span, admitted.Done), k.reach(ban, admitted.Span, admitted.Node)) {
	case kept:
		k.fail(k.violation("bans hold", admitted.Done), "%s admitted %q, although it can reach a copy of its ban", Name(admitted.Node), k.key)
	case lostLoudly:
		if !k.reported(countsKind, ban.Span) {
			k.fail(k.violation("loss is reported", admitted.Done), "%s admitted the banned key %q, and no node raised the alarm", Name(admitted.Node), k.key)
		}
	case lostSilently:
	}
}
