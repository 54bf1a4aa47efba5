package api

import "slices"

// Domains are those that the doors with ratelimit have loaded.
type Domains struct {
	Count int `json:"count"`
	// First has the names of at most five.
	First []string `json:"first,omitempty"`
}

const domainsNamed = 5

// With returns d, which may be nil, and the domains of one more door.
func (d *Domains) With(names []string) *Domains {
	if d == nil {
		d = &Domains{}
	}
	return &Domains{Count: d.Count + len(names), First: slices.Concat(d.First, names[:min(len(names), domainsNamed-len(d.First))])}
}
