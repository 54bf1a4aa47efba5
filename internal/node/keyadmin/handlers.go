package keyadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/overrides"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/ratelimit"
)

const (
	// confirmTimeout is how long a change waits to be confirmed by the peers and saved to disk.
	confirmTimeout = time.Second
	maxSeconds     = 10 * 366 * 24 * 3600

	voidGone    = "there is no such key limit now"
	voidUnit    = "it is in another unit than its key limit now"
	voidAddress = "its key limit groups addresses in another way now"
	voidSecret  = "it was made under a secret of the key hash that this cluster does not have"

	formerUnknown = "the cluster has counts under an earlier secret, which a fingerprint leads to only at a node that has served the key lately; give the key itself"
)

// refusal is an error with a custom message. It wraps an error of package web, which determines the
// HTTP status.
type refusal struct {
	status  error
	message string
}

func (r *refusal) Error() string { return r.message }
func (r *refusal) Unwrap() error { return r.status }

func refuse(status error, format string, args ...any) error {
	return &refusal{status, fmt.Sprintf(format, args...)}
}

var (
	errStarting = errors.New("this node is still fetching the overrides of keys; ask again in a few seconds, or ask another node")
	errStopping = errors.New("this node is stopping, and could not pass the change on; ask another node")
	errOutside  = errors.New("this node is not in the roster, so the others would not take a change from it; ask a node that subak members lists")
)

// addressOf returns the plaintext key for a hash if an override has recorded it, or else "".
func (mgr *Manager) addressOf(name string, hash uint64) string {
	for _, r := range mgr.recordsOf(hash) {
		if r.Limit == name && r.Address != "" {
			return r.Address
		}
	}
	return ""
}

func (mgr *Manager) recordsOf(hash uint64) []*overrides.Record {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	both := []*overrides.Record{mgr.set.Get(hash, overrides.Limits), mgr.set.Get(hash, overrides.Reset)}
	return slices.DeleteFunc(both, func(r *overrides.Record) bool { return r == nil })
}

// Show implements web.KeyAdmin.
func (mgr *Manager) Show(ctx context.Context, r api.KeyRequest) (api.Key, error) {
	s, err := mgr.subjectOf(ctx, api.KeyShow, &r)
	if err == nil {
		err = rejectUnusedFields(api.KeyShow, &r)
	}
	if err == nil && s.entry == nil {
		err = s.limits.noSuchLimit()
	}
	if err != nil {
		return api.Key{}, err
	}
	k := mgr.describeKey(ctx, &s, r.Plan)
	k.Unused = !slices.ContainsFunc(k.Amounts, func(a api.KeyAmount) bool { return a.Left < a.Most }) && !s.lacksFormerCounts() && !mgr.inUse(ctx, &s)
	return k, nil
}

func (mgr *Manager) describeKey(ctx context.Context, s *subject, plan string) api.Key {
	k, e := api.Key{Name: s.name, Fingerprint: api.Fingerprint(s.name, s.key.ID), ID: policy.KeyID(s.key.ID), Address: s.address, Amounts: []api.KeyAmount{}}, s.entry
	if e == nil {
		return k
	}
	e = e.Stricter(s.key, plan)
	k.Classes = api.KeyClassesOf(&e.Limit)
	allowed, _ := e.AllowedFor(s.key, plan)
	source := e.Source(s.key, plan)
	k.Limit = allowed.Format(e.Unit)
	k.Source = string(source)
	k.Shadow = e.Shadow
	if source == keylimit.FromDefault {
		k.Plans = slices.Sorted(maps.Keys(e.Plans))
	}
	for _, r := range mgr.recordsOf(s.key.ID) {
		k.Overrides = append(k.Overrides, describeOverride(e, r))
	}
	if rule := s.caller.Rule; rule != nil {
		k.Amounts = callerAmounts(ctx, s, allowed)
		if rule.IsDomain() && source == keylimit.FromDefault {
			k.Limit = ownLimit
		}
		return k
	}
	if e.Stated {
		mgr.describeStated(ctx, s, &k)
		return k
	}
	charges, _ := e.AppendCharges(nil, s.key, plan, 0)
	mgr.describeCounts(ctx, s, charges, &k)
	return k
}

