package parts

import (
	"slices"
	"time"
)

// An exchange synchronizes one month's parts between two nodes. A part holds the counts of one
// process in one month. The requester sends a request, and the peer responds with the heads
// (metadata) of its parts. Further requests carry the parts that the peer lacks, and list those
// that the requester wants. The peer keeps no state for the exchange, and receiving a part twice is
// harmless, so the requester can retry any request.

const (
	// messageBytes is the size in bytes beyond which no further part (one process's monthly counts)
	// is added to a message.
	messageBytes = 1 << 20
	// thirdPartyMaxAge limits how often two nodes pass on the counts of a third, running node: they
	// update a copy only if it is at least this old. If every exchange updated all copies, traffic
	// would grow with the square of the number of nodes.
	thirdPartyMaxAge = time.Minute
)

// Request is the requester's message in an exchange. Unknown fields are ignored, as in a Response.
type Request struct {
	Month string `json:"month"`
	// Closed is a digest of the requester's closed parts, which are the final counts of ended
	// processes or months. If the peer has the same digest, its response does not list closed
	// parts.
	Closed uint64 `json:"closed"`
	// Fresh makes the peer publish its latest counts as a new version before it responds.
	Fresh bool     `json:"fresh,omitempty"`
	Want  []uint64 `json:"want,omitempty"`
	Parts [][]byte `json:"parts,omitempty"`
}

// Response is the peer's reply to a Request.
type Response struct {
	Heads    []Head   `json:"heads,omitempty"`
	AllHeads bool     `json:"whole,omitempty"` // Heads includes the closed parts
	Parts    [][]byte `json:"parts,omitempty"`
	// Months has the digest of each month's parts. Oldest is the first month that the peer retains.
	Months map[string]uint64 `json:"months,omitempty"`
	Oldest string            `json:"oldest"`
	// Open is the ID of the part (one process's counts for one month) to which the peer is adding
	// new counts, or 0 if there is none.
	Open uint64 `json:"open,omitempty"`
	// Refused is true if the peer did not store all parts in the request. Leaving is true if it
	// will stop soon.
	Refused bool `json:"refused,omitempty"`
	Leaving bool `json:"leaving,omitempty"`
	// CatchingUp is true if the peer has just started, and may not have all parts yet.
	CatchingUp bool `json:"catching_up,omitempty"`
	// Damaged lists the parts whose files the peer has lost. Full is true if it accepts no more
	// parts for the month.
	Damaged []uint64 `json:"damaged,omitempty"`
	Full    bool     `json:"full,omitempty"`
}

// known returns the IDs of the listed parts that have counts, whether or not the peer can read them.
func (a *Response) known() []uint64 {
	ids := slices.Clone(a.Damaged)
	for _, h := range a.Heads {
		if !h.Empty {
			ids = append(ids, h.ID)
		}
	}
	return ids
}

// digest hashes the IDs and versions of the listed parts, independently of their order. It skips
// parts that may still change (open parts) unless openToo is set. IDs are random, so a sum is as
// good as a hash function.
func digest(heads []Head, openToo bool) (sum uint64) {
	for _, h := range heads {
		if h.Closed || openToo {
			sum += (h.ID | 1) * (2*h.Version + 1)
		}
	}
	return sum
}

// keeps reports whether a month is within the retention period. That includes the near future,
// because a peer's month may begin a little earlier.
func (b *Store) keeps(now time.Time, month string) bool {
	return month >= b.Oldest(now) && month <= now.AddDate(0, 2, 0).Format(monthLayout)
}

// take stores encoded parts (per-process monthly counts) from a peer, and reports whether all were
// valid and were stored.
func (b *Store) take(now time.Time, parts [][]byte) (all bool) {
	all = true
	for _, data := range parts {
		p, err := b.storage.decode(data)
		if err != nil || !b.keeps(now, p.Month) || !b.storage.put(p, false) {
			all = false
			continue
		}
		b.begin()
	}
	return all
}

