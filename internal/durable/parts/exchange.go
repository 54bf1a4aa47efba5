package parts

import (
	"slices"
	"time"
)

// An exchange gives two nodes the same parts of one month. One node asks, and the other answers
// with the heads of its parts. Further questions bring the parts that the other lacks, and want
// those that it has. The node that answers remembers nothing, and a part may arrive any number of
// times, so the asker repeats a question until it has an answer.

const (
	// messageBytes is where a letter takes no further part.
	messageBytes = 1 << 20
	// thirdPartyMaxAge is how old a copy of a running third node's part may get. If each exchange brought
	// them all up to date, the traffic would grow with the square of the nodes.
	thirdPartyMaxAge = time.Minute
)

// Request is one step of an exchange. Unknown fields are ignored, as in an Answer.
type Request struct {
	Month string `json:"month"`
	// Closed is the digest of the asker's closed parts. If it is the same, the answer leaves them out.
	Closed uint64 `json:"closed"`
	// Fresh asks for a new version of the peer's own part.
	Fresh bool     `json:"fresh,omitempty"`
	Want  []uint64 `json:"want,omitempty"`
	Parts [][]byte `json:"parts,omitempty"`
}

// Response is the answer to a question.
type Response struct {
	Heads    []Head   `json:"heads,omitempty"`
	AllHeads bool     `json:"whole,omitempty"` // the heads include those of closed parts
	Parts    [][]byte `json:"parts,omitempty"`
	// Months has the digest of each month, and Oldest is the first that the node keeps.
	Months map[string]uint64 `json:"months,omitempty"`
	Oldest string            `json:"oldest"`
	// Open is the id of the part that the process counts in, or 0.
	Open uint64 `json:"open,omitempty"`
	// Refused says that it has not kept all parts of the question, and Leaving that it will stop soon.
	Refused bool `json:"refused,omitempty"`
	Leaving bool `json:"leaving,omitempty"`
	// CatchingUp says that the node has just started, and may not have all parts yet.
	CatchingUp bool `json:"catching_up,omitempty"`
	// Damaged are the parts whose files it has lost. Full says that it takes no further parts of the month.
	Damaged []uint64 `json:"damaged,omitempty"`
	Full    bool     `json:"full,omitempty"`
}

// digest does not depend on the order. Ids are random, so their sum is as good as a hash.
func digest(heads []Head, openToo bool) (sum uint64) {
	for _, h := range heads {
		if h.Closed || openToo {
			sum += (h.ID | 1) * (2*h.Version + 1)
		}
	}
	return sum
}

// keeps reports whether a month is kept. A peer's month may begin a little earlier.
func (b *Store) keeps(now time.Time, month string) bool {
	return month >= b.Oldest(now) && month <= now.AddDate(0, 2, 0).Format(monthLayout)
}

// take reports whether all parts were sound, and are kept.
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

// Respond answers a question, which it does not trust. It may wait for the disk.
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
		if data, _ := b.storage.read(q.Month, id); data != nil { // the asker notices that it is missing
			a.Parts, size = append(a.Parts, data), size+len(data)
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

// Exchange is the asker's side. It is for one goroutine.
type Exchange struct {
	// Last is the latest answer.
	Last *Response
	// Failed says that a part did not get to the other side.
	Failed bool

	store       *Store
	month       string
	third       func(node string) bool
	moved       map[uint64]bool // each part moves once, so that the exchange ends
	lastRequest *Request
}

// Exchange begins one, and returns its first question. third reports whether a node runs, and is
// neither of the two.
func (b *Store) Exchange(month string, fresh bool, third func(node string) bool) (*Exchange, *Request) {
	x := &Exchange{store: b, month: month, third: third, moved: map[uint64]bool{}}
	x.lastRequest = &Request{Month: month, Closed: digest(b.storage.heads(month), false), Fresh: fresh}
	return x, x.lastRequest
}

// Receive takes the answer to the last question. It returns the next one, or nil at the end.
func (x *Exchange) Receive(now time.Time, a *Response) *Request {
	b := x.store
	if !b.take(now, a.Parts) || a.Refused || len(a.Parts) < len(x.lastRequest.Want) {
		x.Failed = true
	}
	a.Parts, x.Last = nil, a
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
			if q.Parts = append(q.Parts, data); data == nil {
				q.Parts, x.Failed = q.Parts[:len(q.Parts)-1], true
			}
		}
	}
	if x.lastRequest = q; len(q.Want)+len(q.Parts) == 0 {
		return nil
	}
	return q
}

// newer returns a letter's worth of the parts that should move from one side to the other. full
// says that the other side takes no new ones.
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
		list, x.moved[h.ID] = append(list, h), true
	}
	return list
}

// Differing returns the other months that both nodes keep, and of which they have different parts.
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