// describeCounts adds the state of the key's amounts, slots and ban to k.
func (mgr *Manager) describeCounts(ctx context.Context, s *subject, charges []keylimit.Charge, k *api.Key) {
	s.limits.keyLimits.Inspect(ctx, charges)
	s.limits.keyLimits.With(func(core *replication.Core, _ int64) { all := core.Stats(); k.Unreached = all.Members - all.Live })
	kinds := [count.Kinds]string{count.Window: "window", count.Sliding: "sliding", count.Bucket: "bucket"}
	used := mgr.usedOf(ctx, s, charges)
	for i, c := range charges {
		// Each verdict's Retry is the longer of the ban and the wait for its own amount.
		if c.Cause == wire.Banned && (k.BannedSeconds == 0 || c.Retry.Seconds() < k.BannedSeconds) {
			k.BannedSeconds = c.Retry.Seconds()
		}
		if c.IsSlot() {
			k.Slots = (&api.KeySlots{Most: c.Amount.Units})
			if c.Remaining >= 0 {
				k.Slots.Used = new(c.Total())
			}
			continue
		}
		a := api.KeyAmount{Amount: c.Amount.Format(c.Entry.Unit), Units: c.Amount.Units, Unit: c.Entry.Unit, Kind: kinds[c.Rule.Kind], Most: c.Rule.Headroom(c.Rule.Capacity()), Left: -1}
		if c.Remaining >= 0 {
			a.Left = max(0, c.Rule.Headroom(c.Remaining))
		}
		if s.lacksFormerCounts() {
			a.Left, a.Unknown = -1, formerUnknown
		}
		if a.Left >= 0 {
			a.Used = &used[i]
		}
		if a.Left >= 0 && a.Left < a.Most {
			a.RenewsSeconds, a.RetrySeconds = c.Reset.Seconds(), c.Retry.Seconds()
		}
		if a.Left == 0 && c.Rule.Sum { // a sum never refuses, so its verdict has no Retry
			a.RetrySeconds = max(a.RetrySeconds, a.RenewsSeconds)
		}
		k.Amounts = append(k.Amounts, a)
	}
}

// describeOverride converts a record for the admin API. e is the record's limit, or nil if that has
// been removed.
func describeOverride(e *keylimit.Entry, r *overrides.Record) api.Override {
	o := api.Override{Name: r.Limit, Fingerprint: api.Fingerprint(r.Limit, r.Key), Address: r.Address, Limit: r.Allowed.Format(r.Unit), Since: time.UnixMilli(r.Stamp).UTC(), Note: r.Note}
	o.Void = voidReason(e, r)
	if r.Kind == overrides.Reset {
		o.Limit = "reset"
	}
	if o.Void == "" {
		o.Void = whyAmountsAreIgnored(e, r.Allowed)
	}
	if r.Ends != 0 {
		o.Until = time.UnixMilli(r.Ends).UTC()
	}
	return o
}

// voidReason explains why a record has no effect, or returns "" if it is effective. e is nil if the
// record's limit has been removed.
func voidReason(e *keylimit.Entry, r *overrides.Record) string {
	switch {
	case e == nil:
		return voidGone
	case e.Scope() != r.Scope && !e.HasFormerScope(r.Scope):
		return voidSecret
	case !keylimit.Override{Allowed: &r.Allowed, Unit: r.Unit}.Fits(e.Unit):
		return voidUnit
	}
	if r.Address != "" && Public(&e.Limit) {
		if spelt, _ := e.Canonical(r.Address); spelt != r.Address {
			return voidAddress
		}
	}
	return ""
}

// rejectUnusedFields returns an error if the request sets a field that the action would ignore.
func rejectUnusedFields(action api.KeyAction, r *api.KeyRequest) error {
	switch lasts := action == api.KeySet || action == api.KeyBlock; {
	case len(r.Limit) > 0 && action != api.KeySet:
		return refuse(web.ErrInvalid, "%s takes no limit", action)
	case r.Period != "" && action != api.KeyReset:
		return refuse(web.ErrInvalid, "%s takes no period", action)
	case r.Keep && action != api.KeySet:
		return refuse(web.ErrInvalid, "%s takes no keep", action)
	case r.Seconds != 0 && !lasts:
		return refuse(web.ErrInvalid, "%s takes no seconds", action)
	case r.Note != "" && !lasts && action != api.KeyReset:
		return refuse(web.ErrInvalid, "%s takes no note", action)
	}
	return nil
}

