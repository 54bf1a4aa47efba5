package allowance

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/varint"
)

// Counts transfer the tables from one lineage (one bootstrap of the cluster) to another. A claim
// stays attributed to the lineage in which it was made (rule "count-once"), so combining counts is
// just merging claims. A shared history counts once, and two nodes with the same name in different
// lineages both count. The encoding is:
//
//	counts  format, root (8 bytes), tables, hash of all preceding bytes (8)
//	table   0 for a day or 1 for a month, start in Unix seconds, length of the budget's
//	        name, the name, number of claims, claims with their lineages
//
// A window that is not a UTC day or month has 2 or 3 instead, and its length in seconds follows the
// start.
const (
	countsFormat = 1
	countsMax    = 64 << 20 // bytes
	tablesMax    = 1 << 14
	nameMax      = 1 << 10
	secondsMax   = 33 * 24 * 60 * 60 // maximum length of a window

	kindMonth, kindWithEnd = 1, 2
)

// Counts encodes all units that were or may have been spent. It returns nil if there are none.
// Equal tables give equal bytes.
func (b *Tracker) Counts() []byte {
	p := beginCounts(b.cfg.Root)
	head := len(p)
	for _, key := range slices.Sorted(maps.Keys(b.tables)) {
		t := b.tables[key]
		if len(t.Claims) == 0 {
			continue
		}
		claims := slices.Clone(t.Claims)
		if i, ok := t.find(b.self); ok {
			claims[i].Units = max(claims[i].Units, t.spent()) // include units overspent since the last step
		}
		p = t.appendCounts(p, claims)
	}
	if len(p) == head {
		return nil
	}
	return sealCounts(p)
}

func beginCounts(root uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{countsFormat}, root)
}

func sealCounts(p []byte) []byte { return binary.BigEndian.AppendUint64(p, xxhash.Sum64(p)) }

// appendCounts encodes the table's window and budget name, with the given claims.
func (s *StoredTable) appendCounts(p []byte, claims []Claim) []byte {
	p = binary.AppendUvarint(s.appendWindow(p), uint64(len(s.Budget)))
	p = binary.AppendUvarint(append(p, s.Budget...), uint64(len(claims)))
	for _, c := range claims {
		p = c.appendWithLineage(p)
	}
	return p
}

func (s *StoredTable) appendWindow(p []byte) []byte {
	var kind byte
	if s.Per == calendar.Month {
		kind = kindMonth
	}
	if s.End.IsZero() {
		return binary.AppendUvarint(append(p, kind), uint64(s.Start.Unix()))
	}
	p = binary.AppendUvarint(append(p, kind|kindWithEnd), uint64(s.Start.Unix()))
	return binary.AppendUvarint(p, uint64(s.End.Unix()-s.Start.Unix()))
}

func readWindow(r *varint.Reader) (t StoredTable, ok bool) {
	kind := r.Uint(kindMonth | kindWithEnd)
	t = StoredTable{Per: [...]calendar.Period{calendar.Day, calendar.Month}[kind&kindMonth], Start: time.Unix(int64(r.Uint(1<<37)), 0).UTC()}
	if kind&kindWithEnd == 0 {
		return t, t.in(calendar.Calendar{})
	}
	t.End = t.Start.Add(time.Duration(r.Uint(secondsMax)) * time.Second)
	return t, t.End.After(t.Start)
}

// Inherit merges the result of any Tracker's Counts into the tables. If the bytes are corrupt, it
// returns false and changes nothing.
func (b *Tracker) Inherit(counts []byte) bool {
	s, ok := readCounts(counts)
	if ok {
		b.join(&s)
	}
	return ok || len(counts) == 0
}

func readCounts(counts []byte) (s Stored, ok bool) {
	end := len(counts) - 8
	if end < 0 || end > countsMax || xxhash.Sum64(counts[:end]) != binary.BigEndian.Uint64(counts[end:]) {
		return s, false
	}
	r := varint.Reader{Rest: counts[:end]}
	format := r.Fixed(1)
	for s.Root = r.Fixed(8); len(r.Rest) > 0; {
		t, valid := readWindow(&r)
		size := int(r.Uint(nameMax))
		if size > len(r.Rest) || !valid || len(s.Tables) == tablesMax {
			return s, false
		}
		t.Budget = string(r.Rest[:size])
		r.Rest = r.Rest[size:]
		t.Claims = readClaims(&r, nil, true)
		s.Tables = append(s.Tables, t)
	}
	return s, format == countsFormat && !r.Failed
}

// join merges the stored tables in s into this node's tables. It ignores the record in s of how far
// this node had spent (Mark), so all units that this node had reserved in s count as spent.
func (b *Tracker) join(s *Stored) {
	for _, from := range s.Tables {
		t := b.tables[from.key()]
		if t == nil && len(b.tables) >= tablesMax {
			continue
		}
		if t == nil {
			t = newTable(StoredTable{Budget: from.Budget, Per: from.Per, Start: from.Start, End: from.End})
			b.day = time.Time{} // forces openWindows to run, since the window may belong to another calendar
			b.tables[t.id] = t
		}
		claims := make([]Claim, 0, len(from.Claims))
		for _, c := range from.Claims {
			if c.Node != floorID || s.Root == b.cfg.Root {
				claims = append(claims, c.moved(s.Root, b.cfg.Root))
			}
		}
		b.mergeClaims(t, claims)
	}
}

// moved converts a claim so that it can be copied from a table of lineage from into a table of
// lineage to. Operators' corrections are copied unchanged, so a correction made on both sides of a
// split cluster counts once.
func (c Claim) moved(from, to uint64) Claim {
	switch {
	//mutant:count-once set true at 1
	case from == to || c.correction():
	case !c.foreign():
		c.Node = c.Node ^ from
		c.Version = c.Version | foreignBit
		c.Lineage = from
	case c.Lineage == to:
		c.Node = c.Node ^ to
		c.Version = c.Version &^ foreignBit
		c.Lineage = 0
	}
	return c
}

// Retire permanently stops this node from spending its allowances, and gives back the units that it
// has reserved but not spent. If saving fails, the units stay reserved, because the state on disk
// would still let a restarted node spend them.
func (b *Tracker) Retire() {
	b.budgets = nil
	b.open, b.listed = nil, nil
	b.part = nil
	for _, t := range b.tables {
		t.lower(0)
		t.Mark = t.spent()
		b.unsaved = true
	}
	if !b.save() {
		return
	}
	for _, t := range b.tables {
		if own := t.claimOf(b.self); own.Units != t.spent() {
			b.write(t, Claim{Node: b.self, Version: own.Version + 1, Units: t.spent()})
		}
	}
	b.save()
}