// Respond serves a peer's request, which is untrusted input. It may block on the disk.
func (b *Store) Respond(now time.Time, q *Request) *Response {
	if q.Fresh {
		b.Seal(now)
	}
	a := &Response{Refused: !b.take(now, q.Parts), Months: map[string]uint64{}, Oldest: b.Oldest(now), Open: b.Open()}
	size := 0
	for _, id := range q.Want {
		if size >= messageBytes {
			break
		}
		if data, _ := b.storage.read(q.Month, id); data != nil { // skip an unreadable part; the requester detects the omission
			a.Parts = append(a.Parts, data)
			size = size + len(data)
		}
	}
	a.Heads = b.storage.heads(q.Month)
	a.Damaged, a.Full = b.storage.lacks(q.Month)
	if a.AllHeads = digest(a.Heads, false) != q.Closed; !a.AllHeads {
		a.Heads = slices.DeleteFunc(a.Heads, func(h Head) bool { return h.Closed })
	}
	for _, month := range b.Months() {
		a.Months[month] = digest(b.storage.heads(month), true)
	}
	return a
}

// Exchange is the requester's state in an exchange. It is not safe for concurrent use.
type Exchange struct {
	// Last is the latest response.
	Last *Response
	// Failed is true if some counts could not be transferred.
	Failed bool

	store       *Store
	month       string
	third       func(node string) bool
	moved       map[uint64]bool // each part is transferred at most once, so that the exchange terminates
	lastRequest *Request
}

// Exchange starts synchronizing one month's counts with a peer, and returns the first request. The
// function third must report whether the named node is running and is neither this node nor the
// peer.
func (b *Store) Exchange(month string, fresh bool, third func(node string) bool) (*Exchange, *Request) {
	x := &Exchange{store: b, month: month, third: third, moved: map[uint64]bool{}}
	x.lastRequest = &Request{Month: month, Closed: digest(b.storage.heads(month), false), Fresh: fresh}
	return x, x.lastRequest
}

// Receive processes the response to the last request. It returns the next request, or nil if the
// exchange is complete.
func (x *Exchange) Receive(now time.Time, a *Response) *Request {
	b := x.store
	if !b.take(now, a.Parts) || a.Refused || len(a.Parts) < len(x.lastRequest.Want) {
		x.Failed = true
	}
	x.Last = a
	a.Parts = nil
	mine := b.storage.heads(x.month)
	q := &Request{Month: x.month, Closed: digest(mine, false)}
	if x.month >= b.Oldest(now) {
		_, full := b.storage.lacks(x.month)
		for _, h := range x.newer(now, a.Heads, mine, full) {
			q.Want = append(q.Want, h.ID)
		}
	}
	if !a.AllHeads && q.Closed == x.lastRequest.Closed {
		mine = slices.DeleteFunc(mine, func(h Head) bool { return h.Closed })
	}
	if x.month >= a.Oldest {
		for _, h := range x.newer(now, mine, a.Heads, a.Full) {
			data, _ := b.storage.read(x.month, h.ID)
			q.Parts = append(q.Parts, data)
			if data == nil {
				q.Parts = q.Parts[:len(q.Parts)-1]
				x.Failed = true
			}
		}
	}
	x.lastRequest = q
	if len(q.Want)+len(q.Parts) == 0 {
		return nil
	}
	return q
}

// newer returns the parts of which the list from has a higher version than the list to, as many as
// fit into one message. full means that the destination has reached its storage limit, and accepts
// only updates of parts that it already has.
func (x *Exchange) newer(now time.Time, from, to []Head, full bool) (list []Head) {
	has, size := make(map[uint64]Head, len(to)), 0
	for _, h := range to {
		has[h.ID] = h
	}
	for _, h := range from {
		old, known := has[h.ID]
		recent := known && !h.Closed && !old.Empty && x.third(h.Node) && now.Sub(time.UnixMilli(old.Until)) < thirdPartyMaxAge
		if h.Version <= old.Version || recent || x.moved[h.ID] {
			continue
		}
		if full && !known {
			x.Failed = true
			continue
		}
		if size += min(max(h.Size, 1), maxPartBytes); size > messageBytes && len(list) > 0 {
			break
		}
		list = append(list, h)
		x.moved[h.ID] = true
	}
	return list
}

// Differing returns the months, other than the one being exchanged, that both nodes retain and for
// which their stored counts differ.
func (x *Exchange) Differing(now time.Time) (months []string) {
	months = x.store.Months()
	for month := range x.Last.Months {
		months = append(months, month)
	}
	slices.Sort(months)
	slices.Reverse(months)
	oldest := max(x.store.Oldest(now), x.Last.Oldest)
	months = slices.DeleteFunc(slices.Compact(months), func(month string) bool {
		return month == x.month || !IsMonth(month) || month < oldest || digest(x.store.storage.heads(month), true) == x.Last.Months[month]
	})
	return months[:min(len(months), x.store.monthsKept()+1)]
}
