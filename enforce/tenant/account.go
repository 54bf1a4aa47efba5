package tenant

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/paged"
)

// Every tenant has a tag (its position in the fair order), but only a few thousand have an account:
// a name, usage counters, a rule, and the state of flows and retries. A request takes a free
// account if there is one, so the more requests a tenant sends, the sooner it has an account. When
// few free accounts are left, Collect frees those of the least active tenants. Accounts with a
// weight or a rule are pinned and never freed.

const (
	maxAccounts  = 4096
	freeAccounts = 1024 // the number of accounts that Collect keeps free
)

// The states of an account.
const (
	accountFree    = iota
	accountBusy    // its name is being written
	accountOpen    // in use
	accountClosing // being freed; requests in flight may still update its counters
)

type account struct {
	weight    atomic.Int64
	tagWeight atomic.Int64 // the weight with which the tenant's tag was last advanced
	limit     atomic.Pointer[bucket.Group]
	usage

	flow      atomic.Uint64 // a hash of the only flow (key, address and priority) that the tenant has used, or 0, or manyFlows
	runUntil  atomic.Int64  // see Fair.run
	retryAt   atomic.Uint64 // the latest retry time that was assigned to the tenant
	refusal   atomic.Int64  // time and cause of the last refusal; see recordRefusal
	refusedIn atomic.Uint32 // 1 + the number of the measurement round in which the tenant was last refused
	state     atomic.Uint32
	backlog   Backlog
	index     uint16
	length    uint8 // length of label in bytes
	label     [labelMax]byte
	name      string // label as a string, created on demand; guarded by registry.mu
	recentUse int64  // exponentially decaying sum of recent units; guarded by registry.mu
}

// entry holds the fields of a tenant's account that the fast path uses. Entries are in a separate
// array, which is small enough to stay in the processor's cache.
type entry struct {
	key      atomic.Uint64 // of the account's tenant; 0 while unknown
	requests atomic.Int64  // admitted
}

// pinnedNote is a flag in the 32 spare bits (the note) of a tenant's slot in the fairness table. It
// means that the tenant's account is pinned, that is, never freed. Only pinned accounts have a
// weight or a limit.
const pinnedNote = 1 << 15

// usage holds the counters since the last Collect. A typical admission updates only one field.
type usage struct {
	*entry
	extra    atomic.Int64 // units admitted beyond one for each request
	refusals atomic.Int64
	refused  atomic.Int64 // units
	repeated atomic.Int64 // units that were decided but had already counted as demand

	blocked, surcharge atomic.Int64 // see Blocked and Surcharge in Use
}

func (u *usage) admit(cost int64) {
	u.requests.Add(1)
	if cost != 1 {
		u.extra.Add(cost - 1)
	}
}

// registry holds the tenant accounts of a class. Each tenant's tag has a note (32 spare bits) that
// caches two values: the index of the tenant's account, and the registry's version when the
// tenant's name was last looked up among the pinned names.
type registry struct {
	accounts paged.Array[[pageAccounts]account] // account 0 is unused; the last accounts are the per-core totals of restOf
	entries  paged.Array[[pageEntries]entry]
	version  atomic.Uint32 // 16 bits, never 0
	pinned   atomic.Pointer[map[string]*account]
	free     atomic.Int32 // number of accounts that requests may take
	cursor   atomic.Int64 // where the search for a free account starts, modulo maxAccounts

	mu      sync.Mutex // guards the fields below, and every account state change except opening
	weights map[string]Weight
	rules   map[string]Rule
	pending []Use // usage of accounts that were freed between two calls of Collect
}

// pageAccounts and pageEntries are the numbers of accounts and entries that are allocated together,
// as one page. Accounts are opened in index order, so a class with few tenants needs only one page
// of each.
const pageAccounts, pageEntries = 16, 256

func newRegistry() *registry {
	b := &registry{}
	b.entries.Init((maxAccounts+bucket.StripesMax*restSpacing)/pageEntries, nil)
	b.accounts.Init((maxAccounts+bucket.StripesMax)/pageAccounts, b.prepare)
	b.free.Store(maxAccounts - 1)
	b.version.Store(1)
	b.pinned.Store(&map[string]*account{})
	return b
}

// prepare connects a new page of accounts to their entries.
func (b *registry) prepare(page *[pageAccounts]account, index uint64) {
	for k := range page {
		i := int(index)*pageAccounts + k
		at := i
		if i >= maxAccounts {
			at = restEntry(i - maxAccounts)
		}
		page[k].index, page[k].entry = uint16(i), &b.entries.At(uint64(at / pageEntries))[at%pageEntries]
	}
	if index == 0 {
		page[0].state.Store(accountBusy)
	}
}

func (b *registry) account(i uint64) *account {
	return &b.accounts.At(i / pageAccounts)[i%pageAccounts]
}

// restOf returns the index of the account in which a core counts all tenants that have no account
// of their own.
func restOf(core int) int { return maxAccounts + core&(bucket.StripesMax-1) }

// restSpacing is the index distance between the counter entries of two cores. It puts them 128
// bytes apart, which avoids false sharing.
const restSpacing = 8

func restEntry(core int) int { return maxAccounts + core&(bucket.StripesMax-1)*restSpacing }

func (b *registry) usageOf(a *account, core int) *usage {
	if a != nil {
		return &a.usage
	}
	return &b.account(uint64(restOf(core))).usage
}

// noted returns the account whose index is cached in note, the spare bits of a tenant's slot in the
// fairness table, if the account still belongs to that tenant. current reports whether note is up
// to date.
func (b *registry) noted(note uint32, key uint64) (a *account, current bool) {
	current = note>>16 == b.version.Load()
	if uint16(note) == 0 {
		return nil, current && b.free.Load() <= 0
	}
	if a = b.account(uint64(note % maxAccounts)); a.key.Load() != key {
		return nil, false
	}
	return a, current
}

