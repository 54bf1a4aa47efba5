package keylimit

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// A caller of the limit API may state a limit that the configuration lacks. Enforcing it needs no
// state for the name: a count's ID is a hash of name, key and period, and the rule travels with each
// request to the key's owner. So any number of names works, and the two tables here can be small.
// One only saves parsing, and the other lists the names that metrics and operators see.
const (
	// MaxStatedNames is how many stated names a node lists.
	MaxStatedNames = 100
	// OtherStated is the name under which metrics count the calls of all unlisted names.
	OtherStated = "(other)"

	statementsCached = 4096
	// In a full list, a new name replaces one that has had no call for statedIdle. A name with
	// frequentCalls calls also replaces one with fewer. So a flood of names that are used once
	// neither keeps a real name off the list nor creates new metric series at each scrape.
	statedIdle    = 10 * time.Minute
	frequentCalls = 16
)

// Statement is a limit as a caller states it.
type Statement struct {
	Name string
	// Amounts are texts such as 5/min. The unused ones at the end are empty.
	Amounts [policy.MaxAmounts]string
	Sliding bool
	// CountsRefused makes the limit's counts sums, which go on counting beyond the limit.
	CountsRefused bool
}

// Stated turns statements into limits.
type Stated struct {
	// Limits has the counter and no entries.
	Limits *Limits

	env   Environment
	names *statedNames
	cache [statementsCached]atomic.Pointer[statedLimit] // a statement has one possible place
}

type statedLimit struct {
	Statement
	id       uint64 // a hash of the statement
	keyCalls *keyCalls
	entry    *Entry
	listed   *statedName  // nil if the name is not listed
	calls    atomic.Int64 // counted only while the name is not listed
}

// NewStated returns a Stated that takes over the listed names of before, which may be nil.
func NewStated(env Environment, before *Stated) *Stated {
	env.Registry = nil // it never forgets a name
	s := &Stated{Limits: NewLimits(nil, env), env: env}
	if before != nil {
		s.names = before.names
	} else {
		s.names = &statedNames{seed: maphash.MakeSeed(), keyCalls: new(keyCalls)}
	}
	return s
}

// Entry returns the limit of a statement. parse converts the amounts; it is not called for a
// statement that was used recently.
func (s *Stated) Entry(st Statement, parse func([]string) (policy.Allowed, error)) (*Entry, error) {
	id := maphash.Comparable(s.names.seed, st)
	place, frequent := &s.cache[id%statementsCached], false
	if l := place.Load(); l != nil && l.Statement == st {
		if l.listed != nil && !l.listed.removed.Load() {
			l.listed.setLatest(l)
			return l.entry, nil
		}
		if frequent = l.calls.Add(1) >= frequentCalls; !frequent {
			return l.entry, nil
		}
	}
	// Copy the texts, which may be parts of a large request that also contains keys.
	l, texts := &statedLimit{Statement: st, id: id, keyCalls: s.names.keyCalls}, []string(nil)
	l.Name = strings.Clone(st.Name)
	for i, text := range st.Amounts {
		l.Amounts[i] = strings.Clone(text)
		if text != "" {
			texts = append(texts, text)
		}
	}
	allowed, err := parse(texts)
	if err != nil {
		return nil, err
	}
	l.listed = s.names.add(l.Name, frequent, s.env.Wall())
	l.entry = s.newEntry(l, allowed)
	if l.listed != nil {
		l.listed.setLatest(l)
	}
	place.Store(l)
	return l.entry, nil
}

func (s *Stated) newEntry(l *statedLimit, allowed policy.Allowed) *Entry {
	env, counts := s.env, &s.names.other
	if l.listed != nil {
		counts = &l.listed.counts
	} else {
		env.Refusals = nil // it keeps a table for each name
	}
	e := NewLimits([]policy.Limit{{Name: l.Name, Default: allowed, Sliding: l.Sliding}}, env).Entries[0]
	e.Counts = counts
	e.Sum = l.CountsRefused
	e.Stated = true
	e.statement = l
	return e
}

