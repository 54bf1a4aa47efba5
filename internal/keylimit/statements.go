package keylimit

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Callers may state several limits under one name, as all limiters of a ported library do. A count
// does not store its limit, so each node records the statements that it has served, and which keys
// came with each. An operator's command collects these records from all nodes.
const (
	// maxStatements is how many statements a node keeps for one name.
	maxStatements = 32
	// keyCallSlots is the size of the table of the keys' latest calls, which takes 512 KiB.
	keyCallSlots = 1 << 16
	// unstatedUnits is the quantity that the store for express-rate-limit states if its library does
	// not pass it the limit.
	unstatedUnits = 1_000_000_000_000
)

// StatedUse is a statement that a node has served.
type StatedUse struct {
	Name          string
	Allowed       policy.Allowed
	Sliding       bool
	CountsRefused bool
	// Idle is the time since its last call. KeyIdle is the same for one key, or negative if no call
	// of that key is known.
	Idle, KeyIdle time.Duration
}

// Unstated reports whether a stated amount only stands in for a limit that the caller keeps to itself.
func (u *StatedUse) Unstated(a policy.Amount) bool {
	return u.CountsRefused && a.Units == unstatedUnits
}

// Format returns the text of one of the amounts, such as 5/min, or ?/min if it is unstated.
func (u *StatedUse) Format(a policy.Amount) string {
	text := a.String()
	if u.Unstated(a) {
		return "?" + text[strings.IndexByte(text, '/'):]
	}
	return text
}

// Current reports whether callers seem to use the statement still.
func (u *StatedUse) Current() bool {
	return u.Idle <= statedIdle || slices.ContainsFunc(u.Allowed.Amounts, func(a policy.Amount) bool { return a.Calendar != "" || u.Idle <= a.Period })
}

func (u *StatedUse) same(other *StatedUse) bool {
	return u.Sliding == other.Sliding && u.CountsRefused == other.CountsRefused && slices.Equal(u.Allowed.Amounts, other.Allowed.Amounts)
}

// servedStatements holds the statements of one listed name.
type servedStatements struct {
	mu   sync.Mutex // serializes changes of list
	list atomic.Pointer[[]*servedStatement]
}

type servedStatement struct {
	id     uint64
	use    StatedUse
	usedAt atomic.Int64 // in Unix seconds
}

func (s *servedStatements) all() []*servedStatement {
	if list := s.list.Load(); list != nil {
		return *list
	}
	return nil
}

func (s *servedStatements) find(id uint64) *servedStatement {
	for _, served := range s.all() {
		if served.id == id {
			return served
		}
	}
	return nil
}

// add replaces the statement that has been idle longest, if the list is full.
func (s *servedStatements) add(id uint64, use StatedUse) *servedStatement {
	s.mu.Lock()
	defer s.mu.Unlock()
	if served := s.find(id); served != nil {
		return served
	}
	list, added := slices.Clone(s.all()), &servedStatement{id: id, use: use}
	if len(list) == maxStatements {
		oldest := slices.MinFunc(list, func(a, b *servedStatement) int { return cmp.Compare(a.usedAt.Load(), b.usedAt.Load()) })
		list = slices.DeleteFunc(list, func(other *servedStatement) bool { return other == oldest })
	}
	s.list.Store(new(append(list, added)))
	return added
}

// keyCalls records when a key last came with a statement. Each pair has two possible slots, and
// overwrites the older one. A slot has 32 bits of the pair's hash, and the time in Unix seconds.
type keyCalls [keyCallSlots]atomic.Uint64

func (t *keyCalls) slot(key, statement uint64) (slot *atomic.Uint64, check uint64) {
	hash := scramble(key + statement)
	slot = &t[hash%keyCallSlots]
	other := &t[hash%keyCallSlots^1]
	check = hash >> 32 << 32
	if a, b := slot.Load(), other.Load(); a>>32<<32 != check && (b>>32<<32 == check || uint32(b) < uint32(a)) {
		slot = other
	}
	return slot, check
}

func (t *keyCalls) record(key, statement uint64, now int64) {
	slot, check := t.slot(key, statement)
	if value := check | uint64(uint32(now)); slot.Load() != value {
		slot.Store(value)
	}
}

func (t *keyCalls) idle(key, statement uint64, now int64) time.Duration {
	slot, check := t.slot(key, statement)
	if value := slot.Load(); value != 0 && value>>32<<32 == check {
		return time.Duration(max(0, int32(uint32(now)-uint32(value)))) * time.Second
	}
	return -1
}

