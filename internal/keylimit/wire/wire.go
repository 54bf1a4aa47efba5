// Package wire encodes the messages that package replication exchanges between nodes.
//
// A packet is a stream of msgpack integers: a header, followed by items, each of which is a kind
// and its fields. Each item has one Code method, which lists its fields for both encoding and
// decoding. Times are sent as durations, since the nodes' clocks are unrelated. Decoding is safe
// for untrusted bytes: it bounds every field, and allocates only short lists.
package wire

import (
	"time"

	"github.com/subak-io/subak/internal/base/protocol"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// Version begins every packet. A packet of another version is dropped.
const Version = 1

// Header starts every packet. replication/link.go explains how its fields provide reliable
// delivery.
type Header struct {
	From, To    uint64 // the incarnations of sender and receiver; To is 0 if unknown
	Stamp, Echo int64  // the sender's clock, and the latest Stamp that it has received
	EchoDelay   time.Duration
	Seq, Floor  uint64 // Seq is 0 for a packet that is sent only once; no packet below Floor will be retransmitted
	Ack, AckSet uint64 // everything below Ack has arrived, and Ack+i if bit i is set
}

// Code reads or writes the header.
func (h *Header) Code(c *Coder) {
	version := int64(Version)
	c.bounded(&version, Version)
	if version != Version {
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
	KindRight // a counter shard and the right to increment it
	KindCommand
	KindResult
	KindAdjustment
	KindMonthlyResponse // a TokenResponse with Monthly set
	// KindExpiring has no fields. It begins a packet that its receiver must ignore if it is old,
	// because the sender may since have sent the packet's adjustments to another node.
	KindExpiring
	KindClassRequest       // a TokenRequest with a Class
	KindOverloadedResponse // read like KindTokenResponse, and not sent
	KindSpentCopy          // a shard of a count that has passed half
	KindClassState
	KindRefusals
	KindWaitlist
	KindSupport
	KindReliability
	// These three go only to a peer that has announced a protocol number.
	KindSession
	KindClosure
	KindClosed
	kinds
)

// State is a node's lifecycle state as an owner of slots.
type State uint8

// The states. A node cycles through the first four in this order.
const (
	Guest   State = iota // owns no slots, and only requests tokens
	Joining              // is receiving the counts of its future slots
	Serving
	Leaving // still serves, and is handing its counts over
	// Demoted is a member that owns no slots, because it has no parts, or because its peers cannot rely on it.
	Demoted
	states
)

// Weight is how much a node's vote on a strict count contributes to a quorum.
type Weight uint8

// The weights.
const (
	NoWeight   Weight = iota
	CatchingUp        // the node may lack earlier counts, so its vote counts only if all members vote
	CaughtUp          // the node has the counts of earlier majorities, so its vote counts towards a majority
	weights
)

// Hello is the heartbeat that a node sends to each peer several times a second.
type Hello struct {
	State         State
	HandedOver    bool   // the receiver has been sent the counts of all slots that are assigned to it
	Roster        uint64 // a hash of the members' names
	Weight        Weight
	WasCaughtUp   bool // the sender has been caught up at some time since it started
	WantsTransfer bool // the sender needs the receiver's strict counts in order to catch up
	// TransferDone is set once the sender has delivered all its strict counts to the receiver,
	// under the membership in Roster. The other two fields describe the sender when that transfer
	// began: its vote weight, and the last roster under which it had caught up.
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

// TokenRequest requests tokens from a key's owner.
type TokenRequest struct {
	Number    uint64 // echoed in the response
	ID        uint64
	Rule      count.Rule
	Need      int64         // the total cost of the waiting client requests
	Minimum   int64         // the smallest useful grant
	Spare     int64         // tokens to lease on top of Need, for future requests; for a class, asks for credit
	Debt      int64         // units that were already spent without tokens
	ValidFor  time.Duration // how long the tokens must stay usable
	Forwarded bool          // the receiver must serve the request, even if it is not the owner
	Seen      count.Copy    // the key's counter shard as a previous owner reported it to the sender; absent if TTL is 0
	// Class is the class of the waiting client requests, if the limit has classes. ID is then that of
	// the class's reserve bucket, and Rule that of the key's bucket.
	Class   count.Class
	Refused bool // the sender has just refused requests of the class
}

// Kind returns the kind of the item.
func (r *TokenRequest) Kind() Kind {
	if r.Class.Number != 0 {
		return KindClassRequest
	}
	return KindTokenRequest
}

// OnlyCredit reports whether the request asks for credit, and neither takes tokens nor pays any.
func (r *TokenRequest) OnlyCredit() bool {
	return r.Class.Number != 0 && r.Spare > 0 && r.Need == 0 && r.Debt == 0
}

// Expect prepares r for reading an item of the given kind.
func (r *TokenRequest) Expect(kind Kind) {
	*r = (TokenRequest{})
	if kind == KindClassRequest {
		r.Class.Number = 1
	}
}

// Code reads or writes the item. A reader must call Expect first.
func (r *TokenRequest) Code(c *Coder) {
	c.word(&r.Number)
	c.id(&r.ID)
	c.rule(&r.Rule)
	if r.Class.Number != 0 {
		c.class(&r.Class, &r.Rule)
		c.flag(&r.Refused)
	}
	c.amount(&r.Need)
	c.amount(&r.Minimum)
	c.amount(&r.Spare)
	c.amount(&r.Debt)
	c.span(&r.ValidFor)
	c.flag(&r.Forwarded)
	c.span(&r.Seen.TTL)
	if r.Seen.TTL > 0 {
		r.Seen.ID, r.Seen.Persistent = r.ID, r.Rule.Persistent()
		c.tag(&r.Seen.Tag)
		c.amount(&r.Seen.Used)
	}
}

// Cause is why a request was refused.
type Cause uint8

// The causes.
const (
	Spent       Cause = iota // the key has used its limit
	TooLarge                 // the request costs more than the whole limit
	Unreachable              // no majority confirmed a strict limit, or the owner did not respond or has no part of the limit
	Full                     // the table has no space for a new strict count, or for a hold
	Held                     // the request would fit if the open holds were freed
	Banned                   // the key is banned, or blocked for a time
	causes
)

// TokenResponse grants tokens, or gives the cause of a refusal.
type TokenResponse struct {
	Number, ID        uint64
	Tokens, Remaining int64
	Tag               uint32        // the shard that the tokens were counted in
	Used              int64         // that shard's amount
	ValidFor          time.Duration // how long the tokens may be used, from when the request was sent
	Reset, Retry      time.Duration // see count.Key; Retry is the wait for the request's Minimum, or for one more unit
	Leased            bool          // other nodes hold leased tokens, so Remaining may grow
	Cause             Cause
	// Monthly is set if only Counted of the tokens are in the count. The requester reports in
	// adjustments how many it spends beyond those. The flag is sent as the item's kind.
	Monthly bool
	Counted int64
}

// Kind returns the kind of the item.
func (r *TokenResponse) Kind() Kind {
	if r.Monthly {
		return KindMonthlyResponse
	}
	return KindTokenResponse
}

// Code reads or writes the item. A reader must set Monthly first.
func (r *TokenResponse) Code(c *Coder) {
	if r.Monthly {
		c.amount(&r.Counted)
	}
	c.word(&r.Number)
	c.id(&r.ID)
	c.amount(&r.Tokens)
	c.amount(&r.Remaining)
	c.tag(&r.Tag)
	c.amount(&r.Used)
	c.span(&r.ValidFor)
	c.span(&r.Reset)
	c.span(&r.Retry)
	c.flag(&r.Leased)
	choice(c, &r.Cause, causes)
}

// TokenReturn returns unused tokens to the owner. Rule and Tag are not sent if Tokens is 0.
type TokenReturn struct {
	ID        uint64
	Tokens    int64
	Rule      count.Rule
	Tag       uint32
	All       bool // the sender keeps no tokens, which ends its lease
	Forwarded bool
}

// Code reads or writes the item.
func (r *TokenReturn) Code(c *Coder) {
	c.id(&r.ID)
	c.flag(&r.All)
	c.amount(&r.Tokens)
	if r.Tokens > 0 {
		c.rule(&r.Rule)
		c.tag(&r.Tag)
		c.flag(&r.Forwarded)
	}
}

// Adjustment changes a monthly count. It takes effect exactly once; see replication/adjustments.go.
type Adjustment struct {
	ID    uint64
	Rule  count.Rule
	Units int64  // negative for a refund
	Tag   uint32 // of a refund: the shard that was charged
	// Current is set for a refund of units that are known to be in the rule's month. It applies even
	// if the charge has not reached the receiver yet.
	Current   bool
	Forwarded bool
	// Lease is the number of the request whose leased tokens the Units were spent from, or 0. Unspent
	// is the rest of that lease, if it ends.
	Lease   uint64
	Unspent int64
}

// Code reads or writes the item.
func (a *Adjustment) Code(c *Coder) {
	units, refund := max(a.Units, -a.Units), a.Units < 0
	c.id(&a.ID)
	c.rule(&a.Rule)
	c.flag(&a.Forwarded)
	c.word(&a.Lease)
	if a.Lease != 0 {
		c.amount(&a.Unspent)
	}
	c.amount(&units)
	c.flag(&refund)
	if refund {
		units = -units
		c.tag(&a.Tag)
		c.flag(&a.Current)
	}
	a.Units = units
	if !a.Rule.Monthly() || a.Rule.Strict {
		c.fail()
	}
}

// LeaseReport reports to an owner how many leased tokens are still unspent.
type LeaseReport struct {
	Number, ID uint64 // of the request that obtained the tokens
	Tokens     int64
}

// Code reads or writes the item.
func (h *LeaseReport) Code(c *Coder) {
	c.word(&h.Number)
	c.id(&h.ID)
	c.amount(&h.Tokens)
}

// announcementID cannot collide with the ID of a count, since those are odd.
const announcementID = 2

// Announcement returns the item that precedes each hello. It is a report on a lease that does not exist.
func Announcement() LeaseReport {
	return LeaseReport{Number: protocol.Number, ID: announcementID, Tokens: protocol.KeyFeatures}
}

// Protocol returns the sender's protocol number, and whether the item is an announcement.
func (h *LeaseReport) Protocol() (number uint64, ok bool) { return h.Number, h.ID == announcementID }

// IsOutdated reports whether a packet begins with an announcement that lacks a feature. This node would misread its sender.
func IsOutdated(packet []byte) bool {
	var h Header
	var report LeaseReport
	in := Coder{bytes: packet}
	h.Code(&in)
	if kind, ok := in.Next(); ok && kind == KindLeaseReport {
		report.Code(&in)
	}
	return in.OK() && report.ID == announcementID && report.Tokens&protocol.KeyFeatures != protocol.KeyFeatures
}

// Recall asks a node to return its unspent tokens of a key. The response is a TokenReturn.
type Recall struct{ ID uint64 }

// Code reads or writes the item.
func (r *Recall) Code(c *Coder) { c.id(&r.ID) }

// Copy reads or writes a counter shard.
func (c *Coder) Copy(l *count.Copy) {
	c.id(&l.ID)
	c.tag(&l.Tag)
	c.amount(&l.Used)
	c.span(&l.TTL)
	c.bounded(&l.Level, table.MaxLevel)
	c.flag(&l.Persistent)
}

// Proposal asks a voter to record a shard of a strict count.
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

// MaxVoteShards is the maximum number of shards in a vote, chosen so that a vote fits in a packet.
const MaxVoteShards = 30

// Vote is the response to a Proposal. It carries the key's shards as the voter had them before the
// proposal.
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
