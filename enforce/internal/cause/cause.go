// Package cause lists the reasons for which a request can be refused. The code that refuses a
// request sets the cause, so it never has to be reconstructed afterwards.
package cause

// Cause is why a request was refused, or would have been in shadow mode.
type Cause uint8

// The causes. Those up to Sibling have the same numeric value as the corresponding enforce.Reason.
const (
	None         Cause = iota // not refused
	Class                     // the class's share is spent, and no other class can lend
	Budget                    // the node's share is spent
	TooLarge                  // the cost exceeds the largest bucket that the node can obtain for the class
	NoShare                   // the share is 0
	UnknownClass              // no such class
	BadCost                   // the cost is under 1
	Each                      // the class's per-tenant limit is exhausted
	Sibling                   // another charge of the same call was refused

	Allowance         // the budget's daily or monthly allowance, or this node's part of it, is spent
	FairShare         // the class has the tokens, but reserves them for tenants that have received less
	Repeat            // a retry arrived before its Retry-After, and the tokens are reserved for new requests
	TenantLimit       // the limit of this named tenant is spent
	TenantAllowance   // the allowance of this named tenant is spent
	TooLargeForTenant // the cost exceeds the size of one of the tenant's buckets
	Blocked           // the tenant or the key is blocked

	KeyLimit       // the key has spent its limit
	TooLargeForKey // the cost exceeds the key's entire limit, or its burst
	NoMajority     // a strict key limit could not be confirmed by a majority of the nodes
	TableFull      // a strict key limit has no free space for a new key
	BadKey         // the key is ambiguous: backends could parse it in several ways

	Origin // the share is spent, and was lowered to the rate that the origin accepts
	Paused // the origin has requested a pause

	OverLimit // the call's estimated cost exceeds the limit for an entire period, in a budget with a shared bucket

	Concurrent // the key has as many requests in progress as its limit allows
	Held       // the rest of the key's limit is held by requests in progress, which may still free it
	Banned     // the key has exceeded a limit with a ban, or a program has blocked it for a time
	NoOwner    // the node that owns the key did not respond, or the reachable nodes have no part of the key's amount

	Count = iota // the number of causes
)

// Reason returns the number of the enforce.Reason by which metrics and headers report c.
func (c Cause) Reason() uint8 {
	switch c {
	case Allowance, Origin, Paused:
		c = Budget
	case FairShare, Repeat:
		c = Class
	case TenantLimit, TenantAllowance, Blocked, KeyLimit, NoMajority, TableFull, BadKey, Concurrent, Held, Banned, NoOwner:
		c = Each
	case TooLargeForTenant, TooLargeForKey, OverLimit:
		c = TooLarge
	}
	return uint8(c)
}

// OfTenant reports whether one of the tenant's own limits refused the request. A larger share would
// not admit such a request, so it does not count as demand of its class.
func (c Cause) OfTenant() bool { return c.Reason() == uint8(Each) || c == TooLargeForTenant }

// Shortage reports whether the class or the budget temporarily has too few tokens.
func (c Cause) Shortage() bool { return c.Reason() == uint8(Class) || c.Reason() == uint8(Budget) }

// Final reports whether the request would be refused after any wait.
func (c Cause) Final() bool {
	return c == TooLarge || c == TooLargeForTenant || c == BadCost || c == UnknownClass || c == Blocked ||
		c == TooLargeForKey || c == BadKey || c == OverLimit
}

// String returns the cause's name as used in metrics and problem documents.
func (c Cause) String() string {
	return [Count]string{
		"none", "class", "budget", "too-large", "no-share", "unknown-class", "bad-cost", "each", "sibling",
		"allowance", "fair-share", "repeat", "tenant-limit", "tenant-allowance", "too-large-for-tenant", "blocked",
		"key-limit", "too-large-for-key", "no-majority", "table-full", "bad-key",
		"origin", "origin-paused", "over-limit",
		"concurrent", "held", "banned", "no-owner",
	}[c]
}

// Words describes the cause to an operator, as a clause that can follow "because".
func (c Cause) Words() string {
	return [Count]string{
		None:              "nothing refused it",
		Class:             "the class had spent its share at this node",
		Budget:            "this node had spent its share of the budget",
		TooLarge:          "the cost was above what the bucket of the class can hold",
		NoShare:           "this node had no share",
		UnknownClass:      "there was no such class",
		BadCost:           "the cost was under 1",
		Each:              "the tenant was over tenants.each",
		Sibling:           "another budget refused the same request",
		Allowance:         "the budget's allowance, or this node's part of it, was spent",
		FairShare:         "the tenant had used its fair share",
		Repeat:            "the client retried before its Retry-After",
		TenantLimit:       "the tenant had spent this node's share of its own limit",
		TenantAllowance:   "the tenant's allowance, or this node's part of it, was spent",
		TooLargeForTenant: "the cost was above what the tenant's bucket can hold",
		Blocked:           "the tenant is blocked",
		KeyLimit:          "the key had spent its limit",
		TooLargeForKey:    "the cost was above what the key may use at once",
		NoMajority:        "no majority of the nodes confirmed the count of a strict limit",
		TableFull:         "the table of strict limits had no free space for a new key",
		BadKey:            "the key was ambiguous or malformed",
		Origin:            "the origin accepted less than the limit, and this node had spent its share of the lowered rate",
		Paused:            "the origin had requested a pause",
		OverLimit:         "the call needed more than the limit of an entire period",
		Concurrent:        "the key had too many requests in progress",
		Held:              "requests in progress held the rest of the key's limit",
		Banned:            "the key was banned",
		NoOwner:           "the node that owns the key did not respond, or too few nodes were reachable",
	}[c]
}
