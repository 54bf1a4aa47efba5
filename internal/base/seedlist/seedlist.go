// Package seedlist holds the seeds of a running gossip node, which a reload replaces.
//
// Package gossip embeds a [List], which has no exported methods. Package node can thus replace the seeds without
// that becoming part of the public API. All functions are safe for concurrent use.
package seedlist

import (
	"slices"
	"sync/atomic"
)

// List is a list of host:port addresses. The zero value is empty.
type List struct{ addresses atomic.Pointer[[]string] }

func (l *List) list() *List { return l }

// Holder is a pointer to a struct that embeds a [List].
type Holder interface{ list() *List }

// Get returns the seeds, which the caller must not modify.
func Get(h Holder) []string {
	if seeds := h.list().addresses.Load(); seeds != nil {
		return *seeds
	}
	return nil
}

// Set replaces the seeds.
func Set(h Holder, seeds []string) { h.list().addresses.Store(new(slices.Clone(seeds))) }
