// Package cause names why a request was refused. The code that refuses sets the cause, so
// nothing has to work it out afterwards. The package has only constants.
package cause

// Cause is why a request was refused, or would have been in shadow mode.
type Cause uint8

// The causes. Those up to Sibling have the number of their enforce.Reason.
const (
	None         Cause = iota // not refused
	Class                     // the class's share is spent, and no other class can lend
	Budget                    // the node's share is spent
	TooLarge                  // the cost is above what the bucket of class or budget can hold
	NoShare                   // the share is 0
	UnknownClass              // no such class
	BadCost                   // the cost is under 1
	Each                      // the bound on each tenant of the class is spent
	Sibling                   // another charge of the same call was refused

	Allowance         // the budget's allowance is spent, or this node's part of it
	FairShare         // the class has the tokens, but keeps them for tenants that got less
	Repeat            // it came back before its Retry-After, and the tokens are kept for new requests
	TenantLimit       // the limit of this named tenant is spent
	TenantAllowance   // likewise its allowance
	TooLargeForTenant // the cost is above what the tenant's bound or limit can hold
)

// Reason returns the number of the enforce.Reason by which metrics and headers report c.
func (c Cause) Reason() uint8 {
	switch c {
	case Allowance:
		c = Budget
	case FairShare, Repeat:
		c = Class
	case TenantLimit, TenantAllowance:
		c = Each
	case TooLargeForTenant:
		c = TooLarge
	}
	return uint8(c)
}

// OfTenant reports whether the tenant's own bound or limit refused. A larger share would not
// serve such a request, so it is no demand of its class.
func (c Cause) OfTenant() bool { return c.Reason() == uint8(Each) || c == TooLargeForTenant }

// Shortage reports whether class or budget has too little at present.
func (c Cause) Shortage() bool { return c.Reason() == uint8(Class) || c.Reason() == uint8(Budget) }

// String returns the cause's name.
func (c Cause) String() string {
	return [...]string{
		"none", "class", "budget", "too-large", "no-share", "unknown-class", "bad-cost", "each", "sibling",
		"allowance", "fair-share", "repeat", "tenant-limit", "tenant-allowance", "too-large-for-tenant",
	}[c]
}
