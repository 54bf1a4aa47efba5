package count

import "github.com/subak-io/subak/internal/base/wide"

// This file divides a key's token bucket among classes.
//
// Every admitted request pays the key's bucket, so that bucket alone enforces the limit. Each class
// also has a reserve bucket, whose rate and size are the class's fraction of the key's. A class may
// take a token from the key's bucket in two cases:
//
//   - Its reserve bucket has a token. This guarantees the reserve.
//   - The key's bucket holds more than the class must leave for the other classes. This lends what
//     they do not use.
//
// As in a budget, a class normally leaves half of every other class's bucket. While it is overloaded,
// it leaves the whole buckets of the classes with a higher priority. Their pages then pass during a
// flood, and the flood still gets every token that would otherwise overflow.
//
// For example, a key has 100/s, of which class a has 60 % and class b 40 %. A flood in b takes 70
// tokens at once, and is then overloaded. It continues at 40/s from its reserve, until the key's
// bucket has refilled to 60. From then on it gets 100/s, minus what a uses.

const (
	// MaxClasses is the maximum number of classes of a limit.
	MaxClasses = 8
	// Whole is the fraction 1, in the millionths that a Class uses.
	Whole = 1_000_000
)

// Class is one class of a token bucket. Like a Rule, it is sent with every token request. The zero
// value is no class.
type Class struct {
	Number  int64 // 1 for the highest priority, up to MaxClasses
	Reserve int64 // the guaranteed fraction of the rate and of the burst
	// Leaves is the fraction of the burst that the class may not borrow. LeavesInOverload replaces it
	// while the class is overloaded.
	Leaves, LeavesInOverload int64
}

// Classes returns the classes for the given reserves, which are in order of priority and add up to
// Whole.
func Classes(reserves []int64) []Class {
	classes := make([]Class, len(reserves))
	rest, usable := int64(Whole), int64(0) // the reserves from this class on, and what it may borrow in overload
	for i, reserve := range reserves {
		c := Class{Number: int64(i + 1), Reserve: reserve, Leaves: (Whole - reserve) / 2}
		if i == 0 {
			usable = Whole - c.Leaves
		} else {
			// Each class stops borrowing earlier than the one before it, which gives that one priority.
			// A class with a small reserve still needs room in which spare tokens can collect between
			// two token requests.
			usable = min(max(rest, Whole/8), usable*3/4)
		}
		c.LeavesInOverload = Whole - usable
		rest = rest - reserve
		classes[i] = c
	}
	return classes
}

// Valid reports whether c is a class, and can divide a count under the rule.
func (c *Class) Valid(r *Rule) bool {
	return c.Number >= 1 && c.Number <= MaxClasses && r.Kind == Bucket
}

// Toggle converts between the ID of a key's bucket and the ID of the class's reserve bucket. Both
// have the same owner. The zero Class returns id.
func (c *Class) Toggle(id uint64) uint64 { return id ^ uint64(c.Number)<<1 }

// ReserveRule returns the rule of the class's reserve bucket, for the rule of the key's bucket. To
// represent fractions of a token, it counts perToken units for each token.
func (c *Class) ReserveRule(r Rule) (_ Rule, perToken int64) {
	perToken = min(Whole, MaxLimit/max(r.Limit, r.Burst))
	r.Limit = max(1, wide.MulDiv(r.Limit*perToken, c.Reserve, Whole, MaxLimit))
	r.Burst = max(perToken, wide.MulDiv(r.Burst*perToken, c.Reserve, Whole, MaxLimit))
	return r, perToken
}

// Capacity returns the highest cost that a request of the class can have.
func (c *Class) Capacity(r *Rule) int64 {
	return r.Burst - min(wide.MulDiv(r.Burst, c.Leaves, Whole, MaxLimit), r.Burst-1)
}

// Floor returns the number of tokens that the class must leave in the key's bucket when it borrows.
func (c *Class) Floor(k *Key, overloaded bool) int64 {
	leaves, size := c.Leaves, k.rule.Burst
	if overloaded {
		leaves = c.LeavesInOverload
	}
	return min(wide.MulDiv(size, leaves, Whole, MaxLimit), size-1)
}
