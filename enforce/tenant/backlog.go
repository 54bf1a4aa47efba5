package tenant

import "sync/atomic"

// Backlog counts the requests of one tenant that wait for tokens from peers. A nil Backlog counts
// nothing, and is never empty.
type Backlog struct{ requests atomic.Int32 }

// Backlog returns the tenant's backlog, or nil unless it has an account in a fair class. The count
// outlives the account, so a request can leave it after the account has passed to another tenant.
func (t *Tenant) Backlog() *Backlog {
	if t.fair == nil || t.account == nil {
		return nil
	}
	return &t.account.backlog
}

// Add changes the number of waiting requests.
func (b *Backlog) Add(requests int32) {
	if b != nil {
		b.requests.Add(requests)
	}
}

// Empty reports whether no request of the tenant waits.
func (b *Backlog) Empty() bool { return b != nil && b.requests.Load() == 0 }
