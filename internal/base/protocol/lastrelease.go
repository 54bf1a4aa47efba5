package protocol

// This is the only file outside internal/migrate that names a release. v0.10.0 states no protocol number, and reads
// separate announcements of features instead. It takes a peer that omits one for a much older node, and then decides
// differently, so nodes still send them. The next release deletes this file.

// LastRelease is the oldest release that can run in one cluster with this version.
const LastRelease = "v0.10.0"

// OutdatedAdvice says why a peer is refused that is older than LastRelease, and what the operator must do.
const OutdatedAdvice = "it is older than " + LastRelease + "; fix: upgrade it to " + LastRelease + " first, or stop all nodes at once and then upgrade them"

// Announcements in gossip and in the packets of key limits.
const (
	// GossipFlags is the byte of flags in a node's gossip metadata. v0.7.0 and earlier lack at least one of them.
	GossipFlags = 1<<7 - 1
	// KeyFeatures has the twelve feature bits that precede each hello of the key counter. v0.9.0 and earlier lack at
	// least two of them.
	KeyFeatures = 1<<12 - 1
)

// Announcements in calls between nodes, and in epochs.
const (
	// ReplicatesUsage is the field Parts of a handover of the tenants' usage. Without it, v0.10.0 adds the counts to
	// the cluster's usage a second time, or subtracts them.
	ReplicatesUsage = true
	// ReadsPins is a flag in the gossip row's field ledger.TagSource. Without it, v0.10.0 refuses to set a pin.
	ReadsPins = 1
	// StripsTags is a field of the message with the hash secrets. Without it, v0.10.0 stops tagging the IDs of objects.
	StripsTags = true
	// CoversRateLimit is the Refusals of the first part of a node's most refused keys. Without it, v0.10.0 reports that
	// overrides of ratelimit rules have no effect at that node.
	CoversRateLimit = 1
)
