package keyfile

import (
	"strings"

	"github.com/cespare/xxhash/v2"
)

// A bad line must not take its amounts from a key, which would then fall to the limit's default.

// keptLine is the line number of an entry that comes from the previous list.
const keptLine = 0

// noteBadKey records the key of a bad line, if the previous list has it.
func (r *reader) noteBadKey(key string) {
	if r.previous == nil {
		return
	}
	if p := *r.previous.slotOf([]byte(key)); p != 0 {
		r.damaged = append(r.damaged, p)
	}
}

// noteLostKey records a bad line whose key cannot be read.
func (r *reader) noteLostKey(cells []string) {
	if r.withoutKey == nil {
		r.withoutKey = map[uint64]int{}
	}
	line := xxhash.Sum64String(strings.Join(cells, "\n"))
	r.withoutKey[line]++
	r.newlyLostKey = r.newlyLostKey || r.previous != nil && r.withoutKey[line] > r.previous.withoutKey[line]
}

// keepPrevious gives the keys of the bad lines their previous entries. A new line whose key cannot be read may
// be that of any key which the file lacks. An old one is that of a key which was kept before.
func (r *reader) keepPrevious() {
	if r.previous == nil {
		return
	}
	if len(r.withoutKey) > 0 {
		for p, e := range r.previous.entries() {
			if (r.newlyLostKey || e.line == keptLine) && *r.previous.slotOf(e.key) == p {
				r.damaged = append(r.damaged, p)
			}
		}
	}
	var lacking []entry
	for _, p := range r.damaged {
		if e := r.previous.at(p); *r.slotOf(e.key) == 0 {
			lacking = append(lacking, e)
		}
	}
	r.reserve(len(lacking))
	for _, e := range lacking {
		if *r.slotOf(e.key) == 0 { // a key may have several bad lines
			r.keep(e)
		}
	}
}

// keepPreviousOfAlias replaces an alias without a target by its key's previous entry, if that differs.
func (r *reader) keepPreviousOfAlias(alias entry) {
	if r.previous == nil {
		return
	}
	if p := *r.previous.slotOf(alias.key); p != 0 && string(r.previous.at(p).target) != string(alias.target) {
		r.keep(r.previous.at(p))
	}
}

// keep adds an entry of the previous list.
func (r *reader) keep(e entry) {
	e.line = keptLine
	if e.target == nil {
		allowed := r.previous.amounts[e.amounts]
		index, known := r.bySpelling[allowed.String()] // no spelling of the file matches, because those end in a newline
		if !known {
			index = r.addAmounts(allowed.String(), allowed)
		}
		e.amounts = index
		r.addToDigest(e)
	}
	*r.slotOf(e.key) = r.store(e)
	r.kept++
}