// find returns a tenant's account, or nil, and the value (note) with which to cache this lookup in
// the tenant's table slot. had is the tenant's previous account, or nil.
func (b *registry) find(had *account, key uint64, name string) (*account, uint32) {
	note := b.version.Load() << 16 // read first, so that the note's version is never newer than the pinned names
	a := lookUp(*b.pinned.Load(), name)
	if a != nil {
		note |= pinnedNote
	} else if a = had; a == nil {
		if a = b.open(name); a == nil {
			return nil, note
		}
	}
	a.key.Store(key)
	return a, note | uint32(a.index)
}

// open returns a new account, or nil if none is free.
func (b *registry) open(name string) *account {
	for {
		n := b.free.Load()
		if n <= 0 {
			return nil
		}
		if b.free.CompareAndSwap(n, n-1) {
			break
		}
	}
	for i := b.cursor.Load(); ; i++ { // the decrement has reserved one free account for this caller
		if a := b.account(uint64(i % maxAccounts)); a.state.Load() == accountFree && a.state.CompareAndSwap(accountFree, accountBusy) {
			bucket.Raise(&b.cursor, i+1)
			a.begin(name)
			return a
		}
	}
}

// opened returns an upper bound on the indexes of the accounts that have ever been in use.
func (b *registry) opened() int64 { return min(b.cursor.Load(), maxAccounts) }

func (a *account) begin(name string) {
	a.length = uint8(len(appendLabel(a.label[:0], name)))
	a.weight.Store(int64(UnitWeight))
	a.tagWeight.Store(0)
	a.runUntil.Store(0)
	a.retryAt.Store(1 << 63)
	a.refusedIn.Store(0)
	a.refusal.Store(0)
	a.flow.Store(0)
	a.state.Store(accountOpen)
}

// tenant returns the name of an open or closing account. registry.mu must be held.
func (a *account) tenant() string {
	if a.name != string(a.label[:a.length]) {
		a.name = string(a.label[:a.length])
	}
	return a.name
}

// Use is a tenant's usage at this node since the last [Fair.Collect].
type Use struct {
	Name     string // its [Label]; "" for anonymous requests
	Rest     bool   // this entry is the sum of all tenants that are not tracked by name
	Requests int64  // number of admitted requests
	Used     int64  // admitted units, including corrections; negative if refunds outweigh them
	Refusals int64
	Refused  int64 // units of the refused requests
	Demand   int64 // units offered, excluding early retries
	Blocked  int64 // the part of Refused that failed only because another charge of the same DecideAll call was refused
	// Surcharge is the extra cost, beyond Used, that dominant resource fairness charged to the
	// tenant, in micro-units.
	Surcharge int64
}

func (u *usage) drainTo(use *Use) {
	drain := func(n *atomic.Int64) int64 {
		if n.Load() == 0 {
			return 0
		}
		return n.Swap(0)
	}
	requests, refused := drain(&u.requests), drain(&u.refused)
	used := requests + drain(&u.extra)
	use.Requests += requests
	use.Used += used
	use.Refusals += drain(&u.refusals)
	use.Refused += refused
	use.Blocked += drain(&u.blocked)
	use.Surcharge += drain(&u.surcharge)
	use.Demand += used + refused - drain(&u.repeated)
}

// Collect returns each tenant's usage since the last call; a name may be reported more than once.
// It also frees the accounts of tenants with little traffic, so call it about once a second. Counts
// are exact by name for up to 3,071 tenants. Beyond that, only the heaviest tenants are reported by
// name.
func (f *Fair) Collect() (uses []Use) {
	b := f.registry
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.opened() {
		a := b.account(uint64(i))
		state := a.state.Load()
		if state < accountOpen {
			continue
		}
		b.drain(a)
		if state == accountClosing {
			a.recentUse = 0
			a.key.Store(0)
			a.state.Store(accountFree)
			b.free.Add(1)
		}
	}
	if short := freeAccounts - int(b.free.Load()); short > 0 {
		light := b.leastUsed(*b.pinned.Load())
		for _, a := range light[:min(short, len(light))] {
			a.state.Store(accountClosing)
			a.key.Store(0)
		}
	}
	rest := Use{Rest: true}
	for i := uint64(maxAccounts); i < maxAccounts+bucket.StripesMax; i += pageAccounts {
		if page := b.accounts.Peek(i / pageAccounts); page != nil {
			for k := range page {
				page[k].drainTo(&rest)
			}
		}
	}
	uses = b.pending
	b.pending = nil
	if rest != (Use{Rest: true}) {
		uses = append(uses, rest)
	}
	return uses
}

// drain moves an account's counts to b.pending.
func (b *registry) drain(a *account) {
	var use Use
	a.drainTo(&use)
	a.recentUse += min(max(use.Used+use.Refused, 0), bucket.MaxCost)<<10 - a.recentUse/64
	if use != (Use{}) {
		use.Name = a.tenant()
		b.pending = append(b.pending, use)
	}
}

// leastUsed returns the open accounts that are not pinned, the least used first.
func (b *registry) leastUsed(pinned map[string]*account) (all []*account) {
	for i := range b.opened() {
		if a := b.account(uint64(i)); a.state.Load() == accountOpen && pinned[a.tenant()] != a {
			all = append(all, a)
		}
	}
	slices.SortFunc(all, func(x, y *account) int { return cmp.Compare(x.recentUse, y.recentUse) })
	return all
}
