package epoch

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/base/calendar"
)

// MaxAllowance is the largest allowance, in units.
const MaxAllowance = 1_000_000_000_000_000_000

// Allowance is the number of units that all nodes together may admit in one calendar day or month.
type Allowance struct {
	Amount int64           `json:"amount"`
	Per    calendar.Period `json:"per"`
}

// TenantID is a hash that is displayed instead of a tenant's name, which may be a secret.
type TenantID uint64

// IDOf returns the first eight bytes of a name's SHA-256.
func IDOf(name string) TenantID {
	sum := sha256.Sum256([]byte(name))
	return TenantID(binary.BigEndian.Uint64(sum[:]))
}

// String returns 16 hexadecimal digits.
func (id TenantID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

// ParseID is the inverse of String.
func ParseID(s string) (TenantID, bool) {
	id, err := strconv.ParseUint(s, 16, 64)
	return TenantID(id), err == nil && len(s) == 16
}

// TenantOf marks a budget that implements one tenant's limit within a parent budget. Nodes share it
// like any other budget, and the tenant's requests are charged to both budgets.
type TenantOf struct {
	Budget string        `json:"budget"`
	Name   string        `json:"name"`
	Period time.Duration `json:"period_ns,omitempty"` // the period in which the limit was written; 0 for a second
	// Classes lists the classes that share this limit.
	Classes []string `json:"classes"`
}

// BlockedRate is the limit that represents a blocked tenant. It is not 0, because a budget of 0 is invalid.
const BlockedRate allocator.Rate = 1

// Blocks reports whether the budget is the limit of a blocked tenant.
func (b *Budget) Blocks() bool { return b.Tenant != nil && b.Spec.Budget == BlockedRate }

// periodOf returns the period in which the limit of b, a budget of d, was written, or 0.
func (d *Document) periodOf(b *Budget) time.Duration {
	if b.Tenant != nil {
		return b.Tenant.Period
	}
	return d.Sizes[b.Name].Period
}

func (b *Budget) limitWords(period time.Duration) string {
	if b.Blocks() {
		return "blocked"
	}
	return ratePer(b.Spec.Budget, b.Unit, period)
}

// LimitOf returns the name of the budget that limits one tenant of a budget. The name contains a
// slash, so it cannot collide with a configured budget.
func LimitOf(budget, tenant string) string {
	if len(budget) > 47 {
		budget = budget[:31] + IDOf(budget).String()
	}
	return budget + "/" + IDOf(tenant).String()
}

// ForTenant returns the budget that limits a tenant of b over all nodes.
func (b *Budget) ForTenant(of TenantOf, limit allocator.Rate) Budget {
	of.Budget = b.Name
	class := allocator.ClassSpec{
		Name: "tenant", Reservation: limit, Rule: allocator.MaxMin,
		Lend: allocator.Whole, Borrow: allocator.Unlimited, Protect: allocator.Whole,
	}
	return Budget{
		Name: LimitOf(b.Name, of.Name), Unit: b.Unit, Burst: b.Burst, TakeoverPPM: b.TakeoverPPM, Tenant: &of,
		Spec: allocator.Spec{Budget: limit, Weights: slices.Clone(b.Spec.Weights), Classes: []allocator.ClassSpec{class}},
	}
}

func (b *Budget) validateLimits() error {
	if b.Credits < 0 || b.Credits > tenant.MaxCredits {
		return fmt.Errorf("credits %v: must be 0 to %v", b.Credits, tenant.MaxCredits)
	}
	for i, a := range b.Allowances {
		inRange := a.Amount >= 1 && a.Amount <= MaxAllowance
		knownPeriod := a.Per == calendar.Day || a.Per == calendar.Month
		inOrder := i == 0 || b.Allowances[i-1].Per < a.Per
		if !inRange || !knownPeriod || !inOrder {
			return fmt.Errorf("allowance %d per %q: must be 1 to 10^18, for a day and then for a month", a.Amount, a.Per)
		}
	}
	if b.Tenant == nil { // the remaining rules are for the limit of a tenant
		return nil
	}
	if len(b.Spec.Classes) != 1 || len(b.Tenants) > 0 || b.Tenant.Period < 0 {
		return errors.New("the limit of a tenant must have one class, no tenants and no negative period")
	}
	return nil
}

func (b *Budget) cloneLimits() {
	b.Allowances = slices.Clone(b.Allowances)
	if b.Tenant != nil {
		t := *b.Tenant
		t.Classes = slices.Clone(t.Classes)
		b.Tenant = &t
	}
}

func (c *comparison) limits(a, b *Budget) {
	c.note("credits", a.Credits.String(), b.Credits.String())
	c.note(whatAllowances, a.allowanceWords(), b.allowanceWords())
	if a.Tenant != nil && b.Tenant != nil {
		c.note("applies in", strings.Join(a.Tenant.Classes, ", "), strings.Join(b.Tenant.Classes, ", "))
		c.note(whatPeriod, max(a.Tenant.Period, time.Second).String(), max(b.Tenant.Period, time.Second).String())
	}
}

func (b *Budget) allowanceWords() string {
	if len(b.Allowances) == 0 {
		return "none"
	}
	var words []string
	for _, a := range b.Allowances {
		words = append(words, fmt.Sprintf("%d%s/%s", a.Amount, strings.TrimSuffix(b.Unit, "/s"), a.Per))
	}
	return strings.Join(words, ", ")
}
