// Package wire is the messages about key limits, as bytes.
//
// A packet is a stream of msgpack integers: a header, then items, each a kind followed by its
// fields. One function for each item lists the fields, for both directions. Times travel as
// durations, since no node can read another's clock. Decoding takes untrusted bytes: it bounds
// every field, and allocates nothing.
package wire

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// Version begins every packet. A packet of another version is dropped.
const Version = 1

// Header begins a packet. Package link explains it.
type Header struct {
	From, To    uint64 // lives; To is 0 if the sender knows none
	Stamp, Echo int64  // the sender's clock; the newest stamp that it has from the receiver
	Held        time.Duration
	Seq, Floor  uint64 // Seq is 0 for a packet that is not sent again; nothing below Floor will be
	Ack, AckSet uint64 // everything below Ack has arrived, and Ack+i if bit i is set
}

// Code reads or writes the header.
func (h *Header) Code(c *Coder) {
	version := int64(Version)
	if c.bounded(&version, Version); version != Version {
		c.fail()
	}
	c.word(&h.From)
	c.word(&h.To)
	c.bounded(&h.Stamp, maxInt)
	c.bounded(&h.Echo, maxInt)
	c.span(&h.Held)
	c.word(&h.Seq)
	c.word(&h.Floor)
	c.word(&h.Ack)
	c.word(&h.AckSet)
}

// Kind says which item follows.
type Kind uint8

// The kinds of items.
const (
	KindHello Kind = iota
	KindAsk
	KindAnswer
	KindBack
	KindRecall
	KindCopy
	KindStrictCopy
	KindProposal
	KindVote
	KindHeld
	KindRight // a lot with the right to increment it; only for a peer that has announced TakesRights
	kinds
)

// State is a node's part in counting.
type State uint8

// The states. A node goes through them in this order, and around.
const (
	Guest   State = iota // it only asks
	Joining              // it collects the counts of its slots
	Serving
	Leaving // it still serves, and hands its counts over
	states
)

// Weight is how much a node's vote on a strict count is worth.
type Weight uint8

// The weights.
const (
	NoWeight Weight = iota
	Plain           // it counts only if all members agree
	Whole           // it has the counts of earlier majorities, so it counts towards a majority
	weights
)

// Hello is what a node says of itself to one peer, several times a second.
type Hello struct {
	State     State
	Given     bool   // the peer has been sent all counts that it is to hold
	Roster    uint64 // a hash of the members' names
	Weight    Weight
	Remembers bool // it has been whole since its start
	Wants     bool // it waits for the peer's strict counts
	// Told says that the peer has been sent those under Roster. The sender then had ToldWeight, and
	// had last been whole under ToldRoster.
	Told       bool
	ToldWeight Weight
	ToldRoster uint64
}

// Code reads or writes the item.
func (h *Hello) Code(c *Coder) {
	choice(c, &h.State, states)
	c.flag(&h.Given)
	c.word(&h.Roster)
	choice(c, &h.Weight, weights)
	c.flag(&h.Remembers)
	c.flag(&h.Wants)
	c.flag(&h.Told)
	choice(c, &h.ToldWeight, weights)
	c.word(&h.ToldRoster)
}

// Ask asks a key's home for tokens.
type Ask struct {
	Number    uint64 // the answer has the same
	ID        uint64
	Rule      count.Rule
	Need      int64         // for the requests that wait
	Least     int64         // fewer are of no use
	Want      int64         // on top of those, for requests to come
	Owed      int64         // already spent without tokens
	Stay      time.Duration // how long the tokens must be usable
	Forwarded bool          // by a node that is not the home; it goes no further
	Seen      count.Copy    // what an earlier home said of the key, if Left is not 0
}

// Code reads or writes the item.
func (a *Ask) Code(c *Coder) {
	c.word(&a.Number)
	c.id(&a.ID)
	c.rule(&a.Rule)
	c.amount(&a.Need)
	c.amount(&a.Least)
	c.amount(&a.Want)
	c.amount(&a.Owed)
	c.span(&a.Stay)
	c.flag(&a.Forwarded)
	if c.span(&a.Seen.Left); a.Seen.Left > 0 {
		a.Seen.ID, a.Seen.Lasting = a.ID, a.Rule.Period >= count.LastingPeriod
		c.tag(&a.Seen.Tag)
		c.amount(&a.Seen.Used)
	}
}

// Cause is why a request was refused.
type Cause uint8

