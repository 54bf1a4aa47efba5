package keycheck

// Attempt names one attempt to admit a request. The zero value is the only attempt of a request that does not wait.
type Attempt struct {
	Kind AttemptKind
	// Alone is set if no attempt has preceded a Final one.
	Alone bool
	// ForStatus is set if the request will wait after a refusal for which [Waiter.AwaitsStatus] is true, even if
	// its Kind is Only.
	ForStatus bool
	// ForClass is the same for a refusal for which [Waiter.ClassWait] is positive.
	ForClass bool
	// Ordered is set if the request must not overtake those that wait for its keys at other nodes; see order.go.
	Ordered bool
	// Behind is the number of requests that are queued behind this one in its lane.
	Behind int
	// Place is from [Waiter.Enqueue], or nil if the request is not queued.
	Place *Place
}

// AttemptKind is the position of an attempt in its request's wait.
type AttemptKind uint8

// The kinds of attempts. A refusal is counted only for Only and Final.
const (
	// Only is for a request that does not queue. It may still wait briefly for tokens from peers.
	Only AttemptKind = iota
	// First is for a request that will queue if it is refused.
	First
	// Probe replaces First if other requests are queued already. It only checks whether a limit would refuse the
	// request. Taking tokens even briefly could cause the requests ahead of it to be refused.
	Probe
	// Queued is for a request whose turn in the queue has come.
	Queued
	// Final is for a request that cannot wait, or no longer.
	Final
)

// WillRetry reports whether any refusal is provisional, and therefore not counted.
func (a Attempt) WillRetry() bool { return a.Kind != Only && a.Kind != Final }

// IsRetry reports whether an earlier attempt may have been refused.
func (a Attempt) IsRetry() bool { return a.Kind == Queued || a.Kind == Final }
