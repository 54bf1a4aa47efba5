package demand

// Reason names the rule that decided a class's demand. It stays on the node, and is not gossiped.
type Reason uint8

// The reasons, in the order in which their rules apply; see the package comment.
const (
	ReasonTraffic Reason = iota
	ReasonWaiting
	ReasonRefill
	ReasonRetries
	ReasonRefusal
	ReasonQueue
	ReasonLongQueue
	ReasonStarting
	ReasonBucketFull
	ReasonBucketStocked
	ReasonNoBase
	ReasonBucketFilling
	ReasonDebt
	ReasonLeaving
)

// reasonTexts has the name and the sentence that users see. docs/reference/demand.md lists the names.
var reasonTexts = [...]struct{ name, words string }{
	ReasonTraffic:       {"traffic", "Its demand is the rate at which new requests arrive."},
	ReasonWaiting:       {"waiting", "Requests are waiting for tokens from peers, so it demands extra rate to serve them."},
	ReasonRefill:        {"refill", "A burst has almost emptied its bucket, so it demands extra rate to refill it."},
	ReasonRetries:       {"retries", "Clients retry refused requests early, and those retries count as demand up to the node's own base."},
	ReasonRefusal:       {"refusal", "It has recently refused a request, so it demands at least its base."},
	ReasonQueue:         {"queue", "Requests are queued for its rate, so it demands extra rate to serve them."},
	ReasonLongQueue:     {"long-queue", "A long queue hides how much its clients would send, so it demands its whole base."},
	ReasonStarting:      {"starting", "Requests are queued until the node gets its first share, so it demands its whole base."},
	ReasonBucketFull:    {"bucket-full", "Its bucket is full, so it demands almost nothing."},
	ReasonBucketStocked: {"bucket-stocked", "It has enough tokens while other nodes are short, so it demands little more than its traffic."},
	ReasonNoBase:        {"no-base", "It has no base at this node, so it demands a tiny rate that lets its bucket keep tokens from peers."},
	ReasonBucketFilling: {"bucket-filling", "Its bucket is not full, so it demands its whole base."},
	ReasonDebt:          {"debt", "Requests cost more than its bucket held, so it demands at least its base until that debt is repaid."},
	ReasonLeaving:       {"leaving", "The node is stopping, so it demands nothing."},
}

// String returns the reason's name.
func (r Reason) String() string { return reasonTexts[r].name }

// Words returns one sentence for users, whose subject is the class at this node.
func (r Reason) Words() string { return reasonTexts[r].words }

// Reason returns the reason for the demand of class k, as of the last Claim.
func (m *Meter) Reason(k int) Reason { return m.classes[k].demand.reason }