// statedNames lists up to MaxStatedNames names.
type statedNames struct {
	other    Counts
	seed     maphash.Seed
	keyCalls *keyCalls

	mu   sync.Mutex
	list []*statedName
	next int // where the search for a name to replace continues
}

type statedName struct {
	name    string
	counts  Counts
	latest  atomic.Pointer[statedLimit]
	removed atomic.Bool

	statements servedStatements

	// Guarded by statedNames.mu:
	frequent bool
	calls    int64     // the sum of counts when it was last examined
	usedAt   time.Time // when that sum was last seen to change
}

func (n *statedName) setLatest(l *statedLimit) {
	if n.latest.Load() != l {
		n.latest.Store(l)
	}
}

// add returns the list's entry for a name, or nil if there is no space for it.
func (t *statedNames) add(name string, frequent bool, now time.Time) *statedName {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(t.list, func(n *statedName) bool { return n.name == name }); i >= 0 {
		return t.list[i]
	}
	added := &statedName{name: name, frequent: frequent, usedAt: now}
	if len(t.list) < MaxStatedNames {
		t.list = append(t.list, added)
		return added
	}
	for range t.list {
		if t.next = (t.next + 1) % len(t.list); t.list[t.next].yields(frequent, now) {
			t.list[t.next].removed.Store(true)
			t.list[t.next] = added
			return added
		}
		if !frequent { // keeps a flood of names cheap
			break
		}
	}
	return nil
}

// yields reports whether a new name may replace this one.
func (n *statedName) yields(toFrequent bool, now time.Time) bool {
	if calls := totalOf(&n.counts); calls != n.calls {
		n.usedAt = now
		n.frequent = n.frequent || calls >= frequentCalls
		n.calls = calls
	}
	return toFrequent && !n.frequent || now.Sub(n.usedAt) >= statedIdle
}

func totalOf(c *Counts) (sum int64) {
	for i := range c {
		sum += c[i].Load()
	}
	return sum
}

// entries returns the latest statement of each listed name that is not configured, by name.
func (s *Stated) entries(configured *Limits) (all []*Entry) {
	s.names.mu.Lock()
	list := slices.Clone(s.names.list)
	s.names.mu.Unlock()
	slices.SortFunc(list, func(a, b *statedName) int { return strings.Compare(a.name, b.name) })
	for _, n := range list {
		if l := n.latest.Load(); l != nil && !configured.Has(n.name) {
			all = append(all, s.newEntry(l, l.entry.Default)) // l.entry may be from before a change of the secret
		}
	}
	return all
}

// Has reports whether there is a limit with this name. l may be nil.
func (l *Limits) Has(name string) bool {
	return l != nil && slices.ContainsFunc(l.Entries, func(e *Entry) bool { return e.Name == name })
}

// Stated returns nil if the node has no limit API, or cannot count yet.
func (s *Service) Stated() *Stated { return s.stated.Load() }

// SetStated publishes the stated limits. nil removes them.
func (s *Service) SetStated(stated *Stated) { s.stated.Store(stated) }

// WithStated is like Limits, but adds the listed stated limits, for the commands of operators. It is
// too slow for the request path.
func (s *Service) WithStated() *Limits {
	configured, stated := s.Limits(), s.Stated()
	if stated == nil {
		return configured
	}
	all := NewLimits(nil, stated.env)
	all.Entries = stated.entries(configured)
	if configured != nil {
		all.Entries = slices.Concat(configured.Entries, all.Entries)
	}
	return all
}

// StatedForMetrics returns the listed stated limits. If other names have had calls, it adds an entry
// named OtherStated, which has only their Counts.
func (s *Service) StatedForMetrics() []*Entry {
	stated := s.Stated()
	if stated == nil {
		return nil
	}
	all := stated.entries(s.Limits())
	if other := &stated.names.other; totalOf(other) > 0 {
		all = append(all, &Entry{Limit: policy.Limit{Name: OtherStated}, Counts: other})
	}
	return all
}
