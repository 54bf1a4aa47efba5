package keyadmin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/overrides"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

// A limit that callers state is known only to the nodes that they have called, and one name may have
// several statements with separate counts. This file collects them, so that any node can show and
// change a key.

const (
	statedMethod = "keys.stated"

	callerDecides = "its callers are stores for a rate limiting library, which compare the count with a limit of their own"
	// callerMayDecide is the caution for the other names whose callers use count_refused.
	callerMayDecide = "its callers use count_refused, as the stores for rate limiting libraries do; only a caller that acts on the node's decision applies it"
	unstatedLimit   = "the application does not state this limit, and compares the count with it itself"
	unsureLimit     = "no node has a record of which of these limits the key's calls state"
)

// statedRequest asks for the statements of one name, or of all if Name is 0. Key is the hash of a key,
// or 0.
type statedRequest struct{ Name, Key uint64 }

// nameHash keeps a name off the network, since it may be a secret key in the wrong argument.
func nameHash(name string) uint64 { return xxhash.Sum64String(name) | 1 }

// statedUses asks nodes for their statements, and caches those of all names.
type statedUses struct {
	query query[statedRequest, []keylimit.StatedUse]

	mu    sync.Mutex // held during a query; guards the fields below
	all   []keylimit.StatedUse
	allAt time.Time
}

func (mgr *Manager) ownUses(r statedRequest) (uses []keylimit.StatedUse, _ error) {
	for _, e := range mgr.catalog().entries() {
		if r.Name == 0 || r.Name == nameHash(e.Name) {
			uses = append(uses, e.Uses(r.Key)...)
		}
	}
	return uses, nil
}

// clusterCatalog is catalog with the limits that callers have stated at any node. With a name, the
// result is up to date for that name, and may lack other stated ones.
func (mgr *Manager) clusterCatalog(ctx context.Context, name string) *catalog {
	c := mgr.catalog()
	if e := c.entry(name); e != nil && !e.Stated {
		return c
	}
	if c.base = c.keyLimits; c.base == nil {
		c.base = mgr.deps.NoLimits()
	} else {
		c.keyLimits = c.base.WithUses(nil)
	}
	if c.base == nil {
		return c
	}
	if name != "" {
		nodes, responses := mgr.stated.query.AskAll(ctx, mgr.liveNodes(), statedRequest{Name: nameHash(name)})
		for i, uses := range responses {
			if len(uses) > 0 {
				c.statedAt = append(c.statedAt, nodes[i])
			}
		}
		c.addUses(slices.Concat(responses...))
	}
	if c.uses == nil {
		own, _ := mgr.ownUses(statedRequest{})
		c.addUses(slices.Concat(own, mgr.peersUses(ctx)))
	}
	return c
}

func (mgr *Manager) peersUses(ctx context.Context) []keylimit.StatedUse {
	s := &mgr.stated
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.allAt) >= topCacheTTL {
		// The result is shared, so one caller's cancellation must not truncate it.
		_, responses := s.query.AskAll(context.WithoutCancel(ctx), mgr.deps.Peers(), statedRequest{})
		s.all, s.allAt = slices.Concat(responses...), time.Now()
	}
	return s.all
}

func (c *catalog) addUses(uses []keylimit.StatedUse) {
	if len(uses) > 0 {
		c.uses = append(c.uses, uses...)
		c.keyLimits = c.base.WithUses(c.uses)
	}
}

// findStatements finds out with which of its name's statements the key has come.
func (mgr *Manager) findStatements(ctx context.Context, s *subject) {
	_, responses := mgr.stated.query.AskAll(ctx, s.limits.statedAt, statedRequest{nameHash(s.name), s.key.ID})
	s.limits.addUses(slices.Concat(responses...))
	s.entry = s.limits.entry(s.name)
}

// versions returns the entries under which the key may have counts.
func (s *subject) versions() []*keylimit.Entry {
	if s.entry.Statements != nil {
		return s.entry.Statements
	}
	return []*keylimit.Entry{s.entry}
}

// charges returns the charges of a request under each version of the limit.
func (s *subject) charges(plan string) (charges []keylimit.Charge) {
	for _, e := range s.versions() {
		charges, _ = e.AppendCharges(charges, s.key, plan, 0)
	}
	return charges
}

// whyAmountsAreIgnored says why a limit's callers would not apply the amounts of an override, or
// returns "". Only its default name identifies a store; other programs may use count_refused too, and
// their overrides work.
func whyAmountsAreIgnored(e *keylimit.Entry, allowed policy.Allowed) string {
	switch {
	case len(allowed.Amounts) == 0 || !slices.ContainsFunc(e.KeyStatements(), func(st *keylimit.Entry) bool { return st.Sum }):
		return ""
	case slices.Contains([]string{"express-rate-limit", "rate-limiter-flexible", "limits"}, e.Name):
		return callerDecides
	}
	return callerMayDecide
}