// RecordStatement records that a key was counted under a stated limit. It does nothing for other
// limits, or for a name that is not listed.
func (e *Entry) RecordStatement(key Key) {
	l := e.statement
	if l == nil || l.listed == nil {
		return
	}
	served, now := l.listed.statements.find(l.id), e.env.Wall().Unix()
	if served == nil {
		served = l.listed.statements.add(l.id, e.ownUse())
	}
	if served.usedAt.Load() != now {
		served.usedAt.Store(now)
	}
	l.keyCalls.record(key.ID, l.id, now)
}

func (e *Entry) ownUse() StatedUse {
	return StatedUse{Name: e.Name, Allowed: e.Default, Sliding: e.Sliding, CountsRefused: e.Sum, KeyIdle: -1}
}

// Uses returns the statements that this node has served under the name of an entry of
// [Service.WithStated]. key is a key's hash, or 0.
func (e *Entry) Uses(key uint64) (uses []StatedUse) {
	l := e.statement
	if l == nil {
		return nil
	}
	now := e.env.Wall().Unix()
	for _, served := range l.listed.statements.all() {
		use := served.use
		use.Idle = time.Duration(max(0, now-served.usedAt.Load())) * time.Second
		if key != 0 {
			use.KeyIdle = l.keyCalls.idle(key, served.id, now)
		}
		uses = append(uses, use)
	}
	if uses == nil { // callers have only read counts
		return []StatedUse{e.ownUse()}
	}
	return uses
}

// WithUses returns the configured limits of l, and an entry with Statements for each name that nodes
// have reported. It keeps the names and the statements that were used last, if there are too many.
func (l *Limits) WithUses(uses []StatedUse) *Limits {
	all := &Limits{Counter: l.Counter, env: l.env}
	all.env.Registry = nil // it never forgets a name
	all.Entries = slices.DeleteFunc(slices.Clone(l.Entries), func(e *Entry) bool { return e.Stated })
	byName := map[string][]StatedUse{}
	for _, use := range slices.SortedStableFunc(slices.Values(uses), func(a, b StatedUse) int { return cmp.Compare(a.Idle, b.Idle) }) {
		have := byName[use.Name]
		noRoomForName := have == nil && len(byName) == 3*MaxStatedNames
		if all.Has(use.Name) || use.Allowed.Validate() != nil || noRoomForName {
			continue
		}
		usedByKey := use.KeyIdle >= 0
		switch i := slices.IndexFunc(have, func(other StatedUse) bool { return use.same(&other) }); {
		case i < 0 && (len(have) < maxStatements || usedByKey):
			byName[use.Name] = append(have, use)
		case i >= 0 && usedByKey: // several nodes report this statement, so keep the key's latest call
			if have[i].KeyIdle < 0 || use.KeyIdle < have[i].KeyIdle {
				have[i].KeyIdle = use.KeyIdle
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		e := statedEntry(all.env, StatedUse{Name: name})
		for _, use := range byName[name] {
			e.Statements = append(e.Statements, statedEntry(all.env, use))
		}
		for _, st := range e.KeyStatements() {
			e.Default = e.Default.Keeping(st.Default)
		}
		all.Entries = append(all.Entries, e)
	}
	return all
}

func statedEntry(env Environment, use StatedUse) *Entry {
	e := NewLimits([]policy.Limit{{Name: use.Name, Default: use.Allowed, Sliding: use.Sliding}}, env).Entries[0]
	e.Sum = use.CountsRefused
	e.Stated = true
	e.Use = &use
	return e
}

// KeyStatements returns those of the Statements with which the key is known to have come. Failing
// that, it returns the current ones, or else the last.
func (e *Entry) KeyStatements() []*Entry {
	for _, selected := range []func(*StatedUse) bool{func(u *StatedUse) bool { return u.KeyIdle >= 0 }, (*StatedUse).Current} {
		if some := slices.DeleteFunc(slices.Clone(e.Statements), func(st *Entry) bool { return !selected(st.Use) }); len(some) > 0 {
			return some
		}
	}
	return e.Statements[:min(1, len(e.Statements))]
}

// DescribeDefault is that of the limit, but lists all current amounts of a stated name.
func (e *Entry) DescribeDefault() string {
	if !e.Stated {
		return e.Limit.DescribeDefault()
	}
	if e.Statements == nil {
		e = (&Limits{env: e.env}).WithUses(e.Uses(0)).Entries[0]
	}
	var texts []string
	for _, st := range e.KeyStatements() {
		for _, a := range st.Default.Amounts {
			texts = append(texts, st.Use.Format(a))
		}
	}
	slices.Sort(texts)
	return strings.Join(slices.Compact(texts), ", ")
}