func recordOf(action api.KeyAction, r *api.KeyRequest, s *subject) (rec overrides.Record, err error) {
	rec = overrides.Record{Key: s.key.ID, Removed: action == api.KeyUnset}
	switch err = rejectUnusedFields(action, r); {
	case err != nil || rec.Removed:
		return rec, err
	case s.entry == nil:
		return rec, s.limits.noSuchLimit()
	case r.Seconds < 0 || r.Seconds > maxSeconds:
		return rec, refuse(web.ErrInvalid, "an override holds for a second to ten years, or until it is unset")
	case len(r.Note) > overrides.MaxNoteBytes || strings.ContainsFunc(r.Note, unicode.IsControl):
		return rec, refuse(web.ErrInvalid, "a note is one line of at most %d bytes", overrides.MaxNoteBytes)
	}
	rec.Limit = s.name
	rec.Unit = s.entry.Unit
	rec.Scope = s.entry.Scope()
	rec.Address = s.address
	rec.Note = r.Note
	if r.Seconds > 0 {
		rec.Ends = time.Now().UnixMilli() + 1000*r.Seconds
	}
	switch action {
	case api.KeyReset:
		rec.Kind = overrides.Reset
	case api.KeyBlock:
		rec.Allowed.Blocked = true
	default:
		var next config.NewAmounts
		if next, err = config.ParseNewAmounts(&s.entry.Limit, r.Limit...); err != nil {
			return rec, refuse(web.ErrInvalid, "%v", err)
		}
		rec.Allowed = next.Allowed
		if whyAmountsAreIgnored(s.entry, rec.Allowed) == callerDecides {
			return rec, errCallerDecides()
		}
		if r.Keep {
			rec.Allowed, err = s.keeping(next, r.Plan)
		}
		if wrong := ratelimit.CheckOverride(rec.Allowed); wrong != nil && s.caller.Rule != nil {
			return rec, refuse(web.ErrInvalid, "%v", wrong)
		}
	}
	return rec, err
}

// Change implements web.KeyAdmin.
func (mgr *Manager) Change(ctx context.Context, action api.KeyAction, r api.KeyRequest) (done api.KeyChange, err error) {
	s, err := mgr.subjectOf(ctx, action, &r)
	if err != nil {
		return done, err
	}
	rec, err := recordOf(action, &r, &s)
	if err != nil {
		return done, err
	}
	if !mgr.inRoster(mgr.deps.Name) {
		return done, errOutside
	}
	if err := mgr.keepScope(&s, &rec); err != nil {
		return done, err
	}
	var replaced string
	for _, old := range mgr.recordsOf(s.key.ID) {
		if old.Kind == overrides.Limits && rec.Kind == old.Kind && !rec.Removed {
			replaced = describeOverride(s.entry, old).Limit
		}
	}
	var dropped []string
	if action == api.KeySet && !r.Keep {
		next, _ := config.ParseNewAmounts(&s.entry.Limit, r.Limit...) // recordOf has accepted them
		dropped = s.dropped(next, r.Plan)
	}
	// Checked before the change, since a reset or a new limit may switch the key to other counts.
	unused := !rec.Removed && !s.lacksFormerCounts() && !mgr.inUse(ctx, s.counted())
	switch {
	case r.Period != "":
		done, err = mgr.resetPeriod(ctx, &s, &r)
	case action == api.KeyReset && s.caller.Rule != nil:
		done, err = mgr.resetCaller(ctx, &s)
	case action == api.KeyReset && s.entry.Stated:
		done, err = mgr.resetStated(ctx, &s, rec)
	case action == api.KeyReset:
		mgr.logResets(&s) // the one that is being replaced
		done, err = mgr.write(ctx, rec)
		mgr.logResets(&s) // the new one, which a node in another partition may replace without knowing it
	default:
		done, err = mgr.write(ctx, rec)
	}
	if err == nil {
		done.Key = mgr.describeKey(ctx, s.counted(), r.Plan)
		done.Replaced = replaced
		done.Dropped = dropped
		done.Key.Unused = unused
	}
	return done, err
}