func errCallerDecides() error {
	return refuse(web.ErrInvalid, "nothing was set: %s; fix: change the limit in the application, or reset, block or make the key unlimited here", callerDecides)
}

// resetStated records a reset, and deletes the counts from before it. They could otherwise outlast the
// record, since no node knows for how long callers will count or block the key.
func (mgr *Manager) resetStated(ctx context.Context, s *subject, rec overrides.Record) (api.KeyChange, error) {
	before := s.charges("")
	done, err := mgr.write(ctx, rec)
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
		defer cancel()
		_ = s.limits.keyLimits.Reset(ctx, before) // the record alone has the effect, for overrides.Retention
	}
	return done, err
}

// statedAmount is the state of a count under the limit of one statement.
type statedAmount struct {
	api.KeyAmount
	charge *keylimit.Charge
}

// describeStated adds each of the key's counts to k, with the limit that the key's calls state.
func (mgr *Manager) describeStated(ctx context.Context, s *subject, k *api.Key) {
	charges := s.charges("")
	mgr.describeCounts(ctx, s, charges, k)
	byCount := map[uint64][]statedAmount{}
	var ids []uint64
	for i := range charges { // a stated limit has no slots, so each charge has an amount
		c := &charges[i]
		if byCount[c.ID] == nil {
			ids = append(ids, c.ID)
		}
		byCount[c.ID] = append(byCount[c.ID], statedAmount{hideUnstated(k.Amounts[i], c), c})
	}
	var shown []statedAmount
	for _, id := range ids {
		shown = append(shown, limitsOfCount(byCount[id])...)
	}
	if shown == nil { // the key has no count, so show what a call would get
		likely := s.entry.KeyStatements()
		for _, id := range ids {
			shown = append(shown, distinct(byCount[id], func(a statedAmount) bool { return a.Left >= 0 && slices.Contains(likely, a.charge.Entry) })...)
		}
	}
	slices.SortStableFunc(shown, func(a, b statedAmount) int {
		return cmp.Or(a.charge.Amount.Compare(b.charge.Amount), cmp.Compare(a.charge.Amount.Units, b.charge.Amount.Units))
	})
	k.Stated, k.Amounts = true, k.Amounts[:0]
	for _, a := range shown {
		k.Amounts = append(k.Amounts, a.KeyAmount)
	}
	if k.Source == string(keylimit.FromDefault) {
		k.Limit = cmp.Or(joinAmounts(shown, " and "), s.entry.DescribeDefault())
	}
}

func hideUnstated(a api.KeyAmount, c *keylimit.Charge) api.KeyAmount {
	if use := c.Entry.Use; use.Unstated(c.Amount) {
		if a.Left >= 0 {
			a.Unknown = unstatedLimit
		}
		a.Amount = use.Format(c.Amount)
		a.Units = 0
		a.Most = 0
		a.Left = -1
	}
	return a
}

// limitsOfCount selects the limits that apply to one count, from those of all statements that share
// it. It returns none if the key does not use the count.
func limitsOfCount(all []statedAmount) []statedAmount {
	keyIdle := func(a statedAmount) time.Duration { return a.charge.Entry.Use.KeyIdle }
	if recent := distinct(all, func(a statedAmount) bool {
		return keyIdle(a) >= 0 && keyIdle(a) <= a.charge.Entry.Length(a.charge.Amount)
	}); recent != nil {
		return recent
	}
	if used := all[0].Used; used != nil && *used == 0 {
		return nil
	}
	if known := distinct(all, func(a statedAmount) bool { return keyIdle(a) >= 0 }); known != nil {
		return []statedAmount{slices.MinFunc(known, func(a, b statedAmount) int { return cmp.Compare(keyIdle(a), keyIdle(b)) })}
	}
	all = distinct(all, func(statedAmount) bool { return true })
	if len(all) > 1 {
		slices.SortFunc(all, func(a, b statedAmount) int { return cmp.Compare(a.charge.Amount.Units, b.charge.Amount.Units) })
		a := &all[0]
		a.Amount = joinAmounts(all, " or ")
		a.Units = 0
		a.Most = 0
		a.Left = -1
		a.RetrySeconds = 0
		a.Unknown = unsureLimit
	}
	return all[:1]
}

// distinct returns the selected amounts, without repeating one.
func distinct(all []statedAmount, selected func(statedAmount) bool) (some []statedAmount) {
	for _, a := range all {
		if selected(a) && !slices.ContainsFunc(some, func(other statedAmount) bool { return other.Amount == a.Amount }) {
			some = append(some, a)
		}
	}
	return some
}

func joinAmounts(all []statedAmount, separator string) string {
	texts := make([]string, len(all))
	for i, a := range all {
		texts[i] = a.Amount
	}
	return strings.Join(texts, separator)
}
