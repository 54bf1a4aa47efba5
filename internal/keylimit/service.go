package keylimit

import (
	"encoding/binary"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dchest/siphash"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/keyfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// Service gives frontends access to the current key limits. It exists for the lifetime of the node.
// The zero value has no limits.
type Service struct {
	// WithoutBudgets means that a program which embeds the node has only key limits. Its handle reads this once.
	WithoutBudgets bool
	// Forwarding has samples of the requests of Envoy and of Go middleware, on the counter's clock.
	Forwarding forwarding.Watch

	limits atomic.Pointer[Limits]
	sums   atomic.Pointer[Sums]
	stated atomic.Pointer[Stated]
	notes  atomic.Pointer[Counter]
}

// Limits returns the current limits, or nil if there are none. A request must call it once and use
// that result throughout.
func (s *Service) Limits() *Limits {
	if s == nil {
		return nil
	}
	return s.limits.Load()
}

// SharedAddress reports a proxy in front of Envoy or a Go program whose clients all share one count.
func (s *Service) SharedAddress() (forwarding.Finding, bool) {
	if l := s.Limits(); l != nil {
		return s.Forwarding.Find(l.Now())
	}
	return forwarding.Finding{}, false
}

// Set publishes new limits. nil removes all limits.
func (s *Service) Set(l *Limits) { s.limits.Store(l) }

// Secret is the secret of the keyed hash that keeps plaintext keys out of packets and files. All
// nodes must use the same secret.
type Secret [16]byte

// hashKeys derives the SipHash keys for the named limit.
func (s Secret) hashKeys(name string) (k0, k1 uint64) {
	return siphash.Hash128(binary.LittleEndian.Uint64(s[:]), binary.LittleEndian.Uint64(s[8:]), []byte(name))
}

// Overrides provides the limits, blocks and resets that operators have set for individual keys.
type Overrides interface {
	// Find returns the override for a key hash, if there is one. The result's Allowed is nil if the
	// key's counts were reset but its limits are unchanged. Each new value of Reset starts the
	// key's counts from zero. Find must be fast, and must not allocate.
	Find(key uint64) (Override, bool)
}

// Override is an operator's setting for one key.
type Override struct {
	Allowed *policy.Allowed
	Unit    string // the unit of Allowed
	Ends    int64  // when Allowed expires, in Unix milliseconds, or 0 for never
	Reset   uint64
}

// Fits reports whether the override applies to a key limit that counts in the given unit. An
// override with amounts applies only if its unit is the same: 100 tokens must not be read as 100
// microdollars. An override without amounts, such as a block, applies in any unit.
func (o Override) Fits(unit string) bool {
	return o.Allowed != nil && (o.Unit == unit || len(o.Allowed.Amounts) == 0)
}

// Limits holds the key limits of one configuration. It is immutable.
type Limits struct {
	*Counter
	Entries []*Entry

	env Environment
}

// Environment holds the runtime dependencies of a set of limits.
type Environment struct {
	Counter   *Counter
	Secret    Secret
	Former    *Former // nil while the cluster has one secret
	Calendar  calendar.Calendar
	Overrides Overrides       // may be nil
	Refusals  Refusals        // may be nil
	Registry  *Registry       // may be nil
	Files     []*keyfile.List // each limit takes the first that fits it
	Wall      func() time.Time
	Foreign   []string // see [Entry.Foreign]
	// Countings has the former countings of all limits; see former_countings.go.
	Countings []policy.FormerCounting

	reader *formerReader // nil without former secrets and countings
}

// Entry is one configured key limit, prepared for serving requests.
type Entry struct {
	policy.Limit
	Counts *Counts
	// Recent is nil for a limit that callers state.
	Recent *Matches
	// Outgoing is the previous version of the limit while a change is pending, or nil. Requests
	// must pass both versions.
	Outgoing *Entry
	// File is the content of the limit's keys_file at this node, or nil.
	File *keyfile.List
	// Resolves is set if a request's key must be found with Resolve instead of Hash.
	Resolves bool
	// Sum makes the amounts keep counting beyond their limits, and refuse nothing; see
	// [Charge.Total]. It requires a direct limit with fixed windows.
	Sum bool
	// Stated is set if the limit comes from a caller, and not from the configuration.
	Stated bool
	// Statements has an entry for each limit that callers have stated under this name, and Use
	// describes such an entry. Only [Limits.WithUses] sets them.
	Statements []*Entry
	Use        *StatedUse

	statement     *statedLimit // nil unless this node's callers have stated the limit
	total         int64        // see count.Rule.Total
	env           Environment
	hasher                 // for the current secret
	former        []hasher // for the former secrets
	countings     []policy.FormerCounting
	defaultCharge *Charge // precomputed if the default is a single amount with a fixed period
	classes       []count.Class
	keys          map[uint64]*policy.Allowed
	plans         map[string]*policy.Allowed
	day, month    atomic.Pointer[window]

	unknownPlans *UnknownPlans
	breakdown    breakdown

	public   bool   // listed keys may be shown
	unlisted []byte // policy.Unlisted
	fileByID func() func(id uint64) []byte
}

// window is the current calendar day or month, and the length of the next one.
type window struct {
	start, end time.Time
	next       time.Duration
}

// NewLimits prepares validated limits for serving. A key keeps its counts across configuration
// changes as long as the secret, the limit's name and unit, and the amount's period and kind are
// unchanged. It keeps those of the day and the month under any counting in s.Countings.
func NewLimits(limits []policy.Limit, s Environment) *Limits {
	if s.Former != nil {
		s.reader = s.Former.reader
	} else if s.reader == nil && len(s.Countings) > 0 {
		s.reader = newFormerReader()
	}
	l := &Limits{Counter: s.Counter, env: s}
	for _, limit := range limits {
		e := &Entry{Limit: limit, Counts: s.Registry.Of(limit.Name), env: s, keys: map[uint64]*policy.Allowed{}, plans: map[string]*policy.Allowed{}}
		e.unknownPlans = s.Registry.UnknownPlans(limit.Name)
		e.Recent = s.Registry.matchesOf(&limit)
		e.total = totalNumber(&limit, limit.Counting())
		e.countings = formerCountingsOf(&limit, s.Countings)
		e.classes = classesOf(&limit)
		e.hasher, e.former = s.Secret.hasher(limit.Name, limit.Unit), s.Former.hashers(limit.Name, limit.Unit)
		e.useFiles(s.Files)
		for text, allowed := range limit.Keys {
			e.keys[e.hash([]byte(text))] = &allowed
		}
		for name, allowed := range limit.Plans {
			e.plans[name] = &allowed
		}
		if amounts := e.Default.Amounts; len(amounts) == 1 && amounts[0].Calendar == "" && !e.Direct() {
			e.defaultCharge = &Charge{}
			e.prepare(e.defaultCharge, &e.Default, &amounts[0], 0)
		}
		e.breakdown = s.Registry.breakdownOf(&limit)
		l.Entries = append(l.Entries, e)
	}
	return l
}

// Foreign reports whether the limit belongs to another program, and so applies only to calls that name it.
func (e *Entry) Foreign() bool { return slices.Contains(e.env.Foreign, e.Name) }

// Hash hashes the complete text of a key, and looks it up in the limit's file.
func (e *Entry) Hash(text []byte) (key Key) {
	if e.former != nil {
		key = e.hashUnderAll(text)
	} else {
		key.ID = siphash.Hash(e.k0, e.k1, text)
	}
	if e.File != nil {
		key.listed = e.File.Find(text)
	}
	return key
}

// AllowedFor returns the amounts that apply to a key. In order of precedence, they come from an
// operator's override, the key's entry in the limit's keys setting, its line in the file, the
// request's plan, or the limit's default. An unknown plan gets the default.
func (e *Entry) AllowedFor(key Key, plan string) (allowed *policy.Allowed, reset uint64) {
	var o Override
	var found bool
	switch {
	case e.env.Overrides == nil:
	case key.all == nil:
		o, found = e.env.Overrides.Find(key.ID)
	default:
		o, found = e.overrideUnderAll(key)
	}
	if found {
		reset = o.Reset
		if o.Fits(e.Unit) {
			allowed = o.Allowed
		}
	}
	if allowed == nil {
		allowed = e.Configured(key, plan)
	}
	return allowed, reset
}

// BlockLeft returns the time until an operator's block of a key ends. It is 0 if the key has no
// such block, or if the key would still be blocked afterwards.
func (e *Entry) BlockLeft(key Key, plan string) time.Duration {
	var o Override
	switch {
	case e.env.Overrides == nil:
	case key.all == nil:
		o, _ = e.env.Overrides.Find(key.ID)
	default:
		o, _ = e.overrideUnderAll(key)
	}
	if o.Ends == 0 || !o.Allowed.Blocked || e.Configured(key, plan).Blocked {
		return 0
	}
	// An override stays in force for a moment after its end, until the node removes it.
	return max(time.Millisecond, time.UnixMilli(o.Ends).Sub(e.env.Wall()))
}

// Configured is AllowedFor without the override.
func (e *Entry) Configured(key Key, plan string) (allowed *policy.Allowed) {
	if len(e.keys) > 0 {
		allowed = e.keys[key.ID]
	}
	if allowed == nil {
		allowed = key.listed
	}
	if allowed == nil && plan != "" {
		allowed = e.plans[e.PlanNamed(plan)]
	}
	if allowed == nil {
		allowed = &e.Default
	}
	return allowed
}

// AppendCharges appends one charge for each amount that applies to the key, and then one for a slot
// if the limit has Concurrent. For a blocked key it appends nothing, and reports blocked.
func (e *Entry) AppendCharges(to []Charge, key Key, plan string, cost int64) (charges []Charge, blocked bool) {
	allowed, reset := e.AllowedFor(key, plan)
	if n := len(to); allowed == &e.Default && reset == 0 && e.defaultCharge != nil && n < cap(to) && key.all == nil {
		to = to[:n+1] // extend in place, because append would copy the charge twice
		ch := &to[n]
		*ch = *e.defaultCharge
		ch.fillIn(key.ID, cost)
		return to, allowed.Blocked
	}
	if e.Direct() {
		return e.appendDirect(to, key, allowed, reset, cost), allowed.Blocked
	}
	charges = e.appendCharges(to, key, allowed, reset, cost)
	if e.env.reader != nil { // saves most requests a call
		e.addFormerCounts(charges[len(to):], key, allowed, reset)
	}
	return charges, allowed.Blocked
}

func (e *Entry) appendCharges(to []Charge, key Key, allowed *policy.Allowed, reset uint64, cost int64) []Charge {
	for i := range allowed.Amounts {
		to = append(to, Charge{})
		e.prepare(&to[len(to)-1], allowed, &allowed.Amounts[i], reset)
		to[len(to)-1].fillIn(key.ID, cost)
	}
	return to
}

// prepare initializes the fields of a zero charge that do not depend on the key.
func (e *Entry) prepare(ch *Charge, allowed *policy.Allowed, a *policy.Amount, reset uint64) {
	ch.ID = scramble(e.rule(&ch.Rule, allowed, a) + reset + e.unit)
	ch.Entry = e
	ch.Amount = *a
}

// fillIn adds the key and the cost to a prepared charge.
func (ch *Charge) fillIn(key uint64, cost int64) {
	ch.ID = countID(key, ch.ID)
	ch.Cost = min(cost, count.MaxLimit+1)
	ch.Key = key
}

// countID returns the ID of the count for one amount of a key, such as 10/s. The ID's top bits,
// which select the owner node, depend only on the key, so all amounts of a key are counted on the
// same node.
func countID(key, amount uint64) uint64 {
	return table.First(table.SlotOf(key)) | scramble(key+amount)/table.Slots | 1
}

// rule fills the zero rule r with the counting rule for an amount. The returned value is mixed into
// the count's ID, so that incompatible rules never share a count.
func (e *Entry) rule(r *count.Rule, allowed *policy.Allowed, a *policy.Amount) (kind uint64) {
	r.Strict = e.Strict
	r.Limit = a.Units
	r.Period = a.Period
	kind = uint64(a.Period)
	switch {
	case a.Calendar != "":
		e.byCalendar(r, a.Calendar)
		kind = uint64(len(a.Calendar))
		if a.Calendar == calendar.Month && !e.Stated && !e.Sum {
			r.Burst = e.total
		}
	case len(e.Classes) > 0 && *a == shortest(allowed):
		r.Kind, r.Burst = count.Bucket, e.classBurst(*a)
	case e.Burst > 0 && *a == shortest(allowed):
		r.Kind, r.Burst = count.Bucket, e.burstOf(*a)
	case e.Sliding:
		r.Kind = count.Sliding
	}
	r.Unconserved = e.Unconserved
	kind = kind*8 + uint64(r.Kind)
	if r.Strict {
		*r = r.Counted()
		kind += strictKind
	}
	if len(e.CountStatus) > 0 {
		kind += statusKind
	}
	if e.Sum {
		r.Sum = true
		kind = kind + sumKind
	}
	return kind
}

// byCalendar sets the rule's durations from the current calendar day or month.
func (e *Entry) byCalendar(r *count.Rule, p calendar.Period) {
	now := e.env.Wall()
	w := e.window(p, now)
	r.Period, r.WindowLeft = w.next, w.end.Sub(now)
}

func shortest(allowed *policy.Allowed) (shortestAmount policy.Amount) {
	for _, a := range allowed.Amounts {
		if a.Period > 0 && (shortestAmount.Period == 0 || a.Period < shortestAmount.Period) {
			shortestAmount = a
		}
	}
	return shortestAmount
}

// burstOf scales the burst by an amount's rate, so that a plan with ten times the rate has ten
// times the burst.
func (e *Entry) burstOf(a policy.Amount) int64 {
	base := shortest(&e.Default)
	if base.Period == 0 || a == base {
		return e.Burst
	}
	// Divide last, or a default with a long period would round the burst away. Only a product that
	// overflows is large enough to be divided first.
	unit := min(time.Second, a.Period, base.Period)
	product := wide.MulDiv(e.Burst, int64(base.Period), int64(unit), math.MaxInt64)
	scaled := wide.MulDiv(product, a.Units, base.Units, math.MaxInt64)
	if product < math.MaxInt64 && scaled < math.MaxInt64 {
		return max(1, wide.MulDiv(scaled, int64(unit), int64(a.Period), count.MaxLimit))
	}
	scaled = wide.MulDiv(e.Burst, a.Units, base.Units, count.MaxLimit)
	return max(1, wide.MulDiv(scaled, int64(base.Period), int64(a.Period), count.MaxLimit))
}

// Length returns the period of an amount. For a calendar amount, it is the length of the current
// day or month.
func (e *Entry) Length(a policy.Amount) time.Duration {
	if a.Calendar == "" {
		return a.Period
	}
	w := e.window(a.Calendar, e.env.Wall())
	return w.end.Sub(w.start)
}

func (e *Entry) window(p calendar.Period, now time.Time) *window {
	kept := &e.day
	if p == calendar.Month {
		kept = &e.month
	}
	w := kept.Load()
	if w == nil || now.Before(w.start) || !now.Before(w.end) {
		w = &window{}
		w.start, w.end = e.env.Calendar.Window(p, now)
		_, after := e.env.Calendar.Window(p, w.end)
		w.next = after.Sub(w.end)
		kept.Store(w)
	}
	return w
}

// scramble is a cheap bit mixer. One round is enough, because the input is already a hash.
func scramble(x uint64) uint64 {
	x *= 0x9e3779b97f4a7c15
	return x ^ x>>32
}
