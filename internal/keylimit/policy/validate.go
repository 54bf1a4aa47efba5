package policy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/count"
)

// Size limits. They bound the work per request, which is matched against every limit and charged to
// every amount. They also ensure that the configured keys fit in a config epoch (the configuration
// that nodes exchange) even if the keys do not compress.
const (
	MaxLimits   = 100
	MaxParts    = 8    // of a key
	MaxMatches  = 16   // of a limit
	MaxAmounts  = 8    // for one key
	MaxPlans    = 100  // of a limit
	MaxKeys     = 1000 // configured keys, summed over all limits
	MaxKeyBytes = 200  // length of a configured key or a plan name

	MinIPv4Prefix, MaxIPv4Prefix = 8, 32
	MinIPv6Prefix, MaxIPv6Prefix = 16, 128
	MinStatus, MaxStatus         = 200, 599

	MaxConcurrent = count.MaxHolds

	MaxUnits  = count.MaxLimit
	MaxPeriod = count.MaxPeriod
)

// Compare orders amounts by period, with calendar periods last.
func (a Amount) Compare(b Amount) int {
	return cmp.Or(cmp.Compare(a.Calendar, b.Calendar), cmp.Compare(a.Period, b.Period))
}

// Validate returns the first error in limits that did not come from the local configuration parser,
// such as those received from a peer.
func Validate(limits []Limit) error {
	keys := 0
	for i := range limits {
		l := &limits[i]
		if l.Name == "" || i > 0 && limits[i-1].Name >= l.Name {
			return fmt.Errorf("key limit %q has no name, or is a duplicate or out of order", l.Name)
		}
		if err := l.validate(); err != nil {
			return fmt.Errorf("key limit %q: %w", l.Name, err)
		}
		keys += l.StoredKeys()
	}
	if len(limits) > MaxLimits || keys > MaxKeys {
		return fmt.Errorf("%d key limits with %d keys; at most %d and %d are allowed", len(limits), keys, MaxLimits, MaxKeys)
	}
	return nil
}

func (l *Limit) validate() error {
	lacksPlanSource := len(l.Plans) > 0 && !l.PlanBy.valid() && !l.OnlyCallers() // a limit for callers reads no plan from requests
	conflictsWithStrict := l.Concurrent > 0 || l.Ban > 0 || len(l.CountStatus) > 0
	switch {
	case len(l.Per) > MaxParts || slices.ContainsFunc(l.Per, func(s Source) bool { return !s.valid() }):
		return errors.New("the source of its keys is unknown")
	case len(l.Plans) > MaxPlans || lacksPlanSource:
		return errors.New("its plans are too many, or their source is unknown")
	case l.IPv6Prefix != 0 && (l.IPv6Prefix < MinIPv6Prefix || l.IPv6Prefix > MaxIPv6Prefix):
		return fmt.Errorf("an IPv6 prefix of %d bits is out of range", l.IPv6Prefix)
	case l.IPv4Prefix != 0 && (l.IPv4Prefix < MinIPv4Prefix || l.IPv4Prefix >= MaxIPv4Prefix):
		return fmt.Errorf("an IPv4 prefix of %d bits is out of range", l.IPv4Prefix)
	case l.Burst < 0 || l.Burst > MaxUnits:
		return fmt.Errorf("a burst of %d is out of range", l.Burst)
	case l.Concurrent < 0 || l.Concurrent > MaxConcurrent:
		return fmt.Errorf("%d concurrent requests are out of range", l.Concurrent)
	case l.Ban < 0 || l.Ban > MaxPeriod:
		return fmt.Errorf("a ban of %v is out of range", l.Ban)
	case slices.ContainsFunc(l.CountStatus, func(status int) bool { return status < MinStatus || status > MaxStatus }):
		return errors.New("a counted status is out of range")
	case len(l.CountStatus) > 0 && l.CostOf != "" && !l.OnlyCallers():
		return errors.New("it has count_status and takes its costs from a budget")
	case l.Strict && conflictsWithStrict:
		return errors.New("it is strict, and has concurrent, count_status or ban")
	case l.Conserved && (l.Strict || !l.IsBucket()):
		return errors.New("it is conserved, but strict or no token bucket")
	case len(l.Matches()) > MaxMatches:
		return errors.New("it has too many matches")
	}
	if err := errors.Join(l.validateExceptions(), l.validateClasses()); err != nil {
		return err
	}
	for _, m := range l.AllMatches() {
		if !m.HasValidNetworks() {
			return errors.New("a network of its match is invalid")
		}
	}
	for _, allowed := range l.All() {
		if err := allowed.Validate(); err != nil {
			return err
		}
	}
	return nil
}

func (l *Limit) validateExceptions() error {
	own := l.Matches()
	if slices.ContainsFunc(own, func(m Match) bool { return len(m.Except) > MaxMatches }) {
		return errors.New("it has too many exceptions")
	}
	if slices.ContainsFunc(l.AllMatches()[len(own):], func(m Match) bool { return len(m.Except) > 0 }) {
		return errors.New("an exception or a class has an exception")
	}
	return nil
}

// All returns the default amounts, followed by those of the plans and the configured keys in any
// order.
func (l *Limit) All() []Allowed {
	all := []Allowed{l.Default}
	for _, table := range []map[string]Allowed{l.Plans, l.Keys} {
		for _, allowed := range table {
			all = append(all, allowed)
		}
	}
	return all
}

func (s Source) valid() bool {
	switch s.From {
	case Header, Query, Cookie, Descriptor:
		return s.Name != ""
	case Client, Path, Tenant, Host, Clearance:
		return s.Name == ""
	}
	return false
}

// Validate returns an error if an amount is out of range, or if the amounts are not sorted by
// Compare.
func (a Allowed) Validate() error {
	if len(a.Amounts) > MaxAmounts || a.Blocked && len(a.Amounts) > 0 {
		return fmt.Errorf("%d amounts are too many", len(a.Amounts))
	}
	for i, x := range a.Amounts {
		byCalendar := x.Period == 0 && (x.Calendar == calendar.Day || x.Calendar == calendar.Month)
		byPeriod := x.Calendar == "" && x.Period > 0 && x.Period <= MaxPeriod && x.Period%time.Second == 0
		inRange := x.Units >= 1 && x.Units <= MaxUnits
		hasPeriod := byCalendar || byPeriod
		inOrder := i == 0 || a.Amounts[i-1].Compare(x) < 0
		if !inRange || !hasPeriod || !inOrder {
			return fmt.Errorf("the amount %v is out of range or out of order", x)
		}
	}
	return nil
}