// The causes.
const (
	Spent       Cause = iota // the key has used its limit
	TooLarge                 // the request costs more than the whole limit
	Unreachable              // a strict limit could not be confirmed by a majority
	Full                     // a strict limit's table has no room for a new key
	causes
)

// Answer grants tokens, or says why not.
type Answer struct {
	Number, ID   uint64
	Tokens, Rest int64
	Tag          uint32        // the lot that the tokens were counted in
	Used         int64         // its amount
	Hold         time.Duration // how long the tokens may be used, from the sending of the ask
	Reset, Retry time.Duration // see count.Key; Retry is for Least, or for one more unit
	Lent         bool          // other nodes hold tokens, so Rest may grow
	Cause        Cause
}

// Code reads or writes the item.
func (a *Answer) Code(c *Coder) {
	c.word(&a.Number)
	c.id(&a.ID)
	c.amount(&a.Tokens)
	c.amount(&a.Rest)
	c.tag(&a.Tag)
	c.amount(&a.Used)
	c.span(&a.Hold)
	c.span(&a.Reset)
	c.span(&a.Retry)
	c.flag(&a.Lent)
	choice(c, &a.Cause, causes)
}

// Back returns tokens. Its Rule and Tag are left out if there are none.
type Back struct {
	ID        uint64
	Tokens    int64
	Rule      count.Rule
	Tag       uint32
	All       bool // the sender keeps none
	Forwarded bool
}

// Code reads or writes the item.
func (b *Back) Code(c *Coder) {
	c.id(&b.ID)
	c.flag(&b.All)
	if c.amount(&b.Tokens); b.Tokens > 0 {
		c.rule(&b.Rule)
		c.tag(&b.Tag)
		c.flag(&b.Forwarded)
	}
}

// Held tells the lender how many of its tokens are still unspent.
type Held struct {
	Number, ID uint64 // of the ask that got them
	Tokens     int64
}

// Code reads or writes the item.
func (h *Held) Code(c *Coder) {
	c.word(&h.Number)
	c.id(&h.ID)
	c.amount(&h.Tokens)
}

// Features are the kinds of items that a node reads beyond those of v0.3.0. That release drops the rest of
// a packet after an unknown kind, yet acknowledges it, so a peer must announce a feature before it is used.
type Features int64

// The features.
const (
	TakesRights Features = 1 << iota

	AllFeatures = TakesRights
)

// featuresID is no key's ID, since those are odd.
const featuresID = 2

// Held returns the item that announces the features. It reports on tokens that nobody has lent, which
// v0.3.0 ignores.
func (f Features) Held() Held { return Held{ID: featuresID, Tokens: int64(f)} }

// Features returns what the item announces, and whether it is an announcement.
func (h *Held) Features() (Features, bool) { return Features(h.Tokens), h.ID == featuresID }

// Recall asks for the unused tokens of a key. A Back answers it.
type Recall struct{ ID uint64 }

// Code reads or writes the item.
func (r *Recall) Code(c *Coder) { c.id(&r.ID) }

// Copy reads or writes a lot.
func (c *Coder) Copy(l *count.Copy) {
	c.id(&l.ID)
	c.tag(&l.Tag)
	c.amount(&l.Used)
	c.span(&l.Left)
	c.bounded(&l.Level, table.MaxLevel)
	c.flag(&l.Lasting)
}

// Proposal asks a member to record a strict count.
type Proposal struct {
	Round, Roster uint64
	Lot           count.Copy
}

// Code reads or writes the item.
func (p *Proposal) Code(c *Coder) {
	c.word(&p.Round)
	c.word(&p.Roster)
	c.Copy(&p.Lot)
}

// MaxVoteLots is the most lots that a vote carries. It fits a packet.
const MaxVoteLots = 30

// Vote answers a proposal with the lots that the member had before it.
type Vote struct {
	Round, ID uint64
	Weight    Weight
	Len       int64
	Lots      [MaxVoteLots]count.Copy
}

// Code reads or writes the item.
func (v *Vote) Code(c *Coder) {
	c.word(&v.Round)
	c.id(&v.ID)
	choice(c, &v.Weight, weights)
	c.bounded(&v.Len, MaxVoteLots)
	for i := range v.Lots[:v.Len] {
		l := &v.Lots[i]
		l.ID = v.ID
		c.tag(&l.Tag)
		c.amount(&l.Used)
		c.span(&l.Left)
		c.flag(&l.Lasting)
	}
}
