package keyadmin

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/node/overload"
)

// This file has what the cluster's overview needs to know of the key limits.

// Entries returns the configured key limits.
func (mgr *Manager) Entries() []*keylimit.Entry {
	return (&catalog{keyLimits: mgr.deps.Limits()}).entries()
}

// EachResult visits this node's count of requests for each key limit and result. The rules of ratelimit
// listeners are not included.
func (mgr *Manager) EachResult(visit func(limit string, result keylimit.Result, n int64)) {
	limits := mgr.deps.Limits()
	if limits == nil {
		return
	}
	for _, e := range limits.Entries {
		for result := range keylimit.Results {
			visit(e.Name, result, e.Counts[result].Load())
		}
	}
}

// LimitFacts describes a key limit, or a rule of a ratelimit listener.
type LimitFacts struct {
	Allowed string // for a key without a plan or an amount of its own
	Shadow  bool
	IsRule  bool

	mgr   *Manager
	entry *keylimit.Entry
}

// FactsOf describes a limit. ok is false if it no longer exists.
func (mgr *Manager) FactsOf(limit string) (facts LimitFacts, ok bool) {
	e, rule := mgr.catalog().find(limit)
	if e == nil {
		return facts, false
	}
	facts = LimitFacts{Allowed: e.DescribeDefault() + " each", Shadow: e.Shadow, IsRule: rule != nil, mgr: mgr, entry: e}
	switch {
	case rule != nil && rule.IsDomain():
		facts.Allowed = ownLimit
	case len(e.Plans) > 0:
		facts.Allowed = "by plan"
	case e.Default.Blocked:
		facts.Allowed = "only for listed keys"
	case len(e.Keys)+e.File.Len() > 0:
		facts.Allowed += ", unless listed"
	}
	return facts, true
}

// KeyFacts describes a key that this node has refused.
type KeyFacts struct {
	Fingerprint string
	Text        string // "" if the key may be a secret
	Empty       bool
	Listed      bool // the key has an amount of its own
	Allowed     string
	Blocked     bool
	// Classes has the key's recent traffic if the limit has classes, and the key is watched.
	Classes []api.ClassRates
}

// OfKey describes a key of the limit. span is the period of its rates.
func (l LimitFacts) OfKey(hash uint64, span time.Duration) KeyFacts {
	e := l.entry
	allowed, _ := e.AllowedFor(e.ByID(hash), "")
	k := KeyFacts{
		Fingerprint: api.Fingerprint(e.Name, hash), Text: nameOf(e, hash, l.mgr.textOf(e.Name, hash)), Empty: hash == e.Hash(nil).ID,
		Allowed: l.Allowed, Blocked: allowed.Blocked && (len(e.Plans) == 0 || allowed != &e.Default),
	}
	if allowed != &e.Default {
		k.Allowed, k.Listed = allowed.Format(e.Unit), true
	}
	f, subject, now := &l.mgr.floods, overload.Subject{Name: e.Name, Key: hash}, time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	if w := f.watched[subject]; w != nil && len(e.Classes) > 0 {
		if counts := w.counts(len(e.Classes)); w.window.Continues(classNames(e), counts) {
			k.Classes = w.window.Last(now, span).Report(subject, now, counts).Classes
		}
	}
	return k
}
