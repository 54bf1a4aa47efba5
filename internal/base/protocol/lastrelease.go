package protocol

// This is the only file outside internal/migrate that names a release. v0.10.0 states no protocol number, and reads
// separate announcements of features instead. It takes a peer that omits one for a much older node, and then decides
// differently, so nodes still send them. The next release deletes this file.

// LastRelease is the oldest release that can run in one cluster with this version.
const LastRelease = "v0.10.0"

// Announcements in gossip and in the packets of key limits.
const (
	// KeyFeatures has the twelve feature bits that precede each hello of the key counter.
	KeyFeatures = 1<<12 - 1
)

// ---

// Announcements in calls between nodes, and in epochs.
