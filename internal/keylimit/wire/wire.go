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
	EchoDelay   time.Duration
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
	c.span(&h.EchoDelay)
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
	KindTokenRequest
	KindTokenResponse
	KindTokenReturn
	KindRecall
	KindCopy
	KindStrictCopy
	KindProposal
	KindVote
	KindLeaseReport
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
	NoWeight   Weight = iota
	CatchingUp        // it counts only if all members agree
	CaughtUp          // it has the counts of earlier majorities, so it counts towards a majority
	weights
)

// Hello is what a node says of itself to one peer, several times a second.
type Hello struct {
	State         State
	HandedOver    bool   // the peer has been sent all counts that it is to hold
	Roster        uint64 // a hash of the members' names
	Weight        Weight
	WasCaughtUp   bool // it has been whole since its start
	WantsTransfer bool // it waits for the peer's strict counts
	// TransferDone says that the peer has been sent those under Roster. The sender then had TransferWeight, and
	// had last been whole under TransferRoster.
	TransferDone   bool
	TransferWeight Weight
	TransferRoster uint64
}

// Code reads or writes the item.
func (h *Hello) Code(c *Coder) {
	choice(c, &h.State, states)
	c.flag(&h.HandedOver)
	c.word(&h.Roster)
	choice(c, &h.Weight, weights)
	c.flag(&h.WasCaughtUp)
	c.flag(&h.WantsTransfer)
	c.flag(&h.TransferDone)
	choice(c, &h.TransferWeight, weights)
	c.word(&h.TransferRoster)
}

// TokenRequest asks a key's home for tokens.
type TokenRequest struct {
	Number    uint64 // the answer has the same
	ID        uint64
	Rule      count.Rule
	Need      int64         // for the requests that wait
	Minimum   int64         // fewer are of no use
	Spare     int64         // on top of those, for requests to come
	Debt      int64         // already spent without tokens
	ValidFor  time.Duration // how long the tokens must be usable
	Forwarded bool          // by a node that is not the home; it goes no further
	Seen      count.Copy    // what an earlier home said of the key, if Left is not 0
}

// Code reads or writes the item.
func (a *TokenRequest) Code(c *Coder) {
	c.word(&a.Number)
	c.id(&a.ID)
	c.rule(&a.Rule)
	c.amount(&a.Need)
	c.amount(&a.Minimum)
	c.amount(&a.Spare)
	c.amount(&a.Debt)
	c.span(&a.ValidFor)
	c.flag(&a.Forwarded)
	if c.span(&a.Seen.TTL); a.Seen.TTL > 0 {
		a.Seen.ID, a.Seen.Persistent = a.ID, a.Rule.Period >= count.PersistentPeriod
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

// TokenResponse grants tokens, or says why not.
type TokenResponse struct {
	Number, ID        uint64
	Tokens, Remaining int64
	Tag               uint32        // the lot that the tokens were counted in
	Used              int64         // its amount
	ValidFor          time.Duration // how long the tokens may be used, from the sending of the ask
	Reset, Retry      time.Duration // see count.Key; Retry is for Least, or for one more unit
	Leased            bool          // other nodes hold tokens, so Rest may grow
	Cause             Cause
}

// Code reads or writes the item.
func (a *TokenResponse) Code(c *Coder) {
	c.word(&a.Number)
	c.id(&a.ID)
	c.amount(&a.Tokens)
	c.amount(&a.Remaining)
	c.tag(&a.Tag)
	c.amount(&a.Used)
	c.span(&a.ValidFor)
	c.span(&a.Reset)
	c.span(&a.Retry)
	c.flag(&a.Leased)
	choice(c, &a.Cause, causes)
}

// TokenReturn returns tokens. Its Rule and Tag are left out if there are none.
type TokenReturn struct {
	ID        uint64
	Tokens    int64
	Rule      count.Rule
	Tag       uint32
	All       bool // the sender keeps none
	Forwarded bool
}

// Code reads or writes the item.
func (b *TokenReturn) Code(c *Coder) {
	c.id(&b.ID)
	c.flag(&b.All)
	if c.amount(&b.Tokens); b.Tokens > 0 {
		c.rule(&b.Rule)
		c.tag(&b.Tag)
		c.flag(&b.Forwarded)
	}
}

// LeaseReport tells the lender how many of its tokens are still unspent.
type LeaseReport struct {
	Number, ID uint64 // of the ask that got them
	Tokens     int64
}

// Code reads or writes the item.
func (h *LeaseReport) Code(c *Coder) {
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

// Announcement returns the item that announces the features. It reports on tokens that nobody has lent, which
// v0.3.0 ignores.
func (f Features) Announcement() LeaseReport { return LeaseReport{ID: featuresID, Tokens: int64(f)} }

// Features returns what the item announces, and whether it is an announcement.
func (h *LeaseReport) Features() (Features, bool) { return Features(h.Tokens), h.ID == featuresID }

// Recall asks for the unused tokens of a key. A Back answers it.
type Recall struct{ ID uint64 }

// Code reads or writes the item.
func (r *Recall) Code(c *Coder) { c.id(&r.ID) }

// Copy reads or writes a lot.
func (c *Coder) Copy(l *count.Copy) {
	c.id(&l.ID)
	c.tag(&l.Tag)
	c.amount(&l.Used)
	c.span(&l.TTL)
	c.bounded(&l.Level, table.MaxLevel)
	c.flag(&l.Persistent)
}

// Proposal asks a member to record a strict count.
type Proposal struct {
	Round, Roster uint64
	Shard         count.Copy
}

// Code reads or writes the item.
func (p *Proposal) Code(c *Coder) {
	c.word(&p.Round)
	c.word(&p.Roster)
	c.Copy(&p.Shard)
}

// MaxVoteShards is the most lots that a vote carries. It fits a packet.
const MaxVoteShards = 30

// Vote answers a proposal with the lots that the member had before it.
type Vote struct {
	Round, ID uint64
	Weight    Weight
	Len       int64
	Shards    [MaxVoteShards]count.Copy
}

// Code reads or writes the item.
func (v *Vote) Code(c *Coder) {
	c.word(&v.Round)
	c.id(&v.ID)
	choice(c, &v.Weight, weights)
	c.bounded(&v.Len, MaxVoteShards)
	for i := range v.Shards[:v.Len] {
		l := &v.Shards[i]
		l.ID = v.ID
		c.tag(&l.Tag)
		c.amount(&l.Used)
		c.span(&l.TTL)
		c.flag(&l.Persistent)
	}
}
