package api

import "slices"

// Domains summarizes the envoyproxy/ratelimit domains that the node has loaded.
type Domains struct {
	Count int `json:"count"`
	// First lists up to five domain names.
	First []string `json:"first,omitempty"`
}

const domainsNamed = 5

// With returns d, which may be nil, extended by the given domain names.
func (d *Domains) With(names []string) *Domains {
	if d == nil {
		d = &Domains{}
	}
	return &Domains{Count: d.Count + len(names), First: slices.Concat(d.First, names[:min(len(names), domainsNamed-len(d.First))])}
}
