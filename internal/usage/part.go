package usage

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/model/epoch"
)

// PartFormat is the header of a replicated part (see package parts) that holds usage totals. The
// body is a list of classes:
//
//	class    budget, name, number of accounts, accounts
//	account  id (8 bytes), name, requests, used, refusals, refused
//
// Numbers are signed varints, and strings are prefixed with their length. A count can be negative
// after a refund, or in a part that cancels totals which have moved to another node (import.go).
const PartFormat = "subak usage part 1\n"

// partBytes limits the encoded size of one process's monthly usage, so that it fits in one RPC and
// in one chunk of a snapshot.
const partBytes = 3 << 20

// Encode serializes the totals for replication by package parts. If the result would be too large,
// the tenants with the lowest usage are merged into [Other].
func (b *Totals) Encode() []byte {
	body := b.encode()
	for maxTenants := b.largestClass() / 2; len(body) > partBytes && maxTenants > 0; maxTenants /= 2 {
		body = b.keepHeaviest(maxTenants).encode()
	}
	return body
}

func (b *Totals) largestClass() (n int) {
	for _, accounts := range b.Classes {
		n = max(n, len(accounts))
	}
	return n
}

func (b *Totals) keepHeaviest(maxTenants int) *Totals {
	kept := unbounded(b.Month)
	for c, accounts := range b.Classes {
		kept.Add(c, Other, accounts[Other])
		for rank, id := range accounts.Heaviest() {
			if rank < maxTenants {
				kept.Add(c, id, accounts[id])
			} else {
				kept.Add(c, Other, accounts[id])
			}
		}
	}
	return kept
}

func (b *Totals) encode() (p []byte) {
	text := func(s string) { p = append(binary.AppendVarint(p, int64(len(s))), s...) }
	for _, c := range b.classes() {
		accounts := b.Classes[c]
		text(c.Budget)
		text(c.Name)
		p = binary.AppendVarint(p, int64(len(accounts)))
		for _, id := range slices.Sorted(maps.Keys(accounts)) {
			a := accounts[id]
			p = binary.BigEndian.AppendUint64(p, uint64(id))
			text(a.Name)
			for _, n := range [...]int64{a.Requests, a.Used, a.Refusals, a.Refused} {
				p = binary.AppendVarint(p, n)
			}
		}
	}
	return p
}

// DecodePart calls visit for each account in a result of [Totals.Encode], and reports whether the
// entire input was valid.
func DecodePart(body []byte, visit func(Class, epoch.TenantID, Account)) bool {
	for r := (partReader{rest: body}); len(r.rest) > 0; {
		c, n := Class{r.text(), r.text()}, r.number()
		if r.failed || !isPlainName(c.Budget) || !isPlainName(c.Name) {
			return false
		}
		for ; n > 0; n-- {
			id := r.bytes(8)
			a := Account{r.text(), r.number(), r.number(), r.number(), r.number()}
			if r.failed {
				return false
			}
			visit(c, epoch.TenantID(binary.BigEndian.Uint64(id)), a)
		}
	}
	return true
}

type partReader struct {
	rest   []byte
	failed bool
}

func (r *partReader) number() int64 {
	n, size := binary.Varint(r.rest)
	if size <= 0 {
		r.failed = true
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *partReader) bytes(n int64) (data []byte) {
	if n < 0 || n > int64(len(r.rest)) {
		r.failed = true
		return nil
	}
	data = r.rest[:n]
	r.rest = r.rest[n:]
	return data
}

func (r *partReader) text() string { return string(r.bytes(r.number())) }