// keepScope copies the Scope of the key's existing record to rec, if the existing record is under a
// former hash secret or if rec is a removal. The Scope identifies the secret under which the key
// was hashed, and the cluster keeps a secret only while counts or records refer to it.
func (mgr *Manager) keepScope(s *subject, rec *overrides.Record) error {
	for _, old := range mgr.recordsOf(rec.Key) {
		former := s.entry != nil && s.entry.HasFormerScope(old.Scope)
		if former && rec.Kind == overrides.Reset && s.caller.Rule == nil {
			return refuse(web.ErrInvalid, "nothing was reset: that fingerprint is from an earlier secret, and does not lead to the key's present counts; fix: give the key itself")
		}
		if former || rec.Removed {
			rec.Limit, rec.Scope = old.Limit, old.Scope
		}
	}
	return nil
}

// write applies a record, and waits until the peers have confirmed it and it is saved, or until
// confirmTimeout.
func (mgr *Manager) write(ctx context.Context, rec overrides.Record) (done api.KeyChange, err error) {
	var push *overrides.Push
	var change int64
	var peers []string
	mgr.withLock(func() {
		switch {
		case mgr.node == nil:
			err = errStarting
		case mgr.stopping:
			err = errStopping
		case !rec.Removed || mgr.set.Get(rec.Key, rec.Kind) != nil:
			if push, err = mgr.node.Write(mgr.now(), rec); err == nil {
				change, peers = mgr.changes, slices.Clone(push.Missing)
			}
		}
	})
	switch {
	case errors.Is(err, overrides.ErrFull):
		return done, refuse(web.ErrConflict, "%d overrides are in force, which is the most; unset some, or give many keys one plan", overrides.MaxActive)
	case errors.Is(err, overrides.ErrTooManyRetained):
		return done, refuse(web.ErrConflict, "%d keys have an override or had one in the last %d days, which is the most; only those can be changed now",
			overrides.MaxRetained, overrides.Retention/(24*time.Hour))
	case push == nil:
		return done, err
	}
	mgr.await(ctx, confirmTimeout, func() bool { return len(push.Missing) == 0 && mgr.tried >= change })
	mgr.mu.Lock()
	peers = slices.DeleteFunc(peers, func(p string) bool { return slices.Contains(push.Missing, p) })
	saved := mgr.saved >= change
	mgr.mu.Unlock()
	return api.KeyChange{Changed: true, Nodes: len(peers) + 1, Missing: mgr.missingNodes(peers), Saved: saved}, nil
}

// List implements web.KeyAdmin.
func (mgr *Manager) List(name, after string) (api.Overrides, error) {
	var from uint64
	if after != "" {
		last, err := strconv.ParseUint(after, 16, 64)
		from = last + 1
		if err != nil || last == math.MaxUint64 {
			return api.Overrides{}, refuse(web.ErrInvalid, "after must be the field next of the page before")
		}
	}
	limits, page := mgr.clusterCatalog(context.Background(), name), api.Overrides{Overrides: []api.Override{}, Most: overrides.MaxActive}
	if !limits.empty() && !mgr.Ready() { // an incomplete list would look like the complete one
		return page, errStarting
	}
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	var last uint64
	for r := range mgr.set.From(from) {
		if len(page.Overrides) >= api.OverridesPage && r.Key != last {
			page.Next = strconv.FormatUint(last, 16)
			break
		}
		if (name == "" || r.Limit == name) && mgr.set.Get(r.Key, r.Kind) != nil {
			page.Overrides = append(page.Overrides, describeOverride(limits.entry(r.Limit), r))
			last = r.Key
		}
	}
	page.InForce = mgr.set.Len()
	// An override outlives its limit, so an unknown limit is an error only if there is nothing to list.
	if len(page.Overrides) > 0 || after != "" {
		return page, nil
	}
	if limits.empty() || name != "" && limits.entry(name) == nil {
		return page, limits.noSuchLimit()
	}
	return page, nil
}
